// What the program in the kernel and its loader agree on.
#pragma once

// VIPs with deadlines of their own.
#define AFLOAT_GATE_SLOTS 256
// Each has these words of 8 bytes, AFLOAT_GATE_SLOTS words apart, in an array that can be mapped.
// Until when this node answers for it.
#define AFLOAT_GATE_OPEN 0
// Until when connections go on that were there before another node took it over.
#define AFLOAT_GATE_KEEP 1
// While it is open: until when segments of connections that nobody here knows are passed on to its previous holder. While
// connections are kept: until when such segments are dropped rather than reset and openings taken, since clients' neighbour caches
// may be behind.
#define AFLOAT_GATE_PASS 2
// An IPv4 address, in network order: of the previous holder while it is open, of this node while it keeps connections. 0 where
// there is none.
#define AFLOAT_GATE_ADDRESS 3
// The next two words have the same by IPv6.
// Until when this node serves the packets that reach it, also as a standby. Only the holder responds to neighbours.
#define AFLOAT_GATE_SERVE 6
// Until when this node steers the VIP's packets and accepts new connections, also as a standby.
#define AFLOAT_GATE_STEER 7
// 0 for a VIP without offers. Otherwise bit 48, a mask of the ready seats from bit 0, and one of the holder's from bit 32.
#define AFLOAT_GATE_VIEW 8
// The interface by which packets from the tunnel enter again.
#define AFLOAT_GATE_LINK 9
// The SYNs that this node has accepted for a VIP with offers.
#define AFLOAT_GATE_ACCEPTED 10
// These words belong to no slot. SteeringLayout.h lists them.
#define AFLOAT_GATE_NODE 11
// Not 0 for a VIP with a quorum, which is fenced on further interfaces too.
#define AFLOAT_GATE_QUORUM 12
// Not 0 while this host is known to have none of that VIP's addresses.
#define AFLOAT_GATE_ABSENT 13
// Until when the agent may have put that VIP's addresses on `lo`, to reset connections. It overrules the word above.
#define AFLOAT_GATE_BORROWED 14
// Not 0 while NAT may still translate that VIP's flows on this host. It overrules AFLOAT_GATE_ABSENT too.
#define AFLOAT_GATE_TRANSLATED 15
// While connections are kept: until when unknown segments go on to an earlier holder. It is the last AFLOAT_GATE_PASS of the open slot.
#define AFLOAT_GATE_RELAY 16
// That holder's addresses, in three words like those from AFLOAT_GATE_ADDRESS.
#define AFLOAT_GATE_RELAY_ADDRESS 17
// Of a service: until when this node has its lease, also before clients may come.
#define AFLOAT_GATE_LEASE 20
// Of a service: not 0 while it may be a primary here. Members then reach its ports only under the lease.
#define AFLOAT_GATE_PRIMARY 21
#define AFLOAT_GATE_WORDS (22 * AFLOAT_GATE_SLOTS)
// Any more are reported as not fenced.
#define AFLOAT_GATE_FURTHER_INTERFACES 4096
// Addresses that are guarded, over all slots.
#define AFLOAT_GATE_ADDRESSES 4096
// Connections without a socket that a successor remembers as its own while it passes unknown ones on.
#define AFLOAT_GATE_OPENED 16384
// Ports of services, each of which can be guarded, and addresses of members, which replicate.
#define AFLOAT_GATE_PORTS 65536
#define AFLOAT_GATE_MEMBERS 1024
// An IPv4 address is guarded in its mapped form, ::ffff:a.b.c.d.
#define AFLOAT_GATE_ADDRESS_BYTES 16

// The program that tells the kernel's time: 8 bytes behind the Ethernet header of the frame that it is run on.
#define AFLOAT_GATE_CLOCK afloat_gate_clk

// Programs: by direction, and by whether the interface's frames have an Ethernet header. Names of at most 15 bytes, which
// is what the kernel keeps; all begin alike, and by that beginning an earlier agent's programs are known again.
#define AFLOAT_GATE_NAME "afloat_gate"
#define AFLOAT_GATE_INPUT afloat_gate_in
#define AFLOAT_GATE_OUTPUT afloat_gate_out
#define AFLOAT_GATE_BARE_INPUT afloat_gate_bin
#define AFLOAT_GATE_BARE_OUTPUT afloat_gate_bou
#define AFLOAT_GATE_FURTHER_INPUT afloat_gate_fin
#define AFLOAT_GATE_FURTHER_OUTPUT afloat_gate_fou

// The programs that guard services' ports; named by the same rules.
#define AFLOAT_GATE_PORTS_NAME "afloat_ports"
#define AFLOAT_GATE_PORTS_INPUT afloat_ports_in
#define AFLOAT_GATE_PORTS_OUTPUT afloat_ports_ou
#define AFLOAT_GATE_PORTS_REFUSAL afloat_refusal
// The map that says for which network namespace an agent guards them.
#define AFLOAT_GATE_PORTS_HOME afloat_home
