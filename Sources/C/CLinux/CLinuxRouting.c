// Bodies of CLinuxRouting.h.
#define _GNU_SOURCE
#include "CLinuxRouting.h"
#include "CLinuxNetwork.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/fib_rules.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/rtnetlink.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <string.h>
#include <time.h>

int afloat_netlink_change_route(struct afloat_netlink *connection, int adds, const struct afloat_host_route *route) {
  int flags = NLM_F_CREATE | (route->goes_first ? 0 : NLM_F_REPLACE);
  struct nl_msg *message = nlmsg_alloc_simple(adds ? RTM_NEWROUTE : RTM_DELROUTE, adds ? flags : 0);
  if (!message) return -ENOMEM;
  int is_v6 = route->family == 6, length = is_v6 ? 16 : 4;
  uint8_t scope = route->is_local ? RT_SCOPE_HOST : route->has_gateway ? RT_SCOPE_UNIVERSE : RT_SCOPE_LINK;
  struct rtmsg body = {.rtm_family = is_v6 ? AF_INET6 : AF_INET,
                       .rtm_dst_len = (uint8_t)(8 * length - route->host_bits),
                       .rtm_protocol = route->is_of_vip ? AFLOAT_VIP_ROUTE_PROTOCOL : adds ? AFLOAT_ADDRESS_PROTOCOL : RTPROT_UNSPEC,
                       .rtm_scope = adds ? scope : RT_SCOPE_NOWHERE,
                       .rtm_type = route->is_local ? RTN_LOCAL : RTN_UNICAST};
  int code = nlmsg_append(message, &body, sizeof body, NLMSG_ALIGNTO);
  if (code >= 0) code = nla_put(message, RTA_DST, length, route->address.bytes);
  if (code >= 0) code = nla_put_u32(message, RTA_TABLE, route->table);
  if (code >= 0 && route->interface) code = nla_put_u32(message, RTA_OIF, route->interface);
  if (code >= 0 && route->has_source) code = nla_put(message, RTA_PREFSRC, length, route->source.bytes);
  if (code >= 0 && route->has_gateway) code = nla_put(message, RTA_GATEWAY, length, route->gateway.bytes);
  // An address of /128 has a route to its link as well, with the metric 256.
  uint32_t metric = route->metric ? route->metric : is_v6 && adds && (route->is_local || route->goes_first);
  if (code >= 0 && metric) code = nla_put_u32(message, RTA_PRIORITY, metric);
  if (code >= 0 && is_v6 && route->lifetime) code = nla_put_u32(message, RTA_EXPIRES, route->lifetime);
  return afloat_netlink_request(connection, message, code);
}

struct sweep {
  struct afloat_netlink *connection;
  int removed;
};

static int remove_if_of_vip(struct nl_msg *route, void *context) {
  struct sweep *sweep = context;
  struct nlmsghdr *head = nlmsg_hdr(route);
  struct rtmsg *body = nlmsg_data(head);
  if (head->nlmsg_type != RTM_NEWROUTE || body->rtm_protocol != AFLOAT_VIP_ROUTE_PROTOCOL) return NL_SKIP;
  // The kernel lists states such as `linkdown`, but refuses them in a request.
  body->rtm_flags = 0;
  struct nl_msg *request = nlmsg_alloc_simple(RTM_DELROUTE, 0);
  if (!request) return NL_STOP;
  int code = nlmsg_append(request, body, (size_t)nlmsg_datalen(head), NLMSG_ALIGNTO);
  if (!afloat_netlink_request(sweep->connection, request, code)) sweep->removed++;
  return NL_OK;
}

// Returns the number of removed routes.
static int sweep_vip_routes(struct afloat_netlink *connection, uint8_t family) {
  struct nl_sock *socket = nl_socket_alloc();
  if (!socket) return 0;
  struct sweep sweep = {connection, 0};
  struct rtmsg body = {.rtm_family = family, .rtm_protocol = AFLOAT_VIP_ROUTE_PROTOCOL};
  int on = 1, code = nl_connect(socket, NETLINK_ROUTE);
  // With this option the kernel lists only that protocol. A router may have a million other routes.
  if (code >= 0) setsockopt(nl_socket_get_fd(socket), SOL_NETLINK, NETLINK_GET_STRICT_CHK, &on, sizeof on);
  if (code >= 0) code = nl_socket_modify_cb(socket, NL_CB_VALID, NL_CB_CUSTOM, remove_if_of_vip, &sweep);
  if (code >= 0) code = nl_send_simple(socket, RTM_GETROUTE, NLM_F_DUMP, &body, sizeof body);
  if (code >= 0) nl_recvmsgs_default(socket);
  nl_socket_free(socket);
  return sweep.removed;
}

void afloat_netlink_remove_vip_routes(struct afloat_netlink *connection) {
  // A list can skip entries while others are removed. Routes that all sweeps miss stay.
  enum { most_sweeps = 16 };
  for (int count = 0; count < most_sweeps; count++) {
    if (sweep_vip_routes(connection, AF_INET) + sweep_vip_routes(connection, AF_INET6) == 0) return;
  }
}

int afloat_netlink_change_rule(struct afloat_netlink *connection, int adds, const struct afloat_host_rule *rule) {
  struct nl_msg *message = nlmsg_alloc_simple(adds ? RTM_NEWRULE : RTM_DELRULE, adds ? NLM_F_CREATE | NLM_F_EXCL : 0);
  if (!message) return -ENOMEM;
  static const uint8_t any[16];
  int length = !memcmp(rule->address.bytes, any, sizeof any) ? 0 : rule->family == 6 ? 16 : 4;
  struct fib_rule_hdr body = {
      .family = rule->family == 6 ? AF_INET6 : AF_INET, .dst_len = (uint8_t)(8 * length), .src_len = rule->source_length,
      .action = FR_ACT_TO_TBL};
  struct fib_rule_port_range ports = {rule->source_port, rule->source_port};
  int code = nlmsg_append(message, &body, sizeof body, NLMSG_ALIGNTO);
  if (code >= 0 && length) code = nla_put(message, FRA_DST, length, rule->address.bytes);
  if (code >= 0 && rule->source_length) code = nla_put(message, FRA_SRC, length, rule->source.bytes);
  if (code >= 0 && rule->is_own) code = nla_put_string(message, FRA_IIFNAME, "lo");
  if (code >= 0 && adds) code = nla_put_u32(message, FRA_PRIORITY, rule->priority);
  if (code >= 0) code = nla_put_u32(message, FRA_TABLE, rule->table);
  if (code >= 0) code = nla_put_u8(message, FRA_PROTOCOL, AFLOAT_ADDRESS_PROTOCOL);
  if (code >= 0 && rule->source_port) code = nla_put_u8(message, FRA_IP_PROTO, IPPROTO_TCP);
  if (code >= 0 && rule->source_port) code = nla_put(message, FRA_SPORT_RANGE, sizeof ports, &ports);
  return afloat_netlink_request(connection, message, code);
}

// Sends one request on a socket of its own. The result is 0 after an error.
static uint32_t ask_number(int protocol, int type, int flags, void *body, size_t size, nl_recvmsg_msg_cb_t take) {
  uint32_t number = 0;
  struct nl_sock *socket = nl_socket_alloc();
  if (!socket) return 0;
  nl_socket_disable_auto_ack(socket);
  int code = nl_connect(socket, protocol);
  if (code >= 0) code = nl_socket_modify_cb(socket, NL_CB_VALID, NL_CB_CUSTOM, take, &number);
  if (code >= 0) code = nl_send_simple(socket, type, flags, body, size);
  if (code >= 0) code = nl_recvmsgs_default(socket);
  nl_socket_free(socket);
  return code >= 0 ? number : 0;
}

static int take_priority(struct nl_msg *message, void *context) {
  uint32_t *first = context;
  struct nlattr *all[FRA_MAX + 1];
  if (nlmsg_parse(nlmsg_hdr(message), sizeof(struct fib_rule_hdr), all, FRA_MAX, NULL) < 0 || !all[FRA_PRIORITY]) return NL_SKIP;
  if (all[FRA_PROTOCOL] && nla_get_u8(all[FRA_PROTOCOL]) == AFLOAT_ADDRESS_PROTOCOL) return NL_SKIP;
  // The kernel lists the rules in their order.
  if (!*first) *first = nla_get_u32(all[FRA_PRIORITY]);
  return NL_OK;
}

uint32_t afloat_first_rule_priority(uint8_t family) {
  struct fib_rule_hdr body = {.family = family == 6 ? AF_INET6 : AF_INET};
  return ask_number(NETLINK_ROUTE, RTM_GETRULE, NLM_F_DUMP, &body, sizeof body, take_priority);
}

static int take_generation(struct nl_msg *message, void *context) {
  struct nlattr *found = nlmsg_find_attr(nlmsg_hdr(message), sizeof(struct nfgenmsg), NFTA_GEN_ID);
  if (found) *(uint32_t *)context = ntohl(nla_get_u32(found));
  return NL_OK;
}

uint32_t afloat_nftables_generation(void) {
  struct nfgenmsg body = {.nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0};
  return ask_number(NETLINK_NETFILTER, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETGEN, 0, &body, sizeof body, take_generation);
}

struct listing {
  void (*found)(void *context, const struct afloat_translated *);
  void *context;
  uint32_t status;
  int64_t deadline;
  int is_cut;
};

static int64_t milliseconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static struct nlattr *inner(struct nlattr *outer, int type) { return outer ? nla_find(nla_data(outer), nla_len(outer), type) : NULL; }

static int listed(struct nl_msg *message, void *context) {
  struct listing *listing = context;
  listing->is_cut = milliseconds() > listing->deadline;
  if (listing->is_cut) return NL_STOP;
  struct nlattr *all[CTA_MAX + 1];
  if (nlmsg_parse(nlmsg_hdr(message), sizeof(struct nfgenmsg), all, CTA_MAX, NULL) < 0) return NL_SKIP;
  if (!all[CTA_STATUS] || !(ntohl(nla_get_u32(all[CTA_STATUS])) & listing->status)) return NL_SKIP;
  struct nlattr *state = inner(inner(all[CTA_PROTOINFO], CTA_PROTOINFO_TCP), CTA_PROTOINFO_TCP_STATE);
  if (!state || nla_get_u8(state) < TCP_CONNTRACK_ESTABLISHED || nla_get_u8(state) > TCP_CONNTRACK_LAST_ACK) return NL_SKIP;
  uint32_t timeout = all[CTA_TIMEOUT] ? ntohl(nla_get_u32(all[CTA_TIMEOUT])) : 0;
  // The direction that arrives from the link.
  int by_source = listing->status == IPS_SRC_NAT;
  struct nlattr *tuple = all[by_source ? CTA_TUPLE_REPLY : CTA_TUPLE_ORIG], *addresses = inner(tuple, CTA_TUPLE_IP);
  int is_v4 = inner(addresses, CTA_IP_V4_DST) != NULL;
  struct nlattr *local = inner(addresses, is_v4 ? CTA_IP_V4_DST : CTA_IP_V6_DST);
  struct nlattr *remote = inner(addresses, is_v4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC);
  struct nlattr *port = inner(inner(tuple, CTA_TUPLE_PROTO), CTA_PROTO_DST_PORT);
  if (!local || !remote || !port) return NL_SKIP;
  struct afloat_translated one = {.family = is_v4 ? 4 : 6, .port = by_source ? 0 : ntohs(nla_get_u16(port)), .timeout = timeout};
  nla_memcpy(one.local.bytes, local, sizeof one.local.bytes);
  nla_memcpy(one.remote.bytes, remote, sizeof one.remote.bytes);
  listing->found(listing->context, &one);
  return NL_OK;
}

int afloat_translated_connections(int by_source, void (*found)(void *context, const struct afloat_translated *), void *context) {
  struct nl_sock *socket = nl_socket_alloc();
  struct nl_msg *message = nlmsg_alloc_simple(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, NLM_F_DUMP);
  struct listing listing = {found, context, by_source ? IPS_SRC_NAT : IPS_DST_NAT, milliseconds() + AFLOAT_LISTING_MILLISECONDS, 0};
  struct nfgenmsg body = {.nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0};
  int code = socket && message ? nl_connect(socket, NETLINK_NETFILTER) : -NLE_NOMEM;
  if (code >= 0) code = nl_socket_modify_cb(socket, NL_CB_VALID, NL_CB_CUSTOM, listed, &listing);
  if (code >= 0) code = nlmsg_append(message, &body, sizeof body, NLMSG_ALIGNTO);
  // From Linux 5.15 on the kernel lists only these.
  if (code >= 0) code = nla_put_u32(message, CTA_STATUS, htonl(listing.status));
  if (code >= 0) code = nl_send_auto(socket, message);
  if (code >= 0) code = nl_recvmsgs_default(socket);
  nlmsg_free(message);
  nl_socket_free(socket);
  return listing.is_cut ? -ETIME : code >= 0 ? 0 : code == -NLE_PERM ? -EPERM : -EIO;
}
