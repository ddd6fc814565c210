// Leases that are too short for a machine that stands still now and then.

package import APIModel
import Control
package import Primitives
import Quorum

package enum LeaseAdvice {
  /// A holder must be able to miss a stall and still renew. Nil where all leases are long enough, or nothing needs one.
  /// - Parameter stall: the worst that was measured on this machine.
  package static func condition(_ configuration: Configuration, stall: TimeSpan) -> Condition? {
    guard let heartbeat = configuration.cluster?.heartbeat else { return nil }
    let leases =
      configuration.vips.compactMap { vip in
        configuration.ownLease(of: vip).map { ("VIP \(vip.name)", $0, Condition.Subject.vip(vip.name)) }
      }
      + configuration.services.map {
        ("service \($0.name)", configuration.ownLease(of: $0), Condition.Subject.service($0.name))
      }
    guard let (name, lease, subject) = leases.min(by: { $0.1 < $1.1 }) else { return nil }
    let needed = heartbeat * Reader.heartbeatsPerLease + stall
    guard lease < needed else { return nil }
    // Whole tens of milliseconds.
    let better = min(TimeSpan.milliseconds((needed.milliseconds / 10 + 1) * 10), LeaseLimits.longest)
    let remedy =
      needed <= better
      ? "set `lease: \(Quantities.text(better))`, or choose a slower cluster.profile"
      : "even the longest lease, \(Quantities.text(better)), is too short: "
        + (stall < better ? "use it with a shorter cluster.heartbeat, or " : "") + "remove the cause of the stalls"
    return Condition(
      .leaseTooShort, subject,
      "the lease of \(name) is \(Quantities.text(lease)), and this machine stalled for \(stall.milliseconds) ms: "
        + "the stall plus \(Reader.heartbeatsPerLease) heartbeats of \(Quantities.text(heartbeat)) is longer than the lease, "
        + "so such a stall can cause a failover (\(remedy))")
  }
}
