// `cluster.forget_after`: forgets the servers that no member has reached for that long. The first reachable member by name acts.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization
internal import Zone

final class ServerExpiry: AgentPart, ClusterReading {
  enum Command: Codable, Sendable {
    /// Answered with the serials that this member would forget.
    case tellExpired
  }

  private static let interval = TimeSpan.seconds(2)

  private let orders: ZoneOrders
  private let board: ConfigurationBoard
  private let nextCheck = Mutex(Instant(nanoseconds: 0))
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ orders: ZoneOrders, board: ConfigurationBoard) {
    (self.orders, self.board) = (orders, board)
    // A machine may ask for an old name before the first step.
    orders.core.zone.withDesk { $0.forgetAfter = board.configuration.cluster?.forgetAfter }
  }

  var cluster: Cluster { orders.cluster }

  private var expired: [Serial] { orders.core.zone.desk.expired }

  func step(_ step: inout ClusterStep) {
    let span: TimeSpan? = board.configuration.cluster?.forgetAfter
    orders.core.zone.withDesk { $0.forgetAfter = span }
    guard span != nil, nextCheck.withLock({ $0 }) <= step.now else { return }
    nextCheck.withLock { [now = step.now] in $0 = now + Self.interval }
    wakeUps.continuation.yield()
  }

  func receive(_ event: PeerEvent) {
    guard case (.tellExpired, let reply)? = event.command(Command.self) else { return }
    reply.send(after: { try ChannelAnswer(encoding: self.expired) })
  }

  func run(_ agent: any RunningAgent) async {
    for await _ in wakeUps.stream.cancelOnGracefulShutdown() {
      let (present, voters) = (
        freshReports.keys.sorted(), plan.cluster.members.filter { $0.role != .observer }.map(\.name)
      )
      var serials = Set(expired)
      guard present.first == plan.node, 2 * voters.count(where: present.contains) > voters.count else { continue }
      for peer in present.dropFirst() where !serials.isEmpty {
        serials.formIntersection(
          await peers.request(Command.tellExpired, of: peer, timeout: .seconds(2))?.decoded(as: [Serial].self) ?? [])
      }
      let register = orders.core.zone.register
      var order = APIZoneOrder(names: serials.filter(register.counts).compactMap { register.records[$0]?.name.text })
      order.by = "cluster.forget_after"
      order.force = true
      if !order.names.isEmpty { _ = try? await orders.forget(order) }
    }
  }
}
