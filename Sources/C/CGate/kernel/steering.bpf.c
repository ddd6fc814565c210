// The gate with steering in front of it. A member loads these programs only if a VIP needs them.
#include "connect.bpf.h"
#include "direct.bpf.h"
#include "offers.bpf.h"
#include "own.bpf.h"

static __noinline int judge_input(struct __sk_buff *frame) { return judge(frame, ETH_HLEN, INPUT); }

INLINE int keeps_at(__u32 slot, __u64 now) { return now < word(slot, AFLOAT_GATE_KEEP) || steers_at(slot, now); }
INLINE int keeps(__u32 slot) { return keeps_at(slot, agent_time()); }

// Of a packet without a guarded address. The gate would only read it again, unless it may be neighbour discovery.
INLINE int is_unrelated(const struct packet *packet) { return packet->payload_at && packet->flow.protocol != IPPROTO_ICMPV6; }

static __noinline int steer_input(struct __sk_buff *frame) {
  struct packet packet = {};
  struct header header;
  if (!read_packet(frame, INPUT, &packet)) {
    if (bpf_map_lookup_elem(&direct_sources, &packet.flow.client)) return FROM_DIRECT_VIP;
    return is_unrelated(&packet) ? pass() : UNDECIDED;
  }
  read_ports(frame, &packet);
  if (packet.is_neighbour_discovery) return UNDECIDED;
  int has_offers = word(packet.slot, AFLOAT_GATE_VIEW) != 0, verdict = UNDECIDED;
  // A packet that has passed `lo` is for this host. A tagged frame comes again on its VLAN's interface.
  if (frame->ifindex == loopback || (frame->vlan_present && frame->vlan_tci & 0xfff)) {
    if (frame->ifindex == loopback && is_own_response(frame)) return pass();
    return has_offers && keeps(packet.slot) ? pass() : UNDECIDED;
  }
  if (has_offers && read_header(frame, &header)) {
    // The tunnel's program has accepted it.
    verdict = keeps(packet.slot) && !bpf_skb_change_type(frame, packet_host) ? LOCAL : DROP;
  } else if (frame->pkt_type == packet_host) {
    verdict = direct(frame, &packet);
    if (verdict == UNDECIDED && has_offers) verdict = steer(frame, &packet);
  }
  if (verdict == LOCAL && packet.is_opening) note_syn(&packet);
  return verdict == LOCAL ? pass() : verdict;
}

SEC("tc") int AFLOAT_STEERING_INPUT(struct __sk_buff *frame) {
  int verdict = steer_input(frame);
  if (verdict == FROM_DIRECT_VIP) verdict = afloat_own_response(frame);
  return verdict == UNDECIDED ? judge_input(frame) : verdict;
}

static __noinline int steer_output(struct __sk_buff *frame) {
  struct packet packet = {};
  int is_guarded = read_packet(frame, OUTPUT, &packet);
  if (!is_guarded && is_unrelated(&packet)) return pass();
  if (is_guarded && is_same(&packet.flow.client, &packet.flow.vip) && afloat_own_leftover(frame)) return pass();
  if (!is_guarded || !word(packet.slot, AFLOAT_GATE_VIEW)) return judge(frame, ETH_HLEN, OUTPUT);
  __u8 flags = frame->ifindex == loopback ? 0 : flags_of(frame, &packet);
  if (flags & flag_syn) limit_segment_size(frame, &packet);
  if (flags & (flag_syn | flag_reset)) {
    read_ports(frame, &packet);
    note_response(frame, &packet);
  }
  if (packet.flow.protocol == IPPROTO_ICMPV6) read_ports(frame, &packet);
  // The gate lets a standby look for its neighbours only in its own name.
  return !packet.is_neighbour_discovery && steers(packet.slot) ? pass() : judge(frame, ETH_HLEN, OUTPUT);
}

SEC("tc") int AFLOAT_STEERING_OUTPUT(struct __sk_buff *frame) {
  int verdict = frame->ifindex == loopback ? own_output(frame) : UNDECIDED;
  return verdict == UNDECIDED ? steer_output(frame) : verdict;
}

// An accepted packet enters again by the VIP's interface, so the firewall and rp_filter see it like any client's packet.
INLINE int receive(struct __sk_buff *frame) {
  struct packet packet = {};
  struct header header;
  union ip sender;
  __u64 now = agent_time();
  if (now >= node_word(AFLOAT_NODE_ALIVE)) return DROP;
  if (!read_header(frame, &header) || header.kind > REFUSAL || !read_sender(frame, &sender)) {
    count(AFLOAT_NODE_REJECTED, AFLOAT_GATE_NODE);
    return DROP;
  }
  // A probe has its target's seat in place of the mask.
  if (header.kind == REFUSAL && frame->protocol == bpf_htons(ETH_P_802_EX1)) {
    count(AFLOAT_SEAT_RESPONSES + bpf_ntohs(header.tried) % AFLOAT_SEATS, AFLOAT_GATE_NODE);
    return DROP;
  }
  int has_offers = read_packet(frame, INPUT, &packet) && word(packet.slot, AFLOAT_GATE_VIEW), verdict = LOCAL;
  if (has_offers) read_ports(frame, &packet);
  if (header.kind == OFFER) {
    header.kind = REFUSAL;
    int is_here = is_segment(&packet) && keeps_at(packet.slot, now) && has_connection(frame, &packet);
    if (!is_here) return send_to(frame, &header, &sender);
  } else if (!has_offers || packet.is_neighbour_discovery || !steers_at(packet.slot, now)) {
    return DROP;
  } else if (header.kind == REFUSAL) {
    verdict = is_segment(&packet) && may_handle_refusal() ? search(frame, &packet, header.tried) : DROP;
  }
  return verdict == LOCAL ? bpf_redirect(word(packet.slot, AFLOAT_GATE_LINK), BPF_F_INGRESS) : verdict;
}

SEC("tc") int AFLOAT_STEERING_TUNNEL(struct __sk_buff *frame) { return receive(frame); }

// Uses no helper that asks for the GPL.
char license_of_steering[] SEC("license") = "Apache-2.0";
