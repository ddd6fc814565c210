// Seeded histories of `afloat apply`, with good and bad files, hand edits, power cuts, partitions and two operators at once.
// Each serial gets one version, an outcome is true, a directory is whole after a power cut, no hand edit is lost, and in the end
// all members run one version.

internal import Apply
internal import Primitives

package struct ApplySimulation {
  private static let episodeCount = 8

  package private(set) var violation: String?
  package private(set) var counts: [String: Int] = ["seeds": 1]
  package var log: [String] { world.log }
  private var world: ApplyWorld
  private var fileCount = 0
  private var handEdits: [(member: Int, bytes: [UInt8])] = []
  /// By version id.
  private var proposed: [String: SimulatedFile] = [:]

  package init(seed: UInt64, fault: ApplyFault? = nil) {
    world = ApplyWorld(count: 1 + Int(seed % 5), seed: seed, fault: fault)
    world.run(.seconds(1))
    for _ in 0..<Self.episodeCount { if world.draw(6) == 0 { playHiddenCommit() } else { playEpisode() } }
    settle()
    if world.members.contains(where: { $0.record.failure != nil || $0.node?.conflicting.isEmpty == false }) {
      counts["settled by hand"] = 1
      var terms = ApplyTerms()
      terms.isForced = true
      propose(at: 0, effect: .none, terms)
      settle()
    }
    for outcome in world.outcomes { counts["\(outcome.kind)", default: 0] += 1 }
    violation = (violation ?? judgeVersions() ?? judgeMembers()).map { "seed \(seed): \($0)" }
  }

  // MARK: Histories

  private mutating func playEpisode() {
    let count = world.members.count
    world.splitsAtVote = world.draw(3) == 0
    world.lossPercent = world.draw(4) == 0 ? 10 : 0
    for _ in 0..<1 + world.draw(2) {
      var terms = ApplyTerms()
      terms.allowsMissing = world.draw(4) == 0
      propose(
        at: world.draw(count), effect: world.draw(2) == 0 ? .none : SimulatedFile.Effect.allCases[world.draw(4)], terms)
      world.run(ApplyWorld.step * Int64(world.draw(4)))
    }
    for _ in 0..<4 {
      world.run(ApplyWorld.step * Int64(world.draw(50)))
      let index = world.draw(count)
      switch world.draw(12) {
      case 0: world.members[index].powerOff()
      case 1: world.members[index].disk.writesLeft = world.draw(6)
      case 2: world.split()
      case 3: editByHand(index)
      case 4: heal()
      case 5:
        world.members[index].powerOff()
        boot(index)
      default: break
      }
    }
    if world.draw(2) == 0 { heal() }
  }

  /// The others have only their stored votes to tell them of a commit.
  private mutating func playHiddenCommit() {
    heal()
    world.run(.seconds(8))
    let (count, first) = (world.members.count, world.draw(world.members.count))
    world.hidesCommit = true
    propose(at: first, effect: .none, ApplyTerms())
    for _ in 0..<100 where world.hidesCommit { world.run(ApplyWorld.step) }
    world.hidesCommit = false
    for index in 0..<count where index != first {
      world.members[index].powerOff()
      boot(index)
    }
    world.run(ApplyWorld.step * 7)
    propose(at: (first + 1) % count, effect: .none, ApplyTerms())
    world.run(.seconds(10))
  }

  private mutating func propose(at index: Int, effect: SimulatedFile.Effect, _ terms: ApplyTerms) {
    guard let node = world.members[index].node, world.members[index].proposal == nil else { return }
    let (member, count) = (world.members[index], world.members.count)
    let base = node.record.committed.flatMap { proposed[$0.id] } ?? member.accepted
    fileCount += 1
    var file = SimulatedFile(number: fileCount, effect: effect, voters: base.voters)
    if world.draw(2) == 0 { file.victim = world.draw(count) }
    // One voter comes or goes, and three stay.
    let others = file.voters ^ 1 << world.draw(count)
    if effect == .none, world.draw(3) == 0, others.nonzeroBitCount >= 3, base.effect == .none { file.voters = others }
    var bundle = Bundle(main: file.file)
    bundle.files[ApplyMember.namedFile] = .init(bytes: [UInt8(fileCount)], mode: 0o600)
    var version = Version(after: node.heads)
    (version.members, version.voters) = (world.members.map(\.name), world.names(file.voters))
    (version.watch, version.signature) = (file.voters == base.voters ? .seconds(2) : .zero, "v\(fileCount)")
    proposed[version.id] = file
    world.note("\(member.name) proposes \(version.id) as \(version.serial): \(file)")
    world.members[index].bundles[version.id] = bundle
    world.members[index].proposal = version
    world.handle(.propose(version, terms), index)
  }

  /// The operator saves a file and does not reload. The next edit of a file goes on from this one, so it replaces it.
  private mutating func editByHand(_ index: Int) {
    let (member, name) = (world.members[index], world.draw(2) == 0 ? "afloat.yaml" : ApplyMember.namedFile)
    fileCount += 1
    var bytes = SimulatedFile(number: fileCount, voters: SimulatedFile(member.disk.files["afloat.yaml"]).voters).file
      .bytes
    bytes.append(UInt8(ascii: "#"))
    handEdits.removeAll { $0.member == index && $0.bytes == member.disk.files[name]?.bytes }
    member.disk.files[name]?.bytes = bytes
    handEdits.append((index, bytes))
    world.note("\(member.name): \(name) is edited by hand")
  }

  private mutating func boot(_ index: Int) {
    guard world.members[index].node == nil else { return }
    world.boot(index)
    let files = world.members[index].disk.files
    guard let main = files["afloat.yaml"]?.bytes, let named = files[ApplyMember.namedFile]?.bytes else { return }
    if main.count == 4, named.count == 1, main[0] != named[0] {
      violation = violation ?? "n\(index + 1) starts with the files of versions \(main[0]) and \(named[0])"
    }
  }

  private mutating func heal() {
    for index in world.members.indices {
      boot(index)
      world.members[index].side = 0
    }
  }

  private mutating func settle() {
    (world.lossPercent, world.splitsAtVote) = (0, false)
    for member in world.members { member.disk.writesLeft = .max }
    heal()
    world.run(.seconds(60))
  }

  // MARK: Invariants

  private func judgeVersions() -> String? {
    let all = world.committed.values.sorted { ($0.serial, $0.id) < ($1.serial, $1.id) }
    // Only --allow-missing, which needs fewer than three voters, may split the history.
    for (one, next) in zip(all, all.dropFirst()) where world.members.count >= 3 && !next.follows(one) {
      return "\(one.id) and \(next.id) are both committed, and the second does not follow the first"
    }
    for (version, kind) in world.outcomes where kind != .unknown {
      if (kind == .applied) != (world.committed[version.id] != nil) {
        return "\(version.id) was wrongly reported as \(kind)"
      }
    }
    if let bad = all.first(where: {
      proposed[$0.id]?.victim == nil && proposed[$0.id]?.effect != SimulatedFile.Effect.none
    }) {
      return "\(bad.id) is committed, although it fails on every member"
    }
    return nil
  }

  private func judgeMembers() -> String? {
    let newest = world.committed.values.max { $0.serial < $1.serial }
    for member in world.members {
      let present = member.disk.files.values.map(\.bytes)
      if handEdits.contains(where: { $0.member == member.index && !present.contains($0.bytes) }) {
        return "\(member.name) has lost a hand edit"
      }
      if member.proposal != nil || member.tried != nil || member.disk.journal != nil || member.record.accepted != nil {
        return "\(member.name) has not come to rest"
      }
      guard member.record.committed == newest else { return "\(member.name) does not know the newest version" }
      // Members that all run hand-edited files no longer hand their version on.
      let isHandedOn = world.members.contains {
        $0.record.isCurrent && $0.accepted == newest.flatMap { proposed[$0.id] }
      }
      if !member.record.isCurrent, isHandedOn || member.record.isDue {
        return "\(member.name) does not run the newest version"
      }
    }
    return nil
  }
}
