// Body of CLinuxConnections.h. libnl carries the messages. Its own library for sock_diag knows only TCP, and no cgroups.
#define _GNU_SOURCE
#include "CLinuxConnections.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/socket.h>

// The kernel's longest datagram in a dump. With a known size, libnl does not peek at each datagram first.
enum { datagram_size = 32768 };

struct session {
  struct nl_sock *netlink;
  afloat_socket_visitor visit;
  void *context;
  int error; // the kernel's negative errno for the last request
};

static int listed(struct nl_msg *message, void *context) {
  struct session *session = context;
  struct nlmsghdr *head = nlmsg_hdr(message);
  struct nlattr *attributes[INET_DIAG_CGROUP_ID + 1];
  if (nlmsg_parse(head, sizeof(struct inet_diag_msg), attributes, INET_DIAG_CGROUP_ID, NULL) < 0) return NL_SKIP;
  struct afloat_socket socket = {.message = *(struct inet_diag_msg *)nlmsg_data(head)};
  if (attributes[INET_DIAG_CGROUP_ID]) socket.cgroup = nla_get_u64(attributes[INET_DIAG_CGROUP_ID]);
  if (attributes[INET_DIAG_SKV6ONLY]) socket.is_ipv6_only = nla_get_u8(attributes[INET_DIAG_SKV6ONLY]);
  session->visit(&socket, session->context);
  return NL_OK;
}

// A failed dump has its error in the last message. libnl ignores that error, so the failure would look like an empty table.
static int finished(struct nl_msg *message, void *context) {
  struct nlmsghdr *head = nlmsg_hdr(message);
  if (nlmsg_datalen(head) >= (int)sizeof(int)) ((struct session *)context)->error = *(int *)nlmsg_data(head);
  return NL_STOP;
}

static int refused(struct sockaddr_nl *from, struct nlmsgerr *error, void *context) {
  (void)from;
  ((struct session *)context)->error = error->error;
  return NL_STOP;
}

// 0, or a negative errno. The caller frees `netlink` in both cases.
static int begin(struct session *session) {
  errno = 0;
  struct nl_sock *netlink = session->netlink = nl_socket_alloc();
  // The kernel queues each datagram within the call before, so no call has to wait.
  if (!netlink || nl_connect(netlink, NETLINK_SOCK_DIAG) < 0 || nl_socket_set_nonblocking(netlink) < 0)
    return errno ? -errno : -ENOMEM;
  nl_socket_disable_auto_ack(netlink);
  nl_socket_set_msg_buf_size(netlink, datagram_size);
  nl_socket_modify_cb(netlink, NL_CB_VALID, NL_CB_CUSTOM, listed, session);
  nl_socket_modify_cb(netlink, NL_CB_FINISH, NL_CB_CUSTOM, finished, session);
  nl_socket_modify_err_cb(netlink, NL_CB_CUSTOM, refused, session);
  return 0;
}

// Sends one request, and reads its whole response. 0, or a negative errno.
static int ask(struct session *session, int type, int flags, struct inet_diag_req_v2 request) {
  session->error = 0;
  int code = nl_send_simple(session->netlink, type, flags, &request, sizeof request);
  if (code >= 0) code = nl_recvmsgs_default(session->netlink);
  return session->error < 0 ? session->error : code < 0 ? -EIO : 0;
}

int afloat_list_sockets(uint8_t protocol, uint32_t states, afloat_socket_visitor visit, void *context) {
  struct session session = {.visit = visit, .context = context};
  struct inet_diag_req_v2 request = {.sdiag_family = AF_INET, .sdiag_protocol = protocol, .idiag_states = states};
  int code = begin(&session);
  if (!code) code = ask(&session, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, request);
  request.sdiag_family = AF_INET6;
  if (!code) code = ask(&session, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, request);
  nl_socket_free(session.netlink);
  return code;
}

int afloat_reset_connections(const struct inet_diag_msg *connections, int count) {
  struct session session = {};
  int opened = begin(&session), error = opened, reset_count = 0;
  for (int index = 0; !opened && index < count; index++) {
    struct inet_diag_req_v2 request = {
        .sdiag_family = connections[index].idiag_family, .sdiag_protocol = IPPROTO_TCP, .id = connections[index].id};
    int code = ask(&session, SOCK_DESTROY, NLM_F_ACK, request);
    if (!code) reset_count++;
    // A connection that has ended meanwhile is no error.
    if (code != -ENOENT && !error) error = code;
  }
  nl_socket_free(session.netlink);
  return reset_count ? reset_count : error;
}

// A closed socket would seem to be root's, so only an open one counts.
static void note_user(const struct afloat_socket *socket, void *user) {
  if (socket->message.idiag_state == TCP_ESTABLISHED) *(int64_t *)user = socket->message.idiag_uid;
}

int64_t afloat_loopback_client_user(uint32_t address, uint16_t port, uint16_t server_port) {
  int64_t user = -ENOENT;
  struct session session = {.visit = note_user, .context = &user};
  struct inet_diag_req_v2 request = {.sdiag_family = AF_INET,
                                     .sdiag_protocol = IPPROTO_TCP,
                                     .id = {.idiag_sport = htons(port),
                                            .idiag_dport = htons(server_port),
                                            .idiag_src = {htonl(address)},
                                            .idiag_dst = {htonl(INADDR_LOOPBACK)},
                                            .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
  int code = begin(&session);
  if (!code) code = ask(&session, SOCK_DIAG_BY_FAMILY, 0, request);
  nl_socket_free(session.netlink);
  return code ? code : user;
}
