// Gives a TCP socket this host's own address as it connects to a direct listener. The kernel would often choose the VIP itself, and
// such a socket receives nothing once the VIP has left. The programs run on the root cgroup, and refuse no call.
//
// UDP sockets stay unbound: programs such as getaddrinfo aim one at several targets in turn, and a bound source would outlast the first.
#pragma once
#include "own.bpf.h"

// The cookie of the agent's network namespace. Containers share the cgroups, but have addresses of their own.
MAP(direct_home, ARRAY, 1, __u32, __u64);

// Null unless this host directs such a flow. The kernel does not bind a socket twice, so one that has a port stays as it is.
INLINE const union ip *source_for(struct bpf_sock_addr *call, union ip vip) {
  struct direct_port port = {.vip = vip, .port = call->user_port, .protocol = call->protocol};
  if (port.protocol != IPPROTO_TCP || !port.port) return 0;
  if (!bpf_map_lookup_elem(&direct_binds, &port) || call->sk->bound_dev_if) return 0;
  __u32 only = 0, *slot = bpf_map_lookup_elem(&afloat_slots, &port.vip);
  __u64 *home = bpf_map_lookup_elem(&direct_home, &only);
  if (!slot || !home || *home != bpf_get_netns_cookie(call) || !directs_own(*slot, agent_time())) return 0;
  struct own_source *source = bpf_map_lookup_elem(&direct_sources, &port.vip);
  return source && !is_host_only(&source->address) ? &source->address : 0;
}

enum { connect_family_v4 = 2, connect_family_v6 = 10, connect_goes_on = 1 };

SEC("cgroup/connect4") int AFLOAT_DIRECT_CONNECT4(struct bpf_sock_addr *call) {
  // An IPv6 socket of UDP comes here with an IPv4 target.
  if (call->family != connect_family_v4 || call->sk->src_ip4) return connect_goes_on;
  const union ip *source = source_for(call, ip_v4(call->user_ip4));
  if (!source) return connect_goes_on;
  struct sockaddr_in address = {.sin_family = connect_family_v4, .sin_addr.s_addr = source->word[3]};
  bpf_bind(call, (struct sockaddr *)&address, sizeof address);
  return connect_goes_on;
}

// The target may be a mapped IPv4 address.
SEC("cgroup/connect6") int AFLOAT_DIRECT_CONNECT6(struct bpf_sock_addr *call) {
  // The verifier wants each field read at a fixed place.
  volatile struct bpf_sock_addr *fields = call;
  volatile struct bpf_sock *socket = call->sk;
  union ip vip;
  __u32 is_bound = 0;
#pragma clang loop unroll(full)
  for (int part = 0; part < 4; part++) {
    vip.word[part] = fields->user_ip6[part];
    is_bound |= socket->src_ip6[part];
  }
  const union ip *source = is_bound ? 0 : source_for(call, vip);
  if (!source) return connect_goes_on;
  struct sockaddr_in6 address = {.sin6_family = connect_family_v6};
  __builtin_memcpy(&address.sin6_addr, source, sizeof *source);
  bpf_bind(call, (struct sockaddr *)&address, sizeof address);
  return connect_goes_on;
}
