// One seeded history for the members' checks: a cluster, its clients, and its faults. It is also the world's truth about each packet.

internal import Primitives

struct ChecksStory: Sendable {
  enum Port: String, CaseIterable, Sendable { case web, helper, udp }
  enum Sender: Sendable, Equatable { case client(Int), scanner, member }

  /// A filter that drops packets of one member's port.
  struct Rule: Sendable {
    /// `outside` is a filter in the switch, and `output` drops the replies. `opaque` is an input rule that Afloat cannot evaluate.
    enum Place: String, Sendable { case input, opaque, output, outside }
    enum Source: String, Sendable { case all, clients, firstClient, members }

    var member: Int
    let place: Place
    let port: Port
    let source: Source

    func matches(_ sender: Sender) -> Bool {
      switch (source, sender) {
      case (.all, _), (.clients, .client), (.clients, .scanner), (.firstClient, .client(0)), (.members, .member): true
      default: false
      }
    }
  }

  /// `dropsAll` is a firewall without rules under a DROP policy. `deaf` loses only the arriving heartbeats, and `silent` all frames
  /// of the heartbeats' network.
  enum Outage: String, CaseIterable, Sendable { case dropsAll, deaf, silent, powerCut }
  /// Either one comes between the new rules and the next client, and lets the members forget their clients.
  enum Interlude: String, Sendable { case none, boot, quietHour }
  enum Datagrams: String, Sendable { case none, idle, used }

  let memberCount: Int
  /// The clients' VIP then lies on a second network, and moves with a VIP on the heartbeats' network.
  let isGroup: Bool
  /// The gateway lies on the second network, so the first has no neighbour but the members.
  let hasOuterGateway: Bool
  /// The VIP requires its ports. Otherwise the members learn the web port from its clients.
  private(set) var namesPorts: Bool
  /// The holder only forwards its clients' packets, so the members know no port and see no client.
  private(set) var isGateway: Bool = false
  private(set) var hasHelper: Bool
  private(set) var datagrams: Datagrams
  private(set) var clientCount: Int
  /// On a busy machine, a member that has lost all others reads its rules so many seconds late.
  private(set) var readDelay: Int = 0
  let interlude: Interlude
  private(set) var rules: [Rule] = []
  private(set) var outage: (kind: Outage, member: Int, isLate: Bool)?

  init(random: inout SeededRandom) {
    func pick<Value>(_ values: [Value]) -> Value { values[Int(random.below(UInt64(values.count)))] }
    let (count, isGroup): (Int, Bool) = (pick([2, 2, 3]), pick([true, false, false, false, false]))
    let namesPorts: Bool = isGroup || pick([true, true, true, false])
    (memberCount, self.isGroup, self.namesPorts) = (count, isGroup, namesPorts)
    hasOuterGateway = isGroup && pick([true, false])
    hasHelper = namesPorts && pick([true, false])
    datagrams = namesPorts ? pick([.none, .none, .idle, .used]) : .none
    clientCount = pick([0, 1, 1, 5, 5, 5, 5])
    let members: [Int] = [0] + Array(0..<count)
    let hasOutage: Bool = pick([true, false, false])
    interlude = hasOutage ? .none : pick([.none, .none, .none, .boot, .quietHour])
    if hasOutage { outage = (pick(Outage.allCases), pick(Array(0..<count)), pick([true, false])) }
    let ports: [Port] = [.web, .web] + (hasHelper ? [.helper] : []) + (datagrams == .none ? [] : [.udp, .udp])
    for _ in 0..<(hasOutage ? pick([0, 0, 1]) : pick([1, 1, 2])) {
      let place: Rule.Place = pick([.input, .input, .input, .input, .opaque, .output, .outside])
      let source: Rule.Source = pick([.all, .all, .all, .all, .clients, .clients, .firstClient, .members])
      var rule: Rule = Rule(
        member: pick(members), place: place, port: pick(ports), source: place == .opaque ? .all : source)
      for member in pick([true, false, false, false, false]) ? Array(0..<count) : [rule.member] {
        rule.member = member
        rules.append(rule)
      }
    }
    guard rules.isEmpty else { return }
    // These draws use a copy, so they shift no other draw of the history.
    var variant: SeededRandom = random
    if variant.chance(1, in: 3) {
      (isGateway, self.namesPorts, hasHelper, datagrams, clientCount) = (true, false, false, .none, 1)
    }
    if variant.chance(1, in: 3) { readDelay = 8 }
  }

  /// Three hosts knock at the helper's port of the first holder, once that is closed to them. Without other clients, nothing could
  /// tell them from clients.
  var hasScanners: Bool {
    clientCount > 0 && rules.contains { $0.member == 0 && $0.port == .helper && $0.matches(.scanner) }
  }

  /// The form in which a lab replays it.
  var json: String {
    let listed: [String] = rules.map { "[\($0.member), \"\($0.place)\", \"\($0.port)\", \"\($0.source)\"]" }
    return
      "\"members\": \(memberCount), \"group\": \(isGroup), \"outer\": \(hasOuterGateway), \"named\": \(namesPorts), \"helper\": \(hasHelper), "
      + "\"datagrams\": \"\(datagrams)\", \"clients\": \(clientCount), \"scanners\": \(hasScanners), "
      + "\"gateway\": \(isGateway), \"readDelay\": \(readDelay), "
      + "\"interlude\": \"\(interlude)\", \"rules\": [\(listed.joined(separator: ", "))], "
      + "\"outage\": \(outage.map { "[\"\($0.kind)\", \($0.member), \($0.isLate)]" } ?? "null")"
  }
}

/// The faults that are in force at one moment.
struct ChecksWorld: Sendable {
  enum Fate: Comparable { case unseen, dropped, unanswered, served }

  let story: ChecksStory
  var rules: [ChecksStory.Rule] = []
  var outage: (kind: ChecksStory.Outage, member: Int)?

  func has(_ kind: ChecksStory.Outage, _ member: Int) -> Bool { outage?.kind == kind && outage?.member == member }

  /// Frames pass below the firewalls. The second network exists only in a group, and never fails.
  func passesFrames(_ member: Int, onSecond: Bool = false) -> Bool {
    !has(.powerCut, member) && (onSecond || !has(.silent, member))
  }

  func passesHeartbeats(from sender: Int, to receiver: Int) -> Bool {
    passesFrames(sender) && passesFrames(receiver) && !has(.dropsAll, receiver) && !has(.deaf, receiver)
  }

  /// The member's agent can connect to others.
  func isConnected(_ member: Int) -> Bool { passesFrames(member) && !has(.dropsAll, member) }

  func drops(
    at place: ChecksStory.Rule.Place, _ port: ChecksStory.Port, from sender: ChecksStory.Sender, on member: Int
  )
    -> Bool
  {
    place == .input && has(.dropsAll, member)
      || rules.contains { $0.member == member && $0.place == place && $0.port == port && $0.matches(sender) }
  }

  /// The member's input rules drop the port for every sender.
  func surelyDrops(_ port: ChecksStory.Port, on member: Int) -> Bool {
    has(.dropsAll, member)
      || rules.contains { $0.member == member && $0.place == .input && $0.port == port && $0.source == .all }
  }

  func hasOpaqueRule(_ port: ChecksStory.Port, on member: Int) -> Bool {
    rules.contains { $0.member == member && $0.place == .opaque && $0.port == port }
  }

  /// Replies to clients leave by the gateway.
  func fate(at port: ChecksStory.Port, from sender: ChecksStory.Sender, on member: Int) -> Fate {
    if !passesFrames(member, onSecond: story.isGroup) || drops(at: .outside, port, from: sender, on: member) {
      return .unseen
    }
    if [.input, .opaque].contains(where: { drops(at: $0, port, from: sender, on: member) }) { return .dropped }
    return !passesFrames(member, onSecond: story.hasOuterGateway) || drops(at: .output, port, from: sender, on: member)
      ? .unanswered : .served
  }

  func webFates(on member: Int) -> [Fate] {
    (0..<story.clientCount).map { fate(at: .web, from: .client($0), on: member) }
  }

  /// The one UDP client is the last of five.
  func datagramFate(on member: Int) -> Fate? {
    story.datagrams == .used ? fate(at: .udp, from: .client(4), on: member) : nil
  }

  func servesAll(_ member: Int) -> Bool {
    isConnected(member) && webFates(on: member).allSatisfy { $0 == .served }
      && datagramFate(on: member) ?? .served == .served
  }

  func failsWeb(_ member: Int) -> Bool { story.clientCount > 0 && !webFates(on: member).contains(.served) }

  /// All clients of some port fail there.
  func fails(_ member: Int) -> Bool { failsWeb(member) || datagramFate(on: member) ?? .served != .served }
}
