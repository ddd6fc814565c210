// A handover of a quorum VIP or a cloud's VIP ends its connections. So a drain or a stop leaves such a VIP here until the requests
// that were in progress have been delivered. The node serves new clients meanwhile.

internal import AgentKit
internal import Control
internal import Fitness
internal import Kernel
internal import Primitives

struct RequestWait: ClusterReading {
  static let interval: TimeSpan = .milliseconds(200)
  /// A drain leaves half of its time for the handover, and this much at most.
  static let longestHandover: TimeSpan = .seconds(30)
  /// The kernel's table grows with the connections, so its polls take one part in so many of a core.
  private static let pollShare: Int64 = 10

  let cluster: Cluster
  private var awaited: Set<ConnectionTable.Connection> = []
  private var nextPoll: Instant = Instant(nanoseconds: .min)

  init(_ cluster: Cluster) { self.cluster = cluster }

  var isWaiting: Bool { !awaited.isEmpty }

  /// Comes before the elector learns of the drain.
  mutating func begin() {
    if !isWaiting { wait(for: connections) }
  }

  mutating func poll() {
    let began: Instant = Clock.monotonic
    guard isWaiting, began >= nextPoll else { return }
    wait(for: awaited.intersection(connections))
    nextPoll = began + max(Self.interval, (Clock.monotonic - began) * Self.pollShare)
  }

  mutating func end() { wait(for: []) }

  private mutating func wait(for open: Set<ConnectionTable.Connection>) {
    guard isWaiting || !open.isEmpty else { return }
    awaited = open
    let addresses: Set<IPAddress> = Set(open.map(\.local.address))
    controls.deferDrain(of: vips.filter { vip in vip.addresses.contains { addresses.contains($0.address) } })
  }

  /// Without a successor the VIP stays anyway. A service's VIP follows its leader.
  private var vips: [VIPConfiguration] {
    electedVIPs.with(.resets).filter { vip in
      let placement: Placement = placement(of: vip)
      return placement.holder == plan.node && (isWaiting || placement.relief != nil)
    }
  }

  /// The kernel also knows the responses that the balancer has finished, and that a slow client is still reading.
  private var connections: Set<ConnectionTable.Connection> {
    let addresses: Set<IPAddress> = Set(vips.flatMap(\.addresses).map(\.address))
    let binds: [Endpoint] = (plan.balancer?.listeners ?? []).filter { $0.mode == .http }.flatMap(\.bind)
    guard !addresses.isEmpty, !binds.isEmpty else { return [] }
    guard let open: [ConnectionTable.Connection] = try? ConnectionTable.open(addresses: addresses) else {
      return awaited
    }
    return Set(
      open.filter { one in binds.contains { $0.port == one.local.port && $0.address.receives(at: one.local.address) } })
  }
}
