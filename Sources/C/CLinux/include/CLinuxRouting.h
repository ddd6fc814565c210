// Routes, routing rules for single addresses, and the kernel's table of translated connections.
// Addresses have 16 bytes in network order, with IPv4 in the first four. Every call returns 0, or a negative errno.
#pragma once
#include <stdint.h>

struct afloat_netlink;
struct afloat_raw_address {
  uint8_t bytes[16];
};

#define AFLOAT_VIP_ROUTE_PROTOCOL 0xB0 // marks the routes that move with a VIP, so that leftovers are recognised

struct afloat_host_route {
  uint8_t goes_first; // it outranks other routes to the address, and replaces none
  uint8_t family; // 4 or 6
  uint8_t is_local, is_of_vip;
  uint8_t host_bits; // 0: the route covers one address
  uint8_t has_source, has_gateway;
  struct afloat_raw_address address, source, gateway;
  uint32_t interface; // 0: the gateway's
  uint32_t table, metric;
  uint32_t lifetime; // seconds; IPv6 only
};
// Adding replaces the route of that address in that table.
int afloat_netlink_change_route(struct afloat_netlink *connection, int adds, const struct afloat_host_route *route);
// Removes all routes that were added with `is_of_vip`, as far as it can.
void afloat_netlink_remove_vip_routes(struct afloat_netlink *connection);

struct afloat_host_rule {
  uint8_t family;
  uint8_t is_own; // only for packets that this host itself sends
  uint8_t source_length; // of the prefix `source`; 0: any
  struct afloat_raw_address address, source;
  uint16_t source_port; // of TCP; 0: any packet
  uint32_t priority, table;
};
// Removing takes the first of Afloat's rules that fits, at any priority; an address of zeros fits all.
int afloat_netlink_change_rule(struct afloat_netlink *connection, int adds, const struct afloat_host_rule *rule);
// The lowest priority above 0 among other programs' rules, or 0 if they cannot be listed.
uint32_t afloat_first_rule_priority(uint8_t family);
// A number that changes with every transaction of nftables, or 0 if it cannot be read.
uint32_t afloat_nftables_generation(void);

// The ends as they appear on the link.
struct afloat_translated {
  uint8_t family;
  struct afloat_raw_address local, remote;
  uint16_t port;    // the local one; 0 where the source is translated
  uint32_t timeout; // seconds until the kernel forgets it
};
// Calls `found` for each open TCP connection whose destination, or with `by_source` whose source, is translated. Needs CAP_NET_ADMIN.
// It ends after AFLOAT_LISTING_MILLISECONDS.
#define AFLOAT_LISTING_MILLISECONDS 250
int afloat_translated_connections(int by_source, void (*found)(void *context, const struct afloat_translated *), void *context);
