// `cluster.profile:`, and what makes a VIP one that never has two holders: `quorum: majority` with its `lease:`, or a service that
// it follows.

import Control
import Primitives
import Quorum

/// Heartbeat and lease together. A value that the file names wins.
struct Profile {
  var heartbeat: TimeSpan
  var lease: TimeSpan
  var pauseTolerance: TimeSpan?

  static let none = Profile(heartbeat: .milliseconds(10), lease: .milliseconds(120))
  static let aggressive = Profile(heartbeat: .milliseconds(10), lease: .milliseconds(50))
  static let lan = Profile(heartbeat: .milliseconds(20), lease: .milliseconds(120))
  /// For guests whose host lets them stand still now and then.
  static let vm = Profile(heartbeat: .milliseconds(100), lease: .milliseconds(600))
  /// For the same guests. A pause moves their VIPs for a moment, but breaks no connection.
  static let vmFast: Profile = Profile(heartbeat: none.heartbeat, lease: vm.lease, pauseTolerance: .milliseconds(500))
  /// For members at different sites. Changes of voters rely on no lease being longer.
  static let wan = Profile(heartbeat: .milliseconds(200), lease: LeaseLimits.longest)
}

extension Reader {
  /// So many heartbeats must fit into a lease: two may be lost, or late.
  static let heartbeatsPerLease: Int64 = 3

  func profile(_ field: Field?) -> Profile? {
    choice(
      field, ["none": Profile.none, "aggressive": .aggressive, "lan": .lan, "vm": .vm, "vm-fast": .vmFast, "wan": .wan])
  }

  /// The lease of a VIP; nil where it needs no majority.
  func lease(_ fields: Fields, _ cluster: Configuration.Cluster?) -> TimeSpan? {
    let needsMajority = choice(fields["quorum"], ["none": false, "majority": true]) ?? false
    let asked = leaseLength(fields["lease"])
    guard needsMajority, let quorum = fields["quorum"] else {
      if let field = fields["lease"], fields["quorum"]?.text != "majority" {
        add(
          field.keyPosition, "\(field.path) has no effect unless the VIP needs a majority",
          "write `quorum: majority`, or remove `lease`")
      }
      return nil
    }
    guard let cluster else { return nil }
    let lease = asked ?? cluster.lease
    checkLength(of: lease, fields["lease"] ?? quorum, cluster)
    if cluster.voters == 2 {
      add(
        quorum.position,
        "\(quorum.path): with two voters a majority needs both, so any failure leaves the VIP without a holder",
        "add a third member with `role: witness`, which votes and holds no VIP")
    }
    return lease
  }

  /// The lease of a VIP that follows a service: they have one lease.
  func followersLease(_ service: ServiceConfiguration, _ fields: Fields) -> TimeSpan {
    let follows = "the VIP follows service \"\(service.name)\""
    if let field = fields["quorum"], choice(field, ["none": false, "majority": true]) == false {
      add(
        field.position, "\(field.path) cannot be none: \(follows), whose leader is elected by a majority",
        "remove `quorum`")
    }
    if let field = fields["lease"], let lease = leaseLength(field), lease != service.lease {
      add(
        field.position,
        "\(field.path) is \(Quantities.text(lease)), but \(follows), whose lease is \(Quantities.text(service.lease))",
        "set `lease` on the service only")
    }
    if let field = fields["requires"] {
      add(field.keyPosition, "\(field.path) has no effect: \(follows) to its leader", "remove it")
    }
    for key in ["prefer", "failback"] where fields[key] != nil {
      remarks.append("\(fields.path).\(key) has no effect: \(follows) (set it on the service)")
    }
    return service.lease
  }

  func leaseLength(_ field: Field?) -> TimeSpan? {
    duration(field, .milliseconds(3)...LeaseLimits.longest, example: "120ms")
  }

  func checkLength(of lease: TimeSpan, _ place: Field, _ cluster: Configuration.Cluster) {
    let shortest = cluster.heartbeat * Self.heartbeatsPerLease
    guard lease < shortest else { return }
    add(
      place.position,
      "\(place.path): a lease of \(Quantities.text(lease)) is too short for a heartbeat every "
        + Quantities.text(cluster.heartbeat),
      "set `lease` to at least \(Quantities.text(shortest)), which is \(Self.heartbeatsPerLease) heartbeats, "
        + "or let `cluster.profile` set both the lease and the heartbeat"
    )
  }

  /// For services, which always need a majority.
  func checkVoters(_ cluster: Configuration.Cluster, _ services: Field) {
    guard cluster.voters < 3 else { return }
    add(
      services.keyPosition,
      cluster.voters == 2
        ? "services need three voters: with two, a majority needs both, so any failure leaves them without a leader"
        : "services need three voters, but the cluster has only one: no other node could take over",
      cluster.voters == 2 ? "add a third member with `role: witness`, which votes and has no data" : "add members")
  }
}

extension Configuration.Cluster {
  /// Witnesses are among them.
  fileprivate var voters: Int { members.count { $0.role != .observer } }
}
