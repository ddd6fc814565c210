// TCP connections of this network namespace, whoever has them: ending them from outside.
#pragma once
#include <stdint.h>

struct afloat_connection_end {
  uint8_t address[16]; // network order; IPv4 in its mapped form
  uint16_t port;       // 0: any
  uint8_t is_remote;   // the other side's end, not ours
  uint8_t is_closed;   // only where this side has ended, and the kernel delivers the rest
  uint8_t is_spared;   // the connection stays; the first end that fits decides
  uint8_t has_peer;    // only where the other side has the address `peer`
  uint8_t peer[16];
  int64_t user;        // of the socket; -1: any
};
// Resets the connections with one of these ends, on both sides: those that can still send, and those whose last bytes are on
// their way. At most AFLOAT_MAXIMUM_RESETS in one call. Returns how many, or a negative errno; -EOPNOTSUPP from a kernel without
// CONFIG_INET_DIAG_DESTROY. Needs CAP_NET_ADMIN.
#define AFLOAT_MAXIMUM_RESETS 65536
int afloat_reset_connections(const struct afloat_connection_end *ends, int count);
// The user of the socket at `address`:`port` that is connected to 127.0.0.1:`server_port`, or a negative errno. All in host order.
int64_t afloat_loopback_client_user(uint32_t address, uint16_t port, uint16_t server_port);
