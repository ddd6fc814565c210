// Finds sockets beyond the reach of the gate of services' ports. In a cgroup namespace, the root that this process sees is only one
// branch of the host's tree. That suffices in a system container, whose sockets all lie below it, but not beside the host's programs.
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "Loaded.h"

// A deeper group counts as covered.
enum { depth_limit = 32 };
// TCP_LISTEN, and TCP_CLOSE for a UDP socket without a peer.
enum { listening = 1u << 10, unconnected = 1u << 7 };

// A group's id is the inode number of its directory. A directory that cannot be read may hold the group.
static int has_group(int parent, const char *name, uint64_t id, int depth) {
  if (depth == depth_limit) return 1;
  int descriptor = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return errno != ENOENT;
  DIR *directory = fdopendir(descriptor);
  if (!directory) {
    close(descriptor);
    return 1;
  }
  struct stat status;
  int found = !fstat(descriptor, &status) && status.st_ino == id;
  for (struct dirent *entry; !found && (entry = readdir(directory));) {
    if (entry->d_type != DT_DIR || !strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
    found = has_group(descriptor, entry->d_name, id, depth + 1);
  }
  closedir(directory);
  return found;
}

static int is_outside(int root, struct nlmsghdr *head, uint16_t port) {
  struct inet_diag_msg *socket = NLMSG_DATA(head);
  if (ntohs(socket->id.idiag_sport) != port) return 0;
  int left = (int)(head->nlmsg_len - NLMSG_LENGTH(sizeof *socket));
  for (struct rtattr *field = (struct rtattr *)(socket + 1); RTA_OK(field, left); field = RTA_NEXT(field, left)) {
    uint64_t id;
    if (field->rta_type != INET_DIAG_CGROUP_ID || RTA_PAYLOAD(field) != sizeof id) continue;
    memcpy(&id, RTA_DATA(field), sizeof id);
    return !has_group(root, ".", id, 0);
  }
  return 0;
}

static int has_socket_outside(int root, uint8_t family, uint8_t protocol, uint16_t port) {
  int netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (netlink < 0) return 0;
  struct {
    struct nlmsghdr head;
    struct inet_diag_req_v2 body;
  } request = {.head = {.nlmsg_len = sizeof request, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
               .body = {.sdiag_family = family,
                        .sdiag_protocol = protocol,
                        .idiag_states = protocol == IPPROTO_TCP ? listening : unconnected,
                        .id = {.idiag_sport = htons(port)}}};
  int found = 0, is_done = send(netlink, &request, sizeof request, 0) < 0;
  _Alignas(struct nlmsghdr) char room[32768];
  while (!is_done && !found) {
    // The kernel fills the next part of a listing within this call.
    ssize_t length = recv(netlink, room, sizeof room, MSG_DONTWAIT);
    is_done = length <= 0;
    unsigned left = is_done ? 0 : (unsigned)length;
    for (struct nlmsghdr *head = (struct nlmsghdr *)room; !is_done && !found && NLMSG_OK(head, left); head = NLMSG_NEXT(head, left)) {
      is_done = head->nlmsg_type != SOCK_DIAG_BY_FAMILY;
      found = !is_done && is_outside(root, head, port);
    }
  }
  close(netlink);
  return found;
}

int afloat_gate_misses_port(uint16_t port) {
  int root = afloat_open_cgroup_root();
  if (root < 0) return 0;
  // Every group but the host's root has this file.
  int found = !faccessat(root, "cgroup.type", F_OK, 0) &&
              (has_socket_outside(root, AF_INET, IPPROTO_TCP, port) || has_socket_outside(root, AF_INET6, IPPROTO_TCP, port) ||
               has_socket_outside(root, AF_INET, IPPROTO_UDP, port) || has_socket_outside(root, AF_INET6, IPPROTO_UDP, port));
  close(root);
  return found;
}
