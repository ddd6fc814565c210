// Deletes the conntrack entries that lead a VIP's flows the wrong way after the VIP has come or gone.
#include "CGate.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <string.h>

// That is twice the kernel's largest default table, and takes seconds. The next call deletes the rest.
enum { deletions_per_call = 1 << 19 };

struct sweep {
  struct nl_sock *socket;
  const uint8_t *addresses;
  size_t count;
  int translated, deletions, code;
};

static struct nlattr *inner(struct nlattr *outer, int type) { return outer ? nla_find(nla_data(outer), nla_len(outer), type) : NULL; }

static int is_listed(const struct sweep *sweep, struct nlattr *tuple) {
  uint8_t target[AFLOAT_GATE_ADDRESS_BYTES] = {[10] = 0xff, [11] = 0xff};
  struct nlattr *ends = inner(tuple, CTA_TUPLE_IP);
  if (!nla_memcpy(target + 12, inner(ends, CTA_IP_V4_DST), 4) && !nla_memcpy(target, inner(ends, CTA_IP_V6_DST), 16)) return 0;
  for (size_t index = 0; index < sweep->count; index++) {
    if (!memcmp(sweep->addresses + index * sizeof target, target, sizeof target)) return 1;
  }
  return 0;
}

static int is_of_kind(const struct sweep *sweep, uint32_t status, struct nlattr *tuple) {
  if (status & IPS_DST_NAT) return sweep->translated;
  struct nlattr *protocol = inner(inner(tuple, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
  return !sweep->translated && protocol && nla_get_u8(protocol) == IPPROTO_UDP;
}

static int delete_if_listed(struct nl_msg *entry, void *context) {
  struct sweep *sweep = context;
  struct nlmsghdr *head = nlmsg_hdr(entry);
  struct nlattr *all[CTA_MAX + 1];
  if (nlmsg_parse(head, sizeof(struct nfgenmsg), all, CTA_MAX, NULL) < 0 || !all[CTA_STATUS]) return NL_SKIP;
  // A request without a tuple would flush the whole table. A listed entry has one.
  if (!is_listed(sweep, all[CTA_TUPLE_ORIG]) || !is_of_kind(sweep, ntohl(nla_get_u32(all[CTA_STATUS])), all[CTA_TUPLE_ORIG])) {
    return NL_SKIP;
  }
  // The entry's own tuple, zone and ID name it.
  int code = nl_send_simple(sweep->socket, NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_DELETE, NLM_F_ACK, nlmsg_data(head),
                            (size_t)nlmsg_datalen(head));
  if (code >= 0) code = nl_wait_for_ack(sweep->socket);
  if (code < 0 && code != -NLE_OBJ_NOTFOUND) sweep->code = -EIO;
  if (++sweep->deletions == deletions_per_call) sweep->code = -EAGAIN;
  return sweep->code ? NL_STOP : NL_OK;
}

int afloat_gate_forget_flows(const uint8_t *addresses, size_t count, int translated) {
  struct nl_sock *socket = nl_socket_alloc();
  struct sweep sweep = {.socket = nl_socket_alloc(), .addresses = addresses, .count = count, .translated = translated};
  struct nl_msg *request = nlmsg_alloc_simple(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET, NLM_F_DUMP);
  struct nfgenmsg body = {.nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0};
  int code = socket && sweep.socket && request ? nl_connect(socket, NETLINK_NETFILTER) : -NLE_NOMEM;
  if (code >= 0) code = nl_connect(sweep.socket, NETLINK_NETFILTER);
  if (code >= 0) code = nl_socket_modify_cb(socket, NL_CB_VALID, NL_CB_CUSTOM, delete_if_listed, &sweep);
  if (code >= 0) code = nlmsg_append(request, &body, sizeof body, NLMSG_ALIGNTO);
  // From Linux 5.15 on, the kernel lists only these.
  if (code >= 0 && translated) code = nla_put_u32(request, CTA_STATUS, htonl(IPS_DST_NAT));
  if (code >= 0) code = nl_send_auto(socket, request);
  if (code >= 0) code = nl_recvmsgs_default(socket);
  nlmsg_free(request);
  nl_socket_free(socket);
  nl_socket_free(sweep.socket);
  return code < 0 ? -EIO : sweep.code;
}
