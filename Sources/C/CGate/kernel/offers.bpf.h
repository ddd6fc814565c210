// Finds the member that has a TCP connection, by offering the segment to one member after another.
// docs/internals/steering.md has the rules.
#pragma once
#include "tunnel.bpf.h"

struct pin {
  // A search has found nobody. Until this time the flow's segments skip it.
  // A translated connection that is closed ends at this time.
  __u64 until;
  __u64 seat;
};

// In place of a seat: this node has the connection behind DNAT, so no socket matches it.
enum { translated_here = AFLOAT_SEATS + 1, unanswered_limit = 4096 };

struct shared_port {
  union ip vip;
  __be32 port;
};

MAP(afloat_pins, LRU_HASH, AFLOAT_OFFER_PINS, struct flow, struct pin);
MAP(afloat_pieces, LRU_HASH, AFLOAT_OFFER_FRAGMENTS, struct datagram, __u32);
// Accepted SYNs without a response. They tell this node's own responses from those that it only routes for another member.
// An entry without a client port has the time when that client last counted.
MAP(afloat_syns, LRU_HASH, unanswered_limit, struct flow, __u8);
// The listeners of VIPs with `serve: all`.
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __uint(max_entries, AFLOAT_SHARED_PORTS);
  __type(key, struct shared_port);
  __type(value, __u8);
} afloat_shared SEC(".maps");

enum { second = 1000000000 };

INLINE int has_socket(struct __sk_buff *frame, const struct packet *packet) {
  struct bpf_sock_tuple tuple;
  __builtin_memcpy(&tuple.ipv6, &packet->flow, sizeof tuple.ipv6);
  if (!packet->is_v6) {
    tuple.ipv4.saddr = packet->flow.client.word[3];
    tuple.ipv4.daddr = packet->flow.vip.word[3];
    tuple.ipv4.sport = packet->flow.client_port;
    tuple.ipv4.dport = packet->flow.port;
  }
  __u32 state = packet->is_v6 ? state_of(frame, &tuple, 1) : state_of(frame, &tuple, 0);
  // The remains of an earlier connection must not hide a newer one on another member.
  return state && state != BPF_TCP_LISTEN && (state != BPF_TCP_TIME_WAIT || packet->is_closing);
}

// A closed connection must not hide a newer one on another member. A half-closed one goes on while packets pass.
INLINE int is_translated(struct pin *pin, const struct packet *packet) {
  if (!pin || pin->seat != translated_here) return 0;
  if (!pin->until && !packet->is_closing) return 1;
  __u64 now = bpf_ktime_get_boot_ns();
  if (pin->until && now > pin->until) return 0;
  pin->until = now + 10ull * second;
  return 1;
}

INLINE int has_connection(struct __sk_buff *frame, const struct packet *packet) {
  return has_socket(frame, packet) || is_translated(bpf_map_lookup_elem(&afloat_pins, &packet->flow), packet);
}

INLINE void forget_pin(const struct flow *flow) {
  if (bpf_map_lookup_elem(&afloat_pins, flow)) bpf_map_delete_elem(&afloat_pins, flow);
}

// A client that the firewall has banned must not look like a faulty member. So until it gets a response, one SYN in 4 s counts.
static __noinline void note_syn(const struct packet *packet) {
  __u8 nothing = 0;
  forget_pin(&packet->flow);
  bpf_map_update_elem(&afloat_syns, &packet->flow, &nothing, BPF_ANY);
  struct flow client = packet->flow;
  client.client_port = 0;
  __u8 now = bpf_ktime_get_boot_ns() / second / 4, *counted = bpf_map_lookup_elem(&afloat_syns, &client);
  if (counted && *counted == now) return;
  bpf_map_update_elem(&afloat_syns, &client, &now, BPF_ANY);
  count(packet->slot, AFLOAT_GATE_ACCEPTED);
}

// Of this node's SYN or reset. A response to a SYN without a matching socket has been translated, unless it is a SYN cookie.
static __noinline void note_response(struct __sk_buff *frame, const struct packet *response) {
  const struct flow *back = &response->flow;
  struct packet request = {.flow = {back->vip, back->client, back->port, back->client_port, IPPROTO_TCP}, .is_v6 = response->is_v6};
  request.is_closing = response->is_closing;
  int is_awaited = !bpf_map_delete_elem(&afloat_syns, &request.flow);
  request.flow.client_port = 0;
  if (!request.is_closing) bpf_map_delete_elem(&afloat_syns, &request.flow);
  request.flow.client_port = back->port;
  if (has_connection(frame, &request) || !is_awaited || request.is_closing) return;
  struct pin pin = {.seat = translated_here};
  if (frame->ingress_ifindex || frame->sk) bpf_map_update_elem(&afloat_pins, &request.flow, &pin, BPF_ANY);
}

INLINE int is_segment(const struct packet *packet) { return packet->has_ports && packet->flow.protocol == IPPROTO_TCP; }

// One host often has a whole /64.
INLINE __u64 source_of(const struct packet *packet) {
  const __be32 *words = packet->flow.client.word;
  return mix(packet->is_v6 ? (__u64)words[0] << 32 | words[1] : words[3]);
}

// The seats that may get the packet if it opens a connection. Never empty.
static __noinline __u32 ready_seats(const struct packet *packet) {
  __u64 view = word(packet->slot, AFLOAT_GATE_VIEW), self = node_word(AFLOAT_NODE_SELF);
  __u32 reached = node_word(AFLOAT_NODE_REACHED) | self;
  struct shared_port port = {packet->flow.vip, bpf_htonl(bpf_ntohs(packet->flow.port))};
  if (view & reached && is_segment(packet) && bpf_map_lookup_elem(&afloat_shared, &port)) return view & reached;
  return view >> 32 & reached ?: self;
}

INLINE __u32 first_choice(const struct packet *packet) { return afloat_best_seat(ready_seats(packet), source_of(packet)); }

// The other members that may have a connection.
INLINE __u32 other_seats(void) {
  return node_word(AFLOAT_NODE_PRESENT) & ~node_word(AFLOAT_NODE_SELF);
}

// `tried` is empty for a segment from a client. This node has no socket for it.
INLINE int search(struct __sk_buff *frame, const struct packet *packet, __u32 tried) {
  __u32 others = other_seats(), left = others & ~tried;
  struct pin pin = {.seat = AFLOAT_SEATS}, *known = bpf_map_lookup_elem(&afloat_pins, &packet->flow);
  if (known) pin = *known;
  if (is_translated(known, packet)) return LOCAL;
  if (!others) return send_to_seat(frame, first_choice(packet), TAKE, 0);
  __u32 pinned = 1 << (pin.seat & 31);
  if (pin.until && pinned & ready_seats(packet) && bpf_ktime_get_boot_ns() < pin.until) {
    return send_to_seat(frame, pin.seat, TAKE, 0);
  }
  if (left & pinned) return send_to_seat(frame, pin.seat, OFFER, tried | pinned);
  __u32 ready = ready_seats(packet), next = afloat_best_seat(ready, source_of(packet));
  int is_first_choice = left >> (next & 31) & 1;
  if (left && !is_first_choice) next = afloat_best_seat(left & ready ?: left, source_of(packet));
  if (!packet->is_error && (known || !is_first_choice)) {
    pin = (struct pin){.seat = next, .until = left ? 0 : bpf_ktime_get_boot_ns() + second};
    bpf_map_update_elem(&afloat_pins, &packet->flow, &pin, BPF_ANY);
  }
  // The first choice checks an unclaimed segment for a SYN cookie, or resets it.
  if (!left) count(AFLOAT_NODE_UNCLAIMED, AFLOAT_GATE_NODE);
  return send_to_seat(frame, next, left ? OFFER : TAKE, tried | 1 << (next & 31));
}

// Later fragments name no connection, so they follow the first one to the member that most likely has it.
static __noinline int steer_fragment(struct __sk_buff *frame, const struct packet *packet) {
  struct datagram datagram = {packet->flow.client, packet->flow.vip, packet->fragment_id};
  if (packet->is_later_fragment) {
    __u32 *seat = bpf_map_lookup_elem(&afloat_pieces, &datagram);
    return seat ? send_to_seat(frame, *seat, TAKE, 0) : LOCAL;
  }
  struct pin *pin = bpf_map_lookup_elem(&afloat_pins, &packet->flow);
  __u32 pinned = pin ? 1 << (pin->seat & 31) : 0;
  __u32 owner = has_connection(frame, packet) ? node_word(AFLOAT_NODE_SELF) : pinned & other_seats();
  __u32 seat = owner && !packet->is_opening ? afloat_best_seat(owner, 0) : first_choice(packet);
  bpf_map_update_elem(&afloat_pieces, &datagram, &seat, BPF_ANY);
  return UNDECIDED;
}

// A packet from a client, for a VIP with offers.
INLINE int steer(struct __sk_buff *frame, const struct packet *packet) {
  int is_ongoing = is_segment(packet) && !packet->is_opening;
  if (!steers(packet->slot)) {
    // This kernel would reset another member's connection.
    return !is_ongoing || has_connection(frame, packet) ? UNDECIDED : DROP;
  }
  if (packet->flow.protocol == IPPROTO_TCP && (packet->is_first_fragment || packet->is_later_fragment)) {
    int verdict = steer_fragment(frame, packet);
    if (verdict != UNDECIDED) return verdict;
  }
  if (is_ongoing) return has_socket(frame, packet) ? LOCAL : search(frame, packet, 0);
  if (packet->is_opening) forget_pin(&packet->flow);
  return send_to_seat(frame, first_choice(packet), TAKE, 0);
}

INLINE int may_handle_refusal(void) {
  __u64 now = bpf_ktime_get_boot_ns() / second;
  __u64 *last = word_at(AFLOAT_NODE_SECOND, AFLOAT_GATE_NODE), *used = word_at(AFLOAT_NODE_REFUSALS_IN_SECOND, AFLOAT_GATE_NODE);
  if (!last || !used) return 0;
  if (*last != now) *last = now, *used = 0;
  increment(used);
  int may = *used <= AFLOAT_REFUSALS_PER_SECOND;
  count(may ? AFLOAT_NODE_REFUSALS : AFLOAT_NODE_THROTTLED, AFLOAT_GATE_NODE);
  return may;
}

INLINE __u8 flags_of(struct __sk_buff *frame, const struct packet *packet) {
  struct segment segment;
  if (packet->flow.protocol != IPPROTO_TCP || packet->is_later_fragment) return 0;
  return load(frame, packet->payload_at, &segment, sizeof segment) ? 0 : segment.flags;
}

// Lowers the maximum segment size in this node's SYN, so that the client's segments pass the tunnel unfragmented.
INLINE void limit_segment_size(struct __sk_buff *frame, const struct packet *packet) {
  enum { length_at = 12, checksum_at = 16, size_at = 22, option_size = 2, least_mtu = 576 };
  struct {
    __u8 length, flags;
    __be16 window, checksum, urgent;
    __u8 option, option_length;
    __be16 size;
  } head;
  __u32 at = packet->payload_at;
  if (bpf_skb_load_bytes(frame, at + length_at, &head, sizeof head)) return;
  // Linux puts this option first.
  if (head.length >> 4 < 6 || head.option != option_size) return;
  __u32 mtu = node_word(AFLOAT_NODE_MTU), limit = mtu - (packet->is_v6 ? 60 : 40);
  if (mtu < least_mtu || bpf_ntohs(head.size) <= limit) return;
  __be16 size = bpf_htons(limit);
  if (bpf_skb_store_bytes(frame, at + size_at, &size, sizeof size, 0)) return;
  bpf_l4_csum_replace(frame, at + checksum_at, head.size, size, sizeof size);
}
