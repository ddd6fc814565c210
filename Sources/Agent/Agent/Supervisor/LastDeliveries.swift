// The last bytes of a stop. A balancer that has ended leaves the kernel with answers that slow clients have still to get; those
// that go through a VIP need its address, which the elector takes away when it ends.

internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives

struct LastDeliveries {
  private static let deliveryLookInterval = TimeSpan.milliseconds(50)
  /// Looks read a table of all connections: they take at most one part of so many of the time.
  private static let shareOfDeliveryLooks: Int64 = 10

  private let plan: SupervisorPlan
  private let heldVIPs: Set<String>
  private let keptVIPs: Set<String>
  private let logger: Logger

  init(_ plan: SupervisorPlan, held: Set<String>, kept: Set<String>, logger: Logger) {
    (self.plan, heldVIPs, self.logger) = (plan, held, logger)
    keptVIPs = kept.union((plan.elector?.vips ?? []).filter(\.outlastsHolding).map(\.name))
  }

  /// When to look again whether the elector may end; nil: now. What is not delivered by the deadline is reset, so that nobody
  /// waits for the rest of it.
  func nextCheck(_ now: Instant, deadline: Instant) -> Instant? {
    let listeners = plan.balancer?.listeners ?? []
    let here = keptVIPs.union(heldVIPs)
    let addresses = Set(here.flatMap { plan.addresses(of: $0) })
    guard !addresses.isEmpty else { return nil }
    let ports = Set(listeners.flatMap { $0.bind.map(\.port) })
    // A count that fails holds nothing up.
    let count = (try? ConnectionTable.deliveringCount(addresses: addresses, ports: ports)) ?? 0
    let others = otherProgramsConnections(besides: ports)
    if now < deadline, count + others > 0 {
      return min(
        deadline, now + max(Self.deliveryLookInterval, (Clock.monotonic - now) * Self.shareOfDeliveryLooks))
    }
    if others > 0 {
      logger.warning("shutdown interrupts \(others) VIP connections to other programs (a drain avoids that)")
    }
    guard count > 0 else { return nil }
    // Clients that have come since then wait for the next start, where the service manager keeps the listening sockets.
    let ends = addresses.flatMap { address in
      ports.map { ConnectionReset.End(address, port: $0, isDelivering: true) }
    }
    do {
      let reset = try ConnectionReset.reset(ends)
      logger.warning("\(reset) connections did not receive their full responses in time and were reset")
    } catch { logger.warning("cannot reset \(count) connections with undelivered responses: \(error)") }
    return nil
  }

  /// At VIPs that another node serves by now, so that waiting for them costs no new client anything.
  private func otherProgramsConnections(besides ports: Set<UInt16>) -> Int {
    let addresses = Set(keptVIPs.flatMap { plan.addresses(of: $0) })
    guard !addresses.isEmpty else { return 0 }
    let open = (try? ConnectionTable.open(addresses: addresses))?.count { !ports.contains($0.local.port) } ?? 0
    let forwarded = ForwardedConnections.counts(
      addresses: Dictionary(uniqueKeysWithValues: addresses.map { ($0, .init()) }))
    return forwarded?.values.reduce(open, +) ?? open
  }
}
