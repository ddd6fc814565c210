// Fragments a UDP datagram on its way out of `lo`. The kernel has sized it for that interface, and a redirect never fragments.
#pragma once
#include "packet.bpf.h"

// A piece fits IPv6's smallest MTU. A datagram of more pieces is dropped, because the helpers resize only packets below 16 KB.
enum { piece_bytes = 1232, piece_limit = 12, chunk_bytes = 128 };
enum { udp_checksum_at = 6, tcp_checksum_at = 16, ip_checksum_at = ETH_HLEN + 10, fragment_header_bytes = 8 };

INLINE __u32 ip_end(int is_v6) { return ETH_HLEN + (is_v6 ? 40 : 20); }

INLINE __u16 folded(__u32 sum) {
  sum = (sum & 0xffff) + (sum >> 16);
  return ~(sum + (sum >> 16));
}

// Adds up to one chunk to a checksum. The bodies of both loops are global, so the verifier walks them only once.
__noinline __u32 afloat_add_chunk(struct __sk_buff *frame, __u32 at, int count, __u32 sum) {
  if (count <= 0) return sum;
  __be32 chunk[chunk_bytes / 4] = {};
  __u64 last = (count < chunk_bytes ? count : chunk_bytes) - 1;
  // The verifier must see the mask.
  asm volatile("" : "+r"(last));
  bpf_skb_load_bytes(frame, at, chunk, (last & (chunk_bytes - 1)) + 1);
  return bpf_csum_diff(0, 0, chunk, sizeof chunk, sum);
}

// No card can sum a datagram in pieces. The kernel cancels the offload when more bytes are cut out than precede the UDP header.
// They come back without a checksum, behind `room` new bytes.
static __noinline int cancel_offload(struct __sk_buff *frame, __u32 at, __u32 room) {
  __u16 start[32];
  if (bpf_skb_load_bytes(frame, at, start, sizeof start)) return -1;
  start[udp_checksum_at / 2] = 0;
  return bpf_skb_adjust_room(frame, -(int)sizeof start, BPF_ADJ_ROOM_NET, 0) ||
         bpf_skb_adjust_room(frame, sizeof start + room, BPF_ADJ_ROOM_NET, 0) ||
         bpf_skb_store_bytes(frame, at + room, start, sizeof start, 0);
}

// Makes the header describe only one piece. It returns 1 if more is left, 0 for the last piece, and -1 for an error.
__noinline int afloat_describe_piece(struct __sk_buff *frame, int is_v6, __u32 offset, __u32 id) {
  __u32 left = frame->len - ip_end(is_v6) - (is_v6 ? fragment_header_bytes : 0) - offset;
  __u32 has_more = left > piece_bytes, count = has_more ? piece_bytes : left;
  if (is_v6) {
    __be16 head[2] = {bpf_htons(count + fragment_header_bytes), bpf_htons(IPPROTO_FRAGMENT << 8)};
    __be32 fragment[2] = {bpf_htonl(IPPROTO_UDP << 24 | offset | has_more), id};
    if (bpf_skb_store_bytes(frame, ETH_HLEN + 4, head, 3, 0) || bpf_skb_store_bytes(frame, ip_end(1), fragment, 8, 0)) return -1;
  } else {
    __be16 head[4] = {bpf_htons(count + 20), id, bpf_htons(has_more << 13 | offset / 8)}, before[4] = {};
    if (bpf_skb_load_bytes(frame, ETH_HLEN + 2, before, 6) || bpf_skb_store_bytes(frame, ETH_HLEN + 2, head, 6, 0)) return -1;
    if (bpf_l3_csum_replace(frame, ip_checksum_at, 0, bpf_csum_diff((void *)before, 8, (void *)head, 8, 0), 0)) return -1;
  }
  return has_more;
}

// The pieces pass the interface's filters in the datagram's place, and each needs `afloat_trim_piece`. It must have no IP options.
__noinline int afloat_fragment(struct __sk_buff *frame) {
  int is_v6 = frame->protocol == bpf_htons(ETH_P_IPV6);
  __u32 room = is_v6 ? fragment_header_bytes : 0, address_bytes = is_v6 ? 32 : 8;
  __u32 at = ip_end(is_v6) + room, length = frame->len - ip_end(is_v6);
  if (length > piece_limit * piece_bytes || cancel_offload(frame, ip_end(is_v6), room)) return DROP;
  __u32 sum = afloat_add_chunk(frame, ip_end(is_v6) - address_bytes, address_bytes, bpf_htonl(length + IPPROTO_UDP));
  // Linux 5.10 forgets the range of a 32-bit value on the stack, so the counters have 64 bits and constant bounds.
#pragma clang loop unroll(disable)
  for (__u64 done = 0; done < piece_limit * piece_bytes; done += chunk_bytes) {
    sum = afloat_add_chunk(frame, at + done, length - done, sum);
  }
  __u16 checksum = folded(sum) ?: 0xffff;
  if (bpf_skb_store_bytes(frame, at + udp_checksum_at, &checksum, sizeof checksum, 0)) return DROP;
  __u32 id = bpf_get_prandom_u32();
#pragma clang loop unroll(disable)
  for (__u64 piece = 0; piece < piece_limit; piece++) {
    int has_more = afloat_describe_piece(frame, is_v6, piece * piece_bytes, id);
    if (has_more < 0) break;
    // The datagram itself becomes the last piece. tcx has no verdict that consumes it, and a drop would be an error for its sender.
    if (!has_more) return bpf_redirect(frame->ifindex, 0);
    bpf_clone_redirect(frame, frame->ifindex, 0);
  }
  return DROP;
}

// Cuts a clone down to its piece. The tail goes first, because older kernels refuse that once the UDP header is gone.
__noinline int afloat_trim_piece(struct __sk_buff *frame, int is_v6) {
  __be16 stated, fragment[4];
  if (bpf_skb_load_bytes(frame, ETH_HLEN + (is_v6 ? 4 : 2), &stated, sizeof stated)) return -1;
  __u32 length = bpf_ntohs(stated) + (is_v6 ? ip_end(1) : ETH_HLEN);
  if (length >= frame->len) return 0;
  if (bpf_skb_load_bytes(frame, is_v6 ? ip_end(1) : ETH_HLEN + 4, fragment, sizeof fragment)) return -1;
  __u32 offset = bpf_ntohs(fragment[1]) << (is_v6 ? 0 : 3) & 0xfff8;
  if (bpf_skb_change_tail(frame, length + offset, 0)) return -1;
  for (__u64 piece = 0; piece < piece_limit && frame->len > length; piece++) {
    if (bpf_skb_adjust_room(frame, -piece_bytes, BPF_ADJ_ROOM_NET, 0)) return -1;
  }
  return is_v6 && bpf_skb_store_bytes(frame, ip_end(1), fragment, sizeof fragment, 0);
}
