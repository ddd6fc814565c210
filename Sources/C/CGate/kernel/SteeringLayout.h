// The names and layouts that the steering programs share with the agent and the elector.
#pragma once

// A seat is a member's number on this node. Other nodes only echo it, so the numbers need not agree.
#define AFLOAT_SEATS 16
#define AFLOAT_TUNNEL_ID 76
// Beyond these limits the idlest entry is forgotten. A lost pin costs one search, and a lost fragment one retransmission.
#define AFLOAT_OFFER_PINS 65536
#define AFLOAT_OFFER_FRAGMENTS 1024
// Further refusals in the same second are dropped, and the client's retransmission goes on with the search.
#define AFLOAT_REFUSALS_PER_SECOND 50000
// The agent refuses more pairs of a VIP's address and a listener's port.
#define AFLOAT_SHARED_PORTS 65536

// The words of AFLOAT_GATE_NODE.
enum afloat_node_word {
  AFLOAT_NODE_ALIVE,    // the deadline after which the tunnel is silent
  AFLOAT_NODE_SELF,     // a mask with this node's seat
  AFLOAT_NODE_TUNNEL,   // the index of the tunnel's device
  AFLOAT_NODE_REACHED,  // the seats that respond to probes
  AFLOAT_NODE_PRESENT,  // those, and the seats that may still respond
  AFLOAT_NODE_MTU,      // the largest IP packet that passes the tunnel unfragmented
  AFLOAT_NODE_TOKEN,
  AFLOAT_NODE_OTHER_TOKEN,
  AFLOAT_NODE_SECOND,
  AFLOAT_NODE_REFUSALS_IN_SECOND,
  AFLOAT_NODE_REFUSALS,
  AFLOAT_NODE_UNCLAIMED,
  AFLOAT_NODE_REJECTED,
  AFLOAT_NODE_THROTTLED,
  AFLOAT_NODE_STOPPED,  // the seats whose heartbeats have ended as announced; their kernels may still respond to probes
  // One word for each seat.
  AFLOAT_SEAT_NAME = AFLOAT_SEATS,  // the hash of the member's name
  AFLOAT_SEAT_ADDRESS_FIRST = 2 * AFLOAT_SEATS,
  AFLOAT_SEAT_ADDRESS_LAST = 3 * AFLOAT_SEATS,
  AFLOAT_SEAT_TOKEN = 4 * AFLOAT_SEATS,
  AFLOAT_SEAT_RESPONSES = 5 * AFLOAT_SEATS,
};

// The first two replace the gate's programs on Ethernet interfaces.
#define AFLOAT_STEERING_INPUT afloat_gate_sin
#define AFLOAT_STEERING_OUTPUT afloat_gate_sou
#define AFLOAT_STEERING_TUNNEL afloat_tunnel
#define AFLOAT_DIRECT_CONNECT4 afloat_connect4
#define AFLOAT_DIRECT_CONNECT6 afloat_connect6
// Maps whose names begin so have one entry until a listener has `mode: direct`.
#define AFLOAT_DIRECT_MAPS "direct_"
