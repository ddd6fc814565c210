// `cluster.forget_after`: forgets the servers that no member has reached for that long, and ends their kept keys in time.
// The first reachable member by name acts.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization
internal import Zone

final class ServerExpiry: AgentPart, ClusterReading {
  enum Command: Codable, Sendable {
    /// Answered with the serials that this member would forget.
    case tellExpired
    /// The same for the kept keys that it finds invalid.
    case tellInvalidKeys
  }

  private static let interval = TimeSpan.seconds(2)
  /// So many serials fit a frame. Further invalid keys end in later rounds.
  private static let maximumInvalidCount: Int = 1_000

  private let orders: ZoneOrders
  private let board: ConfigurationBoard
  private let nextCheck = Mutex(Instant(nanoseconds: 0))
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ orders: ZoneOrders, board: ConfigurationBoard) {
    (self.orders, self.board) = (orders, board)
    // A machine may ask for an old name before the first step.
    followSettings()
  }

  private func followSettings() {
    let (settings, zone): (Configuration.Cluster?, ZoneKeeper) = (board.configuration.cluster, orders.core.zone)
    let rejoin: RejoinTerms? = settings?.rejoinWithin.map { RejoinTerms(span: $0, keyID: zone.plan.keys.ids[0]) }
    zone.withDesk { ($0.forgetAfter, $0.rejoin) = (settings?.forgetAfter, rejoin) }
  }

  var cluster: Cluster { orders.cluster }

  private var expired: [Serial] { orders.core.zone.desk.expired }

  private var invalidKeys: [Serial] {
    Array(
      orders.core.zone.desk.invalidKeys(unixNow: cluster.time.agreedUnixNanoseconds).prefix(Self.maximumInvalidCount))
  }

  /// One member's outdated file or wrong clock must not revoke anything.
  private func agreed(_ own: [Serial], by others: some Sequence<NodeName>, _ question: Command) async -> [Serial] {
    var serials: Set<Serial> = Set(own)
    for peer in others where !serials.isEmpty {
      serials.formIntersection(
        await peers.request(question, of: peer, timeout: .seconds(2))?.decoded(as: [Serial].self) ?? [])
    }
    return serials.sorted()
  }

  func step(_ step: inout ClusterStep) {
    followSettings()
    let hasWork: Bool = orders.core.zone.withDesk { $0.forgetAfter != nil || !$0.register.kept.isEmpty }
    guard hasWork, nextCheck.withLock({ $0 }) <= step.now else { return }
    nextCheck.withLock { [now = step.now] in $0 = now + Self.interval }
    wakeUps.continuation.yield()
  }

  func receive(_ event: PeerEvent) {
    guard let (question, reply) = event.command(Command.self) else { return }
    reply.send(after: { try ChannelAnswer(encoding: question == .tellExpired ? self.expired : self.invalidKeys) })
  }

  func contribute(to sources: inout APISources) {
    let callers: [LockOut] = orders.core.zone.desk.lockedOut(now: Clock.monotonic).values.sorted { $0.name < $1.name }
    guard !callers.isEmpty else { return }
    let list: String = callers.map { "\($0.name) at \($0.address)" }.shortList
    sources.conditions.append(
      Condition(
        .serversLockedOut, .zone,
        "\(list) \(callers.count == 1 ? "is" : "are") running, but locked out since cluster.forget_after has passed",
        remedy: "run afloat join there, or give a server up with afloat forget NAME",
        nodes: callers.prefix(APIZoneSummary.maximumNamedCount).map(\.name.text)))
  }

  func run(_ agent: any RunningAgent) async {
    for await _ in wakeUps.stream.cancelOnGracefulShutdown() {
      let present: [NodeName] = freshReports.keys.sorted()
      guard present.first == plan.node, voterSet.hasMajority(present.contains) else { continue }
      let invalid: [Serial] = await agreed(invalidKeys, by: present.dropFirst(), .tellInvalidKeys)
      let ends: RegisterPart = orders.core.zone.desk.ending(keptKeys: invalid, unixNow: Clock.unixNanoseconds)
      if !ends.isEmpty {
        let kept: [Serial: ServerRecord] = orders.core.zone.register.kept
        _ = await orders.core.record(ends)()
        try? await orders.core.endOrders(of: ends.ended.compactMap { kept[$0.serial]?.name })
      }
      let serials: [Serial] = await agreed(expired, by: present.dropFirst(), .tellExpired)
      let register = orders.core.zone.register
      var order = APIZoneOrder(names: serials.filter(register.counts).compactMap { register.records[$0]?.name.text })
      order.by = "cluster.forget_after"
      order.force = true
      if !order.names.isEmpty { _ = try? await orders.forget(order, isExpiry: true) }
    }
  }
}
