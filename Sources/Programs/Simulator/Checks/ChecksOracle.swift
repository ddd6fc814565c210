// Judges a history by the world's truth and by its clients. It knows the table of evidence from the manual, and no code of the checks.
//
// STAY   a VIP leaves a holder that serves its clients only on lost heartbeats, and any other holder only if a row acts. It
//        never leaves for a member whose own rules shut the clients out, unless no other member is left.
// LEAVE  it leaves a holder that serves none within `deadline`, if another member would serve and a row of the table acts.
// TOLD   by then the status names clients that fail visibly, and it accuses no healthy member.

internal import Fitness
internal import Primitives

struct ChecksOracle {
  /// The clients must stay with a member for so many seconds. A deaf standby draws them for a moment, and a silent holder for longer.
  private static let settlingTime: Int = 3
  /// The members know each other's rules after so many seconds.
  private static let rulesTime: Int = 9

  private(set) var holder: Int?
  private var arrival: (member: Int, seconds: Int)?
  private var failedHolders: Set<Int> = []
  private var doubledSeconds: Int = 0
  private var hasServed: Bool = false

  /// In seconds. Only the probes show a rule that Afloat cannot evaluate, and they are 20 s apart.
  static func deadline(of story: ChecksStory) -> Int { story.rules.contains { $0.place == .opaque } ? 40 : 25 }

  /// Call once a second. `rulesAge` is the age of the world's rules in seconds.
  mutating func follow(target: Int?, responderCount: Int, rulesAge: Int, _ world: ChecksWorld) -> String? {
    doubledSeconds = responderCount > 1 ? doubledSeconds + 1 : 0
    if world.story.isGroup, world.outage?.kind == .silent, doubledSeconds >= Self.settlingTime {
      return "STAY: the group has two holders on its second network"
    }
    if let holder, world.fails(holder) { failedHolders.insert(holder) }
    if let target, rulesAge > 0, !world.failsWeb(target) { hasServed = true }
    guard let target, target != holder else {
      arrival = nil
      return nil
    }
    arrival = (target, arrival?.member == target ? (arrival?.seconds ?? 0) + 1 : 1)
    guard arrival?.seconds == Self.settlingTime, let former: Int = exchange(&holder, with: target) else { return nil }
    let move: String = "STAY: the VIP has left n\(former + 1) for n\(target + 1)"
    if world.outage == nil, !world.fails(former) { return "\(move), although n\(former + 1) serves its clients" }
    if world.outage == nil, !mayAct(on: former, world) { return "\(move), although no row of the table acts" }
    // After lost heartbeats, only rules against a whole port are known in time.
    let isChoice: Bool =
      world.outage == nil || world.servesAll(former) && world.outage?.member == target && world.outage?.kind != .deaf
      || (0..<world.story.memberCount).contains { world.servesAll($0) && !world.has(.deaf, $0) }
        && rulesAge >= Self.rulesTime + Self.settlingTime
    return isChoice && shutsOut(target, after: former, world)
      ? "\(move), whose own observations show that it cannot serve" : nil
  }

  private func mayAct(on member: Int, _ world: ChecksWorld) -> Bool {
    if world.story.datagrams == .used, world.surelyDrops(.udp, on: member) { return true }
    guard world.story.interlude == .none || hasServed else {
      return world.story.clientCount > 1 && world.surelyDrops(.web, on: member)
        || world.story.hasScanners && world.surelyDrops(.helper, on: member)
    }
    let hasHint: Bool = world.fate(at: .web, from: .member, on: member) != .served
    return failsVisibly(member, world) && (world.story.clientCount > 1 || hasHint)
  }

  private func shutsOut(_ member: Int, after former: Int, _ world: ChecksWorld) -> Bool {
    let dropsWeb: Bool =
      world.surelyDrops(.web, on: member)
      || world.outage == nil && world.drops(at: .input, .web, from: .client(1), on: member)
        && (world.story.interlude == .none || world.story.clientCount > 1)
        && failedHolders.contains { $0 != member && world.failsWeb($0) && failsVisibly($0, world) }
    return !world.passesFrames(member) || world.story.clientCount > 0 && dropsWeb
      || world.story.datagrams == .used && world.surelyDrops(.udp, on: member) && !world.surelyDrops(.udp, on: former)
  }

  /// The reason why clients may still fail at the deadline, or nil if the VIP had to move.
  func excuse(for holder: Int, _ world: ChecksWorld) -> String? {
    let others: [Int] = (0..<world.story.memberCount).filter { $0 != holder && world.servesAll($0) }
    if others.isEmpty { return "no member would serve" }
    if !world.passesFrames(holder) { return nil }
    if others.allSatisfy({ isInDoubt($0, world) }) {
      return "each member that would serve has a hint against it, or is deaf"
    }
    if world.has(.dropsAll, holder) || world.datagramFate(on: holder) == .dropped && world.surelyDrops(.udp, on: holder)
    {
      return nil
    }
    if !world.failsWeb(holder) { return "UDP fails without a sure drop" }
    if !failsVisibly(holder, world) { return "a filter outside the host hides the clients" }
    let isSure: Bool = world.surelyDrops(.web, on: holder)
    if world.story.interlude != .none {
      if !isSure { return "strangers fail without a sure drop" }
      if world.story.clientCount == 1 { return "one stranger fails" }
      return world.datagramFate(on: holder) ?? .unseen == .unseen ? nil : "strangers fail beside a port with clients"
    }
    if !isSure, hidesSome(holder, world) { return "a served client stays away, so the others may be banned" }
    if failedHolders.count > 1 { return "the clients have failed on two members" }
    // No member probes a VIP on the second network, and a deaf one probes nothing.
    let isProbed: Bool = world.hasOpaqueRule(.web, on: holder) && !world.story.isGroup && world.outage == nil
    return world.story.clientCount > 1 || isSure || isProbed ? nil : "one client fails without a hint"
  }

  private func hidesSome(_ member: Int, _ world: ChecksWorld) -> Bool { world.webFates(on: member).contains(.unseen) }

  /// One bit cannot rank two members that drop different ports, and a member without a verdict on its ports beats nobody.
  private func isInDoubt(_ member: Int, _ world: ChecksWorld) -> Bool {
    world.has(.deaf, member)
      || world.story.ports.contains { world.surelyDrops($0, on: member) || world.hasOpaqueRule($0, on: member) }
      || world.fate(at: .web, from: .member, on: member) != .served
  }

  /// Packets of failing clients reach the member, and their failure shows there.
  func failsVisibly(_ member: Int, _ world: ChecksWorld) -> Bool {
    world.failsWeb(member) && world.webFates(on: member).count { $0 != .unseen } >= min(3, world.story.clientCount)
      || world.datagramFate(on: member) == .dropped && world.surelyDrops(.udp, on: member)
  }

  /// Without a client that was ever served, or a member that admits the port, nothing tells a fault from a closed door.
  func mayStayOK(_ holder: Int, _ world: ChecksWorld) -> Bool {
    let members: Range<Int> = 0..<world.story.memberCount
    let hasWebWitness: Bool =
      world.failsWeb(holder) && world.webFates(on: holder).contains { $0 != .unseen }
      && (world.story.interlude == .none && !hidesSome(holder, world)
        || world.story.namesPorts && world.surelyDrops(.web, on: holder)
          && members.contains { !world.surelyDrops(.web, on: $0) })
    return !hasWebWitness
      && !(world.datagramFate(on: holder) == .dropped && world.surelyDrops(.udp, on: holder)
        && members.contains { !world.surelyDrops(.udp, on: $0) })
  }

  /// Whether the world bears out a row that a member has found about itself.
  func isTrue(_ row: Evidence, of member: Int, _ world: ChecksWorld) -> Bool {
    let ports: [ChecksStory.Port] = ChecksStory.Port.allCases
    return switch row {
    case .loss, .smallLoss, .shutOutClients: world.failsWeb(member)
    case .failingStrangers: world.story.hasScanners || failedHolders.contains(member) || world.failsWeb(member)
    case .droppedPort, .droppedUnusedPort: ports.contains { world.surelyDrops($0, on: member) }
    case .droppedUnwatchedPort:
      world.surelyDrops(.udp, on: member) && (world.story.datagrams == .used || world.outage != nil)
    case .failedProbe:
      world.outage != nil || ports.contains { world.fate(at: $0, from: .member, on: member) != .served }
    }
  }
}
