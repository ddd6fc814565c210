// The programs that every member loads: the gate of VIPs, and the gate of services' ports.
#include "further.bpf.h"
#include "gate.bpf.h"
#include "ports.bpf.h"

SEC("tc") int AFLOAT_GATE_CLOCK(struct __sk_buff *packet) {
  __u64 now = bpf_ktime_get_boot_ns();
  return bpf_skb_store_bytes(packet, ETH_HLEN, &now, sizeof now, 0) ? TC_ACT_SHOT : pass();
}

SEC("tc") int AFLOAT_GATE_INPUT(struct __sk_buff *packet) { return judge(packet, ETH_HLEN, INPUT); }
SEC("tc") int AFLOAT_GATE_OUTPUT(struct __sk_buff *packet) { return judge(packet, ETH_HLEN, OUTPUT); }
SEC("tc") int AFLOAT_GATE_BARE_INPUT(struct __sk_buff *packet) { return judge(packet, 0, INPUT); }
SEC("tc") int AFLOAT_GATE_BARE_OUTPUT(struct __sk_buff *packet) { return judge(packet, 0, OUTPUT); }
SEC("tc") int AFLOAT_GATE_FURTHER_INPUT(struct __sk_buff *packet) { return judge_further_input(packet); }
SEC("tc") int AFLOAT_GATE_FURTHER_OUTPUT(struct __sk_buff *packet) { return judge_further_output(packet); }

// Uses no helper that asks for the GPL.
char license_of_gate[] SEC("license") = "Apache-2.0";
