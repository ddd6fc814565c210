// The TCP and UDP sockets of this network namespace, whichever program has them: sock_diag(7), through libnl.
#pragma once
#include <linux/inet_diag.h>
#include <stdint.h>

struct afloat_socket {
  struct inet_diag_msg message;
  uint64_t cgroup; // 0 where the kernel does not tell
  uint8_t is_ipv6_only;
};
typedef void (*afloat_socket_visitor)(const struct afloat_socket *socket, void *context);

// Visits the IPv4 and IPv6 sockets of a protocol. `states` has a bit for each wanted TCP_… state. Returns 0, or a negative errno:
// -ENOENT from a kernel without CONFIG_INET_DIAG, or without CONFIG_INET_UDP_DIAG for UDP.
int afloat_list_sockets(uint8_t protocol, uint32_t states, afloat_socket_visitor visit, void *context);
// Resets listed TCP connections on both sides. Returns how many, or a negative errno if none was reset: -EOPNOTSUPP from a kernel
// without CONFIG_INET_DIAG_DESTROY. Needs CAP_NET_ADMIN.
int afloat_reset_connections(const struct inet_diag_msg *connections, int count);
// The user of the socket at `address`:`port` that is connected to 127.0.0.1:`server_port`, or a negative errno. All in host order.
int64_t afloat_loopback_client_user(uint32_t address, uint16_t port, uint16_t server_port);
