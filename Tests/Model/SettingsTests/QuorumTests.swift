// `quorum: majority`, its lease, and the profiles.

import APIModel
import Control
import Primitives
import Settings
import Testing

private func file(
  _ options: String = "quorum: majority", cluster: String = "profile: lan",
  members: String = "n1: 192.0.2.11, n2: 192.0.2.12, n3: {address: 192.0.2.13, role: witness}"
) -> String {
  """
  cluster:
    name: zone-a
    interface: eth0
    key: file:cluster.key
    \(cluster)
    members: {\(members)}
  vips:
    db: {addresses: [192.0.2.100/24], \(options)}
  """
}

@Suite struct QuorumTests {
  @Test(arguments: [
    ("profile: none", 10, 120), ("profile: aggressive", 10, 50), ("profile: lan", 20, 120), ("profile: vm", 100, 600),
    ("profile: vm-fast", 10, 600),
    ("heartbeat: 5ms, profile: lan", 5, 120),
  ])
  func aProfileGivesHeartbeatAndLease(_ cluster: String, heartbeat: Int64, lease: Int64) throws {
    let configuration = try parse(file(cluster: cluster.replacing(", ", with: "\n  ")))
    #expect(configuration.cluster?.heartbeat == .milliseconds(heartbeat))
    #expect(configuration.vips[0].lease == .milliseconds(lease))
  }

  @Test func aVIPWithoutQuorumHasNoLease() throws {
    #expect(try parse(file("quorum: none")).vips[0].servers != .leaseHolder)
    #expect(try parse(file("announce: 60s")).vips[0].servers != .leaseHolder)
  }

  @Test func twoVotersAreRefusedWithTheAdviceToAddAWitness() {
    let lines = errors(file(members: "n1: 192.0.2.11, n2: 192.0.2.12, n3: {address: 192.0.2.13, role: observer}"))
    #expect(lines.count == 1 && lines[0].contains("8:45: vips.db.quorum: with two voters a majority needs both"))
    #expect(lines.first?.contains("add a third member with `role: witness`") == true)
  }

  @Test func aLeaseHasRoomForThreeHeartbeats() {
    #expect(
      errors(file("quorum: majority, lease: 50ms")) == [
        "afloat.yaml:8:62: vips.db.lease: a lease of 50ms is too short for a heartbeat every 20ms "
          + "(set `lease` to at least 60ms, which is 3 heartbeats, or let `cluster.profile` set both the lease and the heartbeat)"
      ])
    #expect(errors(file("quorum: majority, lease: 2s")).count == 1)
  }

  @Test func aLeaseWithoutQuorumIsAMistake() {
    #expect(
      errors(file("lease: 120ms")) == [
        "afloat.yaml:8:37: vips.db.lease has no effect unless the VIP needs a majority (write `quorum: majority`, or remove `lease`)"
      ])
  }

  @Test func aLeaseThatIsShorterThanThreeHeartbeatsAndAStallIsToldOf() throws {
    let configuration = try parse(file())
    #expect(LeaseAdvice.condition(configuration, stall: .milliseconds(60))?.message == nil)
    #expect(
      LeaseAdvice.condition(configuration, stall: .milliseconds(95))?.message
        == "the lease of VIP db is 120ms, and this machine stalled for 95 ms: the stall plus 3 heartbeats of 20ms "
        + "is longer than the lease, so such a stall can cause a failover (set `lease: 160ms`, or choose a slower cluster.profile)"
    )
    #expect(LeaseAdvice.condition(configuration, stall: .milliseconds(940))?.message.contains("`lease: 1s`") == true)
    #expect(LeaseAdvice.condition(configuration, stall: .milliseconds(941))?.message.contains("`lease:") == false)
    #expect(LeaseAdvice.condition(try parse(file("quorum: none")), stall: .seconds(1)) == nil)
  }
}
