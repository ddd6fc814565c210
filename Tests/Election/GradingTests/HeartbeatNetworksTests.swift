// The heartbeats of two other members on two networks.

import Grading
import Primitives
import Testing

struct HeartbeatNetworksTests {
  private func networks(_ one: [Bool?], _ other: [Bool?]) -> HeartbeatNetworks {
    HeartbeatNetworks([NodeName("n2")!: one, NodeName("n3")!: other])
  }

  @Test func `a network is silent only while another one works`() {
    #expect(networks([false, true], [nil, true]).isSilent(0))
    #expect(!networks([false, true], [true, true]).isSilent(0))
    #expect(!networks([false, true], [false, false]).isSilent(0))
  }
}
