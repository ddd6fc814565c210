// Body of CLinuxConnections.h: sock_diag(7). The sockets are listed first and ended afterwards, because the kernel's table must
// not change under a listing.
#define _GNU_SOURCE
#include "CLinuxConnections.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#ifndef SOCK_DESTROY
#define SOCK_DESTROY 21
#endif

struct request {
  struct nlmsghdr head;
  struct inet_diag_req_v2 body;
};

struct found {
  uint8_t family;
  struct inet_diag_sockid id;
};

static struct request make_request(int type, int flags, uint8_t family) {
  return (struct request){
      .head = {.nlmsg_len = sizeof(struct request), .nlmsg_type = (uint16_t)type, .nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags)},
      .body = {.sdiag_family = family, .sdiag_protocol = IPPROTO_TCP}};
}

static const unsigned closed = 1u << TCP_FIN_WAIT1 | 1u << TCP_LAST_ACK | 1u << TCP_CLOSING;

static int is_address(const uint8_t wanted[16], const void *address, uint8_t family) {
  if (family == AF_INET6) return memcmp(wanted, address, 16) == 0;
  static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
  return memcmp(wanted, mapped, 12) == 0 && memcmp(wanted + 12, address, 4) == 0;
}

static int is_end(const struct afloat_connection_end *end, const struct inet_diag_msg *socket) {
  if (end->is_closed && !(1u << socket->idiag_state & closed)) return 0;
  if (socket->idiag_state == TCP_SYN_SENT && (end->is_remote || end->port)) return 0;
  if (end->user >= 0 && end->user != socket->idiag_uid) return 0;
  uint16_t port = end->is_remote ? socket->id.idiag_dport : socket->id.idiag_sport;
  if (end->port && end->port != ntohs(port)) return 0;
  if (end->has_peer && !is_address(end->peer, socket->id.idiag_dst, socket->idiag_family)) return 0;
  return is_address(end->address, end->is_remote ? socket->id.idiag_dst : socket->id.idiag_src, socket->idiag_family);
}

// Adds the sockets of one family to `list`, which has `count`. Returns how many there are now, or a negative errno.
static int list_family(int netlink, uint8_t family, const struct afloat_connection_end *ends, int end_count,
                       struct found *list, int count) {
  struct request request = make_request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, family);
  request.body.idiag_states = 1u << TCP_ESTABLISHED | 1u << TCP_CLOSE_WAIT | 1u << TCP_SYN_SENT | closed;
  if (send(netlink, &request, sizeof request, 0) < 0) return -errno;
  _Alignas(struct nlmsghdr) char room[32768];
  while (1) {
    ssize_t length = recv(netlink, room, sizeof room, 0);
    if (length < 0 && errno == EINTR) continue;
    if (length < 0) return -errno;
    unsigned left = (unsigned)length;
    for (struct nlmsghdr *head = (struct nlmsghdr *)room; NLMSG_OK(head, left); head = NLMSG_NEXT(head, left)) {
      if (head->nlmsg_type == NLMSG_DONE) return count;
      if (head->nlmsg_type == NLMSG_ERROR) return ((struct nlmsgerr *)NLMSG_DATA(head))->error;
      const struct inet_diag_msg *socket = NLMSG_DATA(head);
      int end = 0;
      while (end < end_count && !is_end(&ends[end], socket)) end++;
      if (end < end_count && !ends[end].is_spared && count < AFLOAT_MAXIMUM_RESETS)
        list[count++] = (struct found){.family = socket->idiag_family, .id = socket->id};
    }
  }
}

// 0, or a negative errno.
static int reset(int netlink, const struct found *found) {
  struct request request = make_request(SOCK_DESTROY, NLM_F_ACK, found->family);
  request.body.id = found->id;
  if (send(netlink, &request, sizeof request, 0) < 0) return -errno;
  struct {
    struct nlmsghdr head;
    struct nlmsgerr body;
    char rest[256];
  } answer;
  ssize_t length;
  while ((length = recv(netlink, &answer, sizeof answer, 0)) < 0 && errno == EINTR) {}
  if (length < 0) return -errno;
  return answer.head.nlmsg_type == NLMSG_ERROR ? answer.body.error : -EPROTO;
}

int afloat_reset_connections(const struct afloat_connection_end *ends, int count) {
  int netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (netlink < 0) return -errno;
  struct timeval patience = {.tv_sec = 5};
  setsockopt(netlink, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  struct found *list = malloc(sizeof *list * AFLOAT_MAXIMUM_RESETS);
  int result = list ? list_family(netlink, AF_INET, ends, count, list, 0) : -ENOMEM;
  if (result >= 0) result = list_family(netlink, AF_INET6, ends, count, list, result);
  int found = result, fault = 0;
  for (int index = 0; index < found; index++) {
    int code = reset(netlink, &list[index]);
    // One that has ended meanwhile is no fault.
    if (code) result--;
    if (code && code != -ENOENT && !fault) fault = code;
  }
  free(list);
  close(netlink);
  return result > 0 || !fault ? result : fault;
}

int64_t afloat_loopback_client_user(uint32_t address, uint16_t port, uint16_t server_port) {
  int netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
  if (netlink < 0) return -errno;
  struct request request = make_request(SOCK_DIAG_BY_FAMILY, 0, AF_INET);
  request.body.id = (struct inet_diag_sockid){.idiag_sport = htons(port),
                                              .idiag_dport = htons(server_port),
                                              .idiag_src = {htonl(address)},
                                              .idiag_dst = {htonl(INADDR_LOOPBACK)},
                                              .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
  struct {
    struct nlmsghdr head;
    struct inet_diag_msg socket;
    char rest[512];
  } response = {};
  // The kernel responds within the call to send. A closed socket would seem to be root's, so only an open one counts.
  int64_t result = -ENOENT;
  if (send(netlink, &request, sizeof request, 0) < 0 || recv(netlink, &response, sizeof response, 0) < 0) result = -errno;
  if (response.head.nlmsg_type == SOCK_DIAG_BY_FAMILY && response.socket.idiag_state == TCP_ESTABLISHED)
    result = response.socket.idiag_uid;
  close(netlink);
  return result;
}
