// The gate of services' ports: until the deadline in the service's slot everybody may use them, afterwards only this host. The
// cluster's members replicate, so they also reach a replica, and a primary that has its lease.
//
// Runs on the root of the control groups, for every packet that a socket gets or sends. So it holds for sockets that were
// there before it and for those of units that start later, and when another program clears the interfaces' filters.
//
// The socket says which port is its own. Nothing is read from behind the IP header, so neither extension headers nor fragments
// hide a port, and one that the host's firewall translates is still the service's.
// Packets that belong to no socket pass: the kernel's own resets, and acknowledgements of connections that have ended. So does the
// reset with which the agent ends a client's connection.
//
// A third program refuses new TCP connections to a shut port, so that a client with a list of hosts goes on to the next at once.
#pragma once
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "GateLayout.h"
#include "deadlines.bpf.h"

// For each port the service's slot and one, 0 where it is not guarded. Half a megabyte saves 50 ns per packet over a hash table.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, AFLOAT_GATE_PORTS);
  __type(key, __u32);
  __type(value, __u32);
} afloat_ports SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, AFLOAT_GATE_MEMBERS);
  __type(key, struct address);
  __type(value, __u32);
} afloat_members SEC(".maps");

// The id that the agent's network namespace has for itself.
struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, __u64);
} AFLOAT_GATE_PORTS_HOME SEC(".maps");

enum { loopback = 1 };
enum { ports_stop = 0, ports_pass = 1 };

// Only an open replica, and the probe port of a VIP without quorum, have a deadline for serving.
static __always_inline int is_port_open(__u32 slot) {
  return is_before(word(slot, AFLOAT_GATE_OPEN)) || is_before(word(slot, AFLOAT_GATE_SERVE));
}

static __always_inline int admits_members(__u32 slot) {
  return !word(slot, AFLOAT_GATE_PRIMARY) || is_before(word(slot, AFLOAT_GATE_LEASE));
}

// Whether a socket like this one is in a network namespace, which is named from the packet's own.
static __always_inline int is_found(struct __sk_buff *packet, struct bpf_sock *socket, __u64 network) {
  // Both, and each field once: the verifier wants it read at a fixed place, and compilers share the reads of branches.
  volatile struct bpf_sock *fields = socket;
  struct bpf_sock_tuple v4 = {}, v6 = {};
  v4.ipv4.saddr = fields->dst_ip4;
  v4.ipv4.daddr = fields->src_ip4;
#pragma clang loop unroll(full)
  for (int part = 0; part < 4; part++) {
    v6.ipv6.saddr[part] = fields->dst_ip6[part];
    v6.ipv6.daddr[part] = fields->src_ip6[part];
  }
  v4.ipv4.sport = v6.ipv6.sport = fields->dst_port;
  v4.ipv4.dport = v6.ipv6.dport = bpf_htons((__u16)fields->src_port);
  int is_v6 = packet->protocol == bpf_htons(ETH_P_IPV6), is_tcp = fields->protocol == IPPROTO_TCP;
  struct bpf_sock_tuple *tuple = is_v6 ? &v6 : &v4;
  __u32 size = is_v6 ? sizeof v6.ipv6 : sizeof v4.ipv4;
  struct bpf_sock *found = is_tcp ? bpf_skc_lookup_tcp(packet, tuple, size, network, 0)
                                  : bpf_sk_lookup_udp(packet, tuple, size, network, 0);
  if (!found) return 0;
  bpf_sk_release(found);
  return 1;
}

// Containers, and the hosts of a test, are other network namespaces under the same control groups, with ports of their own. Only
// Linux 6.15 and later tell a program of this type in which namespace a packet is (bpf_get_netns_cookie), and to read it from the
// kernel's structures takes the GPL and their layout. But lookups of sockets take a namespace's id, and ids are private to the
// namespace that uses them: with the one that the agent's has for itself, a socket is found from there and from nowhere else. A
// socket that cannot be found at all counts as one of this host, so that the gate never opens for want of an answer.
static __always_inline int is_here(struct __sk_buff *packet, struct bpf_sock *socket) {
  __u32 only = 0;
  __u64 *home = bpf_map_lookup_elem(&AFLOAT_GATE_PORTS_HOME, &only);
  return !home || is_found(packet, socket, *home) || !is_found(packet, socket, BPF_F_CURRENT_NETNS);
}

static __always_inline int is_of_member(struct __sk_buff *packet, enum direction direction) {
  struct address peer;
  if (packet->protocol == bpf_htons(ETH_P_IPV6)) {
    if (bpf_skb_load_bytes(packet, direction == INPUT ? 8 : 24, &peer, sizeof peer)) return 0;
  } else {
    __u32 value;
    if (bpf_skb_load_bytes(packet, direction == INPUT ? 12 : 16, &value, sizeof value)) return 0;
    peer = mapped(value);
  }
  return bpf_map_lookup_elem(&afloat_members, &peer) != 0;
}

static __always_inline int judge_socket(struct __sk_buff *packet, enum direction direction) {
  struct bpf_sock *socket = packet->sk;
  if (socket) socket = bpf_sk_fullsock(socket);
  if (!socket || (socket->protocol != IPPROTO_TCP && socket->protocol != IPPROTO_UDP)) return ports_pass;
  __u32 port = socket->src_port;
  __u32 *slot = bpf_map_lookup_elem(&afloat_ports, &port);
  if (!slot || !*slot || packet->ifindex == loopback || is_port_open(*slot - 1)) return ports_pass;
  if (direction == OUTPUT && is_reset(packet, 0)) return ports_pass;
  if (admits_members(*slot - 1) && is_of_member(packet, direction)) return ports_pass;
  return is_here(packet, socket) ? ports_stop : ports_pass;
}

SEC("cgroup_skb/ingress") int AFLOAT_GATE_PORTS_INPUT(struct __sk_buff *packet) { return judge_socket(packet, INPUT); }
SEC("cgroup_skb/egress") int AFLOAT_GATE_PORTS_OUTPUT(struct __sk_buff *packet) { return judge_socket(packet, OUTPUT); }

// Runs in the agent's network namespace when the kernel looks for a listener. Where it finds none, it sends a reset.
SEC("sk_lookup") int AFLOAT_GATE_PORTS_REFUSAL(struct bpf_sk_lookup *lookup) {
  volatile struct bpf_sk_lookup *fields = lookup;
  __u32 port = fields->local_port;
  __u32 *slot = bpf_map_lookup_elem(&afloat_ports, &port);
  if (fields->protocol != IPPROTO_TCP || !slot || !*slot || is_port_open(*slot - 1)) return SK_PASS;
  __u32 remote4 = fields->remote_ip4, local4 = fields->local_ip4, remote6[4], differs = 0;
#pragma clang loop unroll(full)
  for (int part = 0; part < 4; part++) {
    remote6[part] = fields->remote_ip6[part];
    differs |= remote6[part] ^ fields->local_ip6[part];
  }
  struct address peer = mapped(remote4);
  if (fields->family == 2 /* AF_INET */) {
    differs = remote4 != local4 && peer.bytes[12] != 127;
  } else {
    __builtin_memcpy(peer.bytes, remote6, sizeof peer);
  }
  // A program of this host connects from the address that it calls.
  return !differs || (admits_members(*slot - 1) && bpf_map_lookup_elem(&afloat_members, &peer)) ? SK_PASS : SK_DROP;
}
