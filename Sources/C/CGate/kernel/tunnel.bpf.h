// Frames between members, through one VXLAN device. The inner Ethernet header carries the search, so the IP packet stays as it is.
#pragma once
#include "SteeringLayout.h"
#include "packet.bpf.h"

enum kind { TAKE, OFFER, REFUSAL };
enum { locally_administered = 2, tunnel_version = 1 };

// It replaces both hardware addresses.
struct header {
  __u8 mark, version, kind, zero;
  // The sender's seats that have been asked, in its own byte order.
  __u16 tried;
  __u8 token[6];
};

// Every heartbeat address of every member.
MAP(afloat_peers, HASH, AFLOAT_GATE_MEMBERS, union ip, __u8);

INLINE __u64 *word_at(__u32 slot, __u32 kind) {
  __u32 index = slot + kind * AFLOAT_GATE_SLOTS;
  return bpf_map_lookup_elem(&afloat_words, &index);
}

INLINE __u64 node_word(__u32 index) { return word(index, AFLOAT_GATE_NODE); }

// Any stricter order compiles to an instruction that Linux 5.10 lacks.
INLINE void increment(__u64 *counter) { __atomic_fetch_add(counter, 1, __ATOMIC_RELAXED); }

INLINE void count(__u32 slot, __u32 kind) {
  __u64 *counter = word_at(slot, kind);
  if (counter) increment(counter);
}

// On the agent's boot clock.
INLINE __u64 agent_time(void) {
  __u32 only = 0;
  __u64 *ahead = bpf_map_lookup_elem(&afloat_ahead, &only);
  return bpf_ktime_get_boot_ns() + (ahead ? *ahead : 0);
}

// This node holds the VIP, or serves it as a standby.
INLINE int steers_at(__u32 slot, __u64 now) { return now < word(slot, AFLOAT_GATE_OPEN) || now < word(slot, AFLOAT_GATE_STEER); }
INLINE int steers(__u32 slot) { return steers_at(slot, agent_time()); }

// True if the frame has a header with the cluster's token.
INLINE int read_header(struct __sk_buff *frame, struct header *header) {
  if (load(frame, 0, header, sizeof *header)) return 0;
  if (header->mark != locally_administered || header->version != tunnel_version) return 0;
  __u64 token = 0;
  __builtin_memcpy(&token, header->token, sizeof header->token);
  return token && (token == node_word(AFLOAT_NODE_TOKEN) || token == node_word(AFLOAT_NODE_OTHER_TOKEN));
}

// The size of the key in Linux 5.10.
enum { tunnel_key_bytes = __builtin_offsetof(struct bpf_tunnel_key, tunnel_label) + 4 };

// True if a member has sent the frame.
INLINE int read_sender(struct __sk_buff *frame, union ip *sender) {
  struct bpf_tunnel_key key = {};
  if (!bpf_skb_get_tunnel_key(frame, &key, tunnel_key_bytes, 0)) {
    *sender = ip_v4(bpf_htonl(key.remote_ipv4));
  } else if (!bpf_skb_get_tunnel_key(frame, &key, tunnel_key_bytes, BPF_F_TUNINFO_IPV6)) {
    __builtin_memcpy(sender, key.remote_ipv6, sizeof *sender);
  } else {
    return 0;
  }
  return key.tunnel_id == AFLOAT_TUNNEL_ID && bpf_map_lookup_elem(&afloat_peers, sender);
}

INLINE int send_to(struct __sk_buff *frame, const struct header *header, const union ip *member) {
  struct bpf_tunnel_key key = {.tunnel_id = AFLOAT_TUNNEL_ID, .tunnel_ttl = 64};
  __builtin_memcpy(key.remote_ipv6, member, sizeof *member);
  if (is_v4(member)) key.remote_ipv4 = bpf_ntohl(member->word[3]);
  if (bpf_skb_store_bytes(frame, 0, header, sizeof *header, 0)) return DROP;
  if (bpf_skb_set_tunnel_key(frame, &key, tunnel_key_bytes, is_v4(member) ? 0 : BPF_F_TUNINFO_IPV6)) return DROP;
  return bpf_redirect(node_word(AFLOAT_NODE_TUNNEL), 0) == TC_ACT_REDIRECT ? TC_ACT_REDIRECT : DROP;
}

// LOCAL for this node's own seat.
static __noinline int send_to_seat(struct __sk_buff *frame, __u32 seat, enum kind kind, __u32 tried) {
  if (seat >= AFLOAT_SEATS) return DROP;
  if (node_word(AFLOAT_NODE_SELF) >> seat & 1) return LOCAL;
  struct header header = {.mark = locally_administered, .version = tunnel_version, .kind = kind, .tried = tried};
  __u64 token = node_word(AFLOAT_SEAT_TOKEN + seat);
  __u64 halves[2] = {node_word(AFLOAT_SEAT_ADDRESS_FIRST + seat), node_word(AFLOAT_SEAT_ADDRESS_LAST + seat)};
  union ip member;
  __builtin_memcpy(header.token, &token, sizeof header.token);
  __builtin_memcpy(&member, halves, sizeof member);
  return token ? send_to(frame, &header, &member) : DROP;
}

// Rendezvous hashing over the members' names, so all nodes agree. An empty mask gives a seat beyond the last.
// The function is global, so the verifier walks its loop only once.
__noinline __u32 afloat_best_seat(__u32 mask, __u64 source) {
  __u64 top = 0;
  for (__u32 seat = 0; seat < AFLOAT_SEATS && mask >> seat; seat++) {
    __u64 draw = (mix(source ^ node_word(AFLOAT_SEAT_NAME + seat)) << 8 | (seat + 1)) * (mask >> seat & 1);
    if (draw > top) top = draw;
  }
  return (top & 0xff) - 1;
}
