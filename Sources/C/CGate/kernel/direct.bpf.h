// Direct mode: passes a listener's packets unchanged to its servers, which respond to the clients themselves.
// The module Direct writes these maps as little-endian words of 8 bytes. docs/reference/direct.md has the rules.
#pragma once
#include "offers.bpf.h"

enum { direct_page_rows = 256, direct_table_pages = 64 };
// Twice the configuration's limits, because a reload adds entries before it removes any. A pool has a table for each family.
enum { direct_bind_limit = 2 * 2 * 256, direct_table_limit = 2 * 2 * 32, direct_server_limit = direct_table_limit * 256 };
// Beyond these limits the idlest entry is forgotten. A flow without a pin follows the table.
enum { direct_tcp_limit = 262144, direct_udp_limit = 65536, direct_piece_limit = 4096, direct_sent_limit = 16384 };

// An entry with port 0 says that the address has direct listeners of this protocol.
struct direct_port {
  union ip vip;
  __be16 zero, port;
  __u32 protocol;
};

struct direct_bind {
  // `session` is in nanoseconds. With 0, UDP has no pins, and `direct_sent` counts its datagrams under `id`.
  __u64 table, session, is_by_source, id;
};

// `item` is a page's number or a server's id.
struct direct_key {
  __u64 table, item;
};

struct direct_page {
  __u64 servers[direct_page_rows];
};

struct direct_server {
  union ip address;
  // The hash of a member's name, or 0 for a neighbour on `link`.
  __u64 member;
  __u32 link, is_down;
};

// One segment proves no connection: it may be a stray, or part of a flood.
enum direct_phase { TENTATIVE, ESTABLISHED, CLOSED };

struct direct_pin {
  __u64 server, seen_at;
  __u32 row;
  __u16 phase, is_copy;
};

struct direct_piece {
  // All zero if the datagram is for another port.
  struct direct_key server;
  __u64 seen_at;
};

enum direct_counter { DIRECT_FLOWS, DIRECT_NO_SERVER, DIRECT_UNREACHABLE, DIRECT_EARLY_FRAGMENTS, DIRECT_COUNTERS };

#define SPARSE_MAP(name, entries, Key, Value) \
  struct {                                    \
    __uint(type, BPF_MAP_TYPE_HASH);          \
    __uint(map_flags, BPF_F_NO_PREALLOC);     \
    __uint(max_entries, entries);             \
    __type(key, Key);                         \
    __type(value, Value);                     \
  } name SEC(".maps")

SPARSE_MAP(direct_binds, direct_bind_limit, struct direct_port, struct direct_bind);
SPARSE_MAP(direct_pages, direct_table_limit * direct_table_pages, struct direct_key, struct direct_page);
SPARSE_MAP(direct_servers, direct_server_limit, struct direct_key, struct direct_server);
MAP(direct_tcp, LRU_HASH, direct_tcp_limit, struct flow, struct direct_pin);
MAP(direct_udp, LRU_HASH, direct_udp_limit, struct flow, struct direct_pin);
MAP(direct_pieces, LRU_HASH, direct_piece_limit, struct datagram, struct direct_piece);
// By a bind's id and a server's id.
MAP(direct_sent, LRU_HASH, direct_sent_limit, struct direct_key, __u64);
MAP(direct_counts, ARRAY, DIRECT_COUNTERS, __u32, __u64);

INLINE void direct_count(__u32 index) {
  __u64 *counter = bpf_map_lookup_elem(&direct_counts, &index);
  if (counter) increment(counter);
}

INLINE void direct_count_sent(const struct direct_key *key) {
  __u64 *counter = bpf_map_lookup_elem(&direct_sent, key), first = 1;
  if (counter) {
    increment(counter);
  } else {
    bpf_map_update_elem(&direct_sent, key, &first, BPF_NOEXIST);
  }
}

// Signed, because another core may have stored a later time.
INLINE int is_recent(__u64 time, __s64 span, __u64 now) { return (__s64)(now - time) < span; }

// After a planned move the slot is shut, and its PASS word ends within a second. Neighbours may still send here until then.
INLINE int directs(__u32 slot, __u64 now) {
  return steers_at(slot, now) || (!word(slot, AFLOAT_GATE_OPEN) && word(slot, AFLOAT_GATE_PASS) - now <= second);
}

// A seat beyond the last if the member does not respond in the tunnel. Global, so the verifier walks the loop only once.
__noinline __u32 afloat_seat_of(__u64 name) {
  __u32 mask = node_word(AFLOAT_NODE_REACHED) | node_word(AFLOAT_NODE_SELF);
  for (__u32 seat = 0; seat < AFLOAT_SEATS; seat++) {
    if (node_word(AFLOAT_SEAT_NAME + seat) == name && mask >> seat & 1) return seat;
  }
  return AFLOAT_SEATS;
}

INLINE int is_absent(__u64 member) {
  __u32 seat = afloat_seat_of(member);
  return seat >= AFLOAT_SEATS || node_word(AFLOAT_NODE_STOPPED) >> seat & 1;
}

// Members of all versions must compute the same row. The cluster's seed is in the table.
INLINE __u32 direct_row(const struct flow *flow, int is_by_source) {
  const __be32 *words = flow->client.word;
  __u64 hash = mix(mix((__u64)words[1] << 32 | words[0]) ^ ((__u64)words[3] << 32 | words[2]));
  return mix(hash ^ (is_by_source ? 0 : flow->client_port));
}

// The id of the packet's server, or 0.
INLINE __u64 direct_server_of(const struct packet *packet, const struct direct_bind *bind, __u64 now, const int counts) {
  int is_tcp = packet->flow.protocol == IPPROTO_TCP, has_pins = is_tcp || bind->session;
  void *pins = is_tcp ? (void *)&direct_tcp : (void *)&direct_udp;
  struct direct_key key = {.table = bind->table};
  struct direct_pin *pin = has_pins && !packet->is_opening ? bpf_map_lookup_elem(pins, &packet->flow) : 0;
  // Nobody repeats a datagram, so it follows the table while its member is absent. The pin waits for the member's return.
  int keeps_pin = 0;
  if (pin) {
    key.item = pin->server;
    struct direct_server *server = bpf_map_lookup_elem(&direct_servers, &key);
    if (server && (is_tcp || (!server->is_down && is_recent(pin->seen_at, bind->session, now)))) {
      if (packet->is_error) return key.item;
      pin->seen_at = now;
      pin->is_copy = 0;
      if (packet->is_closing) pin->phase = CLOSED;
      if (pin->phase == TENTATIVE) pin->phase = ESTABLISHED;
      if (is_tcp || !server->member || !is_absent(server->member)) return key.item;
      keeps_pin = 1;
    }
  }
  __u32 row = has_pins || bind->is_by_source ? direct_row(&packet->flow, bind->is_by_source) : bpf_get_prandom_u32();
  row %= direct_table_pages * direct_page_rows;
  key.item = row / direct_page_rows;
  struct direct_page *page = bpf_map_lookup_elem(&direct_pages, &key);
  if (!page) return 0;
  struct direct_pin next = {.server = page->servers[row % direct_page_rows], .seen_at = now, .row = row};
  // A standby's kernel resets the responses to its probes, and those are no flows.
  if (keeps_pin || packet->is_error || packet->is_closing & flag_reset) return next.server;
  next.phase = !is_tcp ? ESTABLISHED : packet->is_closing ? CLOSED : TENTATIVE;
  if (counts) direct_count(DIRECT_FLOWS);
  if (has_pins) {
    bpf_map_update_elem(pins, &packet->flow, &next, BPF_ANY);
  } else {
    key = (struct direct_key){bind->id, next.server};
    direct_count_sent(&key);
  }
  return next.server;
}

static __noinline __u64 direct_choose(const struct packet *packet, const struct direct_bind *bind, __u64 now) {
  return direct_server_of(packet, bind, now, 1);
}

INLINE int direct_send(struct __sk_buff *frame, const struct direct_key *key) {
  enum { family_v4 = 2, family_v6 = 10 };
  struct direct_server *server = bpf_map_lookup_elem(&direct_servers, key);
  if (!server) {
    direct_count(DIRECT_NO_SERVER);
    return DROP;
  }
  if (server->member) {
    int verdict = send_to_seat(frame, afloat_seat_of(server->member), TAKE, 0);
    if (verdict == DROP) direct_count(DIRECT_UNREACHABLE);
    return verdict;
  }
  struct bpf_redir_neigh next = {.nh_family = family_v6};
  __builtin_memcpy(next.ipv6_nh, &server->address, sizeof next.ipv6_nh);
  if (is_v4(&server->address)) next.nh_family = family_v4, next.ipv4_nh = server->address.word[3];
  return bpf_redirect_neigh(server->link, &next, sizeof next, 0) == TC_ACT_REDIRECT ? TC_ACT_REDIRECT : DROP;
}

INLINE struct direct_bind *direct_bind_at(const struct packet *packet, __be16 port) {
  struct direct_port key = {.vip = packet->flow.vip, .port = port, .protocol = packet->flow.protocol};
  return bpf_map_lookup_elem(&direct_binds, &key);
}

// Stores the server of a first fragment, and loads it for a later one. Clients reuse ids, so an entry lasts one second.
static __noinline void direct_fragment(const struct packet *packet, struct direct_key *server, __u64 now) {
  struct datagram datagram = {packet->flow.client, packet->flow.vip, packet->fragment_id};
  if (packet->is_first_fragment) {
    struct direct_piece piece = {*server, now};
    bpf_map_update_elem(&direct_pieces, &datagram, &piece, BPF_ANY);
    return;
  }
  struct direct_piece *first = bpf_map_lookup_elem(&direct_pieces, &datagram);
  if (first && is_recent(first->seen_at, second, now)) {
    *server = first->server;
  } else {
    direct_count(DIRECT_EARLY_FRAGMENTS);
  }
}

// A packet from a client. UNDECIDED unless it is for a direct listener.
static __noinline int direct(struct __sk_buff *frame, const struct packet *packet) {
  struct direct_bind *bind = packet->flow.port ? direct_bind_at(packet, packet->flow.port) : 0;
  int is_fragment = packet->is_first_fragment || packet->is_later_fragment;
  if (!bind && !(is_fragment && direct_bind_at(packet, 0))) return UNDECIDED;
  __u64 now = agent_time();
  // The gate may let segments in for kept connections, and this kernel would reset them.
  if (!directs(packet->slot, now)) return bind ? DROP : UNDECIDED;
  struct direct_key server = {};
  if (bind) server = (struct direct_key){bind->table, direct_choose(packet, bind, now)};
  if (is_fragment) direct_fragment(packet, &server, now);
  return server.table ? direct_send(frame, &server) : UNDECIDED;
}
