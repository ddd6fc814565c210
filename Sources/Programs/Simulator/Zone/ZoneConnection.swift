// TCP between a simulated server and a core member: messages keep their order, a loss delays them by a time that doubles,
// and a machine that has forgotten the connection resets it.

internal import Primitives
internal import Zone

struct ZoneNetwork {
  var lossPercent: UInt64 = 0
  /// These racks and members lie behind a partition, and reach only each other.
  var farRacks: Set<Int> = []
  var farMembers: Set<Int> = []
  /// These members reach only each other within the core. Their servers notice nothing.
  var splitMembers: Set<Int> = []

  func joins(_ server: ZoneServer, _ member: ZoneMember) -> Bool {
    farRacks.contains(server.rack) == farMembers.contains(member.index)
  }

  func joins(_ one: ZoneMember, _ other: ZoneMember) -> Bool {
    [farMembers, splitMembers].allSatisfy { $0.contains(one.index) == $0.contains(other.index) }
  }
}

final class ZoneConnection {
  enum Message {
    /// `open` and `accepted` stand for the handshakes of TCP and TLS.
    case open, accepted, hello, join, welcome, standing, warning, alive, close
    case dismissed(isFinal: Bool)
  }

  private static let longestLatency = TimeSpan.milliseconds(3)
  /// The sender gives up when its pause has grown beyond this.
  private static let longestPause = TimeSpan.seconds(30)

  let id: LineID
  unowned let server: ZoneServer
  unowned let member: ZoneMember
  let address: IPAddress
  /// The member's notes on this connection.
  var isAdmitted = false
  var lastReceived: Instant
  var lastSent: Instant
  var memberBoot: Int
  private let serverBoot: Int
  private unowned let world: ZoneSimulation
  private var upward: [Message] = []
  private var downward: [Message] = []

  init(from server: ZoneServer, to member: ZoneMember, in world: ZoneSimulation) {
    id = LineID(world.newNumber())
    self.server = server
    self.member = member
    self.world = world
    address = server.address
    (serverBoot, memberBoot) = (server.boot, member.boot)
    (lastReceived, lastSent) = (world.now, world.now)
    upward = [.open]
    transmit(isUpward: true, after: world.span(upTo: Self.longestLatency), pause: .seconds(1))
  }

  func tellMember(_ message: Message) {
    upward.append(message)
    if upward.count == 1 { transmit(isUpward: true, after: world.span(upTo: Self.longestLatency)) }
  }

  func tellServer(_ message: Message) {
    lastSent = world.now
    downward.append(message)
    if downward.count == 1 { transmit(isUpward: false, after: world.span(upTo: Self.longestLatency)) }
  }

  private func transmit(isUpward: Bool, after delay: TimeSpan, pause: TimeSpan = .milliseconds(200)) {
    world.after(delay) { [self] in
      guard isUpward ? server.boot == serverBoot : member.boot == memberBoot, pause < Self.longestPause else { return }
      guard server.hasPower, member.hasPower, server.address == address, world.network.joins(server, member),
        !world.random.chance(world.network.lossPercent, in: 100)
      else { return transmit(isUpward: isUpward, after: pause, pause: pause * 2) }
      if isUpward { reachMember() } else { reachServer() }
    }
  }

  private func reachMember() {
    if case .open = upward.first { memberBoot = member.boot }
    let messages = exchange(&upward, with: [])
    guard member.boot == memberBoot, member.isListening else { return server.receive(.close, on: self) }
    member.perform { [self] in for message in messages { member.receive(message, on: self) } }
  }

  private func reachServer() {
    let messages = exchange(&downward, with: [])
    guard server.holds(self) else { return member.perform { [self] in member.receive(.close, on: self) } }
    for message in messages { server.receive(message, on: self) }
  }
}
