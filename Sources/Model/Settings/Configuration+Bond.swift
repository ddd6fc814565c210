// The timing of a member whose heartbeats use a bond. Only values that the file leaves to the default grow.
//
// Members need not agree on the result. Each request names the length of its lease, and a voter's promise follows that length.

package import Control
package import Primitives
import Quorum

extension Configuration {
  func ownDeadAfter(in cluster: Cluster) -> Int {
    guard cluster.hasDefaultTiming else { return cluster.deadAfter }
    let needed: Int = Int((bondSilence.nanoseconds - 1) / cluster.heartbeat.nanoseconds) + 1
    return min(max(cluster.deadAfter, needed), Cluster.deadAfterRange.upperBound)
  }

  /// The lease that this member asks for.
  package func ownLease(of service: ServiceConfiguration) -> TimeSpan {
    defaultLeases.contains(LeasedService.slotName(of: service.name)) ? outlastingBond(service.lease) : service.lease
  }

  func ownLease(of vip: VIPConfiguration) -> TimeSpan? {
    if let service = services.first(where: { $0.vip == vip.name }) { return ownLease(of: service) }
    return defaultLeases.contains(vip.name) ? vip.lease.map(outlastingBond) : vip.lease
  }

  /// The last renewal precedes the silence, and the next one needs a heartbeat and its response.
  private func outlastingBond(_ lease: TimeSpan) -> TimeSpan {
    guard let cluster else { return lease }
    return max(lease, min(bondSilence + cluster.heartbeat * Reader.heartbeatsPerLease, LeaseLimits.longest))
  }
}

extension Reader {
  /// A profile chooses the lease too. Only `vm-fast` keeps the default timing.
  func defaultLeases(of configuration: Configuration, _ file: Fields) -> Set<String> {
    guard file["cluster"]?["profile"] == nil || configuration.cluster?.pauseTolerance != nil else { return [] }
    let vips: [String] = configuration.vips.filter { $0.lease != nil && file["vips"]?[$0.name]?["lease"] == nil }.map(
      \.name)
    // A service and its VIP have one lease.
    let services: [ServiceConfiguration] = configuration.services.filter { service in
      file["services"]?[service.name]?["lease"] == nil && (service.vip.map { vips.contains($0) } ?? true)
    }
    return Set(vips + services.map { LeasedService.slotName(of: $0.name) })
  }
}
