// Grades the servers on this voter at their VIPs, as the check `listeners`. Other voters cannot probe them there, because this
// node would balance a probe like a client's packet. Silence proves nothing here: a program may ignore loopback.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Fitness
internal import Kernel
internal import Primitives

struct OwnServerGrader {
  /// The kernel gate leaves packets from a loopback address on this host.
  private final class Socket: Sendable {
    let file: FileDescriptor

    init(_ family: IPAddress.Family) throws(SystemError) {
      let loopback: IPAddress = family == .v4 ? IPAddress(v4: 0x7f00_0001) : IPAddress(v6High: 0, low: 1)
      file = try DatagramSocket.open(Endpoint(address: loopback, port: 0))
    }
  }

  private struct Target {
    var history: CheckHistory = CheckHistory()
    var cause: String?
    var socket: Socket?
    var askAt: Instant = Instant(nanoseconds: 0)
    var respondsFromElsewhere: Bool = false
    var isAnswered: Bool = false

    /// Reads the response to the previous check, and sends the next one when it is due.
    mutating func ask(_ vip: Endpoint, by check: HealthCheckConfiguration, now: Instant) {
      guard case (let send, _?)? = check.kind.datagram, let open: Socket = socket ?? (try? Socket(vip.address.family))
      else {
        return respondsFromElsewhere = false
      }
      socket = open
      var batch: ReplyBatch = ReplyBatch()
      if batch.receive(from: open.file.raw) > 0 {
        (respondsFromElsewhere, isAnswered) = (batch[0].source.address != vip.address, true)
      }
      guard now >= askAt else { return }
      if !exchange(&isAnswered, with: false) { respondsFromElsewhere = false }
      askAt = now + check.every
      DatagramSocket.send(send, from: open.file.raw, to: SocketAddress(vip))
    }
  }

  private var targets: [DirectListener.Bind: Target] = [:]

  /// One round. Only servers that pass their checks are graded, and only at the checked port.
  mutating func grade(
    _ listeners: [DirectListener], pools: [PoolConfiguration], states: SettledPools, own: Set<IPAddress>, now: Instant
  ) {
    let before: [DirectListener.Bind: Target] = exchange(&targets, with: [:])
    var sockets: [Bool: [Endpoint]] = [:]
    for listener in listeners {
      guard let check: HealthCheckConfiguration = pools.first(where: { $0.name == listener.pool })?.check,
        let server: ServerStatus = states.servers[listener.pool]?.first(where: { own.contains($0.endpoint.address) }),
        server.state.takesNewClients(weight: server.weight)
      else { continue }
      for bind in listener.bind where [server.endpoint.port, check.port].contains(bind.endpoint.port) {
        let all: [Endpoint] = sockets[bind.isUDP] ?? (try? ConnectionTable.listeners(isUDP: bind.isUDP)) ?? []
        sockets[bind.isUDP] = all
        let bound: [IPAddress] = all.filter { $0.port == bind.endpoint.port }.map(\.address)
        let isDeaf: Bool =
          !own.isDisjoint(with: bound) && !bound.contains { $0.isUnspecified || $0 == bind.endpoint.address }
        var target: Target = before[bind] ?? Target()
        if bind.isUDP, bind.endpoint.port == check.port ?? server.endpoint.port {
          target.ask(bind.endpoint, by: check, now: now)
        }
        let fault: String? = isDeaf ? "listen at" : target.respondsFromElsewhere ? "respond from" : nil
        if let fault { target.cause = "server \(listener.pool)/\(server.name) does not \(fault) \(bind)" }
        target.history.record(fault == nil, isGoodElsewhere: true)
        targets[bind] = target
      }
    }
  }

  func facts(at addresses: [IPAddress]) -> CheckFacts? {
    let graded: [Target] = targets.filter { addresses.contains($0.key.endpoint.address) }.map(\.value)
    let cause: String? = graded.filter { $0.history.grade == .bad }.compactMap(\.cause).min()
    let isGood: Bool = !graded.isEmpty && graded.allSatisfy { $0.history.grade == .good }
    return cause != nil || isGood ? CheckFacts(.listeners, fault: cause) : nil
  }

  func conditions(node: String) -> [Condition] {
    let causes: [String] = targets.values.filter { $0.history.grade == .bad }.compactMap(\.cause).sorted()
    if causes.isEmpty { return [] }
    return [
      Condition(
        .directServerSilent, .node(node), "on \(node), \(causes.shortList)",
        remedy: "bind the program to the VIP too; Unbound needs `interface-automatic: yes`", nodes: [node])
    ]
  }
}
