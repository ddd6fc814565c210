// Agents that agree on whose votes count, over messages that always arrive, and disks that may be lost.

import APIModel
import Agent
import AgentKit
import Control
import Kernel
import Primitives
import Quorum
import Synchronization
import Testing

private let names = ["n1", "n2", "n3"].map { NodeName($0)! }

/// Carries messages between keepers, and remembers what their electors were told.
private final class Room: Sendable {
  private struct State {
    var keepers: [NodeName: VotersKeeper] = [:]
    var adopted: [NodeName: VoterStanding] = [:]
  }
  private let state = Mutex(State())

  func start(_ name: NodeName, in folder: TemporaryFolder, wanted: [NodeName] = names) throws {
    let around = VotersKeeper.Surroundings(
      send: { message, peer in
        for (other, keeper) in self.state.withLock({ $0.keepers }) where other != name && (peer == nil || peer == other)
        {
          keeper.receive(message, from: name)
        }
      }, adopt: { standing in self.state.withLock { $0.adopted[name] = standing } }, record: { _, _ in })
    let keeper = try VotersKeeper(
      .init(node: name, wanted: wanted, lease: .milliseconds(120)), directory: folder.path, around)
    let others = state.withLock { state in
      defer { state.keepers[name] = keeper }
      return state.keepers
    }
    for (other, another) in others {
      another.connected(name)
      keeper.connected(other)
    }
    keeper.start()
  }

  func stop(_ name: NodeName) {
    let others = state.withLock { state in
      state.keepers.removeValue(forKey: name)?.stop()
      state.adopted[name] = nil
      return state.keepers
    }
    for keeper in others.values { keeper.disconnected(name) }
  }

  func stopAll() { for name in names { stop(name) } }

  /// The settled document that all of these have, once they have.
  func agreement(of members: [NodeName]) async -> VotersDocument? {
    for _ in 0..<1_500 {
      let documents = state.withLock { state in members.map { state.adopted[$0]?.accepted.document } }
      if let first = documents[0], first.isSettled, documents.allSatisfy({ $0 == first }) { return first }
      try? await Task.sleep(for: .milliseconds(10))
    }
    return nil
  }

  func voters(on name: NodeName) -> VoterSet {
    VoterSet(configured: names, recovered: state.withLock { $0.keepers[name]?.recovered })
  }

  func standing(_ name: NodeName) -> VoterStanding? { state.withLock { $0.adopted[name] } }
}

@Suite struct VotersTests {
  @Test func theyStartWhenAllAreThereAndTakeANewFolderInPlaceOfALostOne() async throws {
    let room = Room()
    defer { room.stopAll() }
    let folders = try names.map { _ in try TemporaryFolder() }
    try room.start(names[0], in: folders[0])
    try room.start(names[1], in: folders[1])
    try await Task.sleep(for: .milliseconds(700))
    #expect(room.standing(names[0]) == nil, "one voter is missing")
    try room.start(names[2], in: folders[2])
    let first = try #require(await room.agreement(of: names))
    #expect(first.new.map(\.name) == names)
    #expect(room.standing(names[1])?.longest == .milliseconds(120))

    room.stop(names[2])
    let fresh = try TemporaryFolder()
    try room.start(names[2], in: fresh)
    var second: VotersDocument?
    for _ in 0..<500 where second == nil || second == first {
      second = await room.agreement(of: names)
      try await Task.sleep(for: .milliseconds(10))
    }
    let changed = try #require(second)
    #expect(changed.new.map(\.name) == names && changed.new[..<2] == first.new[..<2] && changed.new[2] != first.new[2])
  }

  @Test func aDocumentOutlivesARestart() async throws {
    let room = Room()
    defer { room.stopAll() }
    let folder = try TemporaryFolder()
    try room.start(names[0], in: folder, wanted: [names[0]])
    let document = try #require(await room.agreement(of: [names[0]]))
    room.stop(names[0])
    try room.start(names[0], in: folder, wanted: [names[0]])
    #expect(room.standing(names[0])?.accepted.document == document, "before anything else is done")
  }

  @Test func aRestoredFolderIsANewVoter() async throws {
    let room = Room()
    defer { room.stopAll() }
    let folders = try names.map { _ in try TemporaryFolder() }
    for (name, folder) in zip(names, folders) { try room.start(name, in: folder) }
    let first = try #require(await room.agreement(of: names))
    // As of before it promised anything.
    room.stop(names[0])
    let text = String(decoding: try Files.read(folders[0].path + "/voters"), as: UTF8.self)
    let old = text.replacing(/"counter" ?: ?\d+/, with: "\"counter\" : 0")
    try Files.replace(folders[0].path + "/voters", with: Array(old.utf8))
    try room.start(names[0], in: folders[0])
    var second: VotersDocument?
    for _ in 0..<500 where second == nil || second == first {
      second = await room.agreement(of: names)
      try await Task.sleep(for: .milliseconds(10))
    }
    let changed = try #require(second)
    #expect(changed.new.map(\.name) == names && changed.new[0] != first.new[0])
  }

  @Test func aSurvivorDecidesAloneAfterARecoveryAndTakesNewMachinesIn() async throws {
    let room = Room()
    defer { room.stopAll() }
    let folders = try names.map { _ in try TemporaryFolder() }
    #expect(throws: StartFailure.self) { try VotersRecovery.open(stateDirectory: folders[0].path) }
    for (name, folder) in zip(names, folders) { try room.start(name, in: folder) }
    let first = try #require(await room.agreement(of: names))
    #expect(room.voters(on: names[0]) == VoterSet(configured: names, recovered: nil))
    room.stopAll()

    do {
      let offline = try VotersRecovery.open(stateDirectory: folders[0].path)
      #expect(offline.node == names[0] && offline.voters == names)
      #expect(throws: StartFailure.self, "an agent has the folder") {
        try VotersRecovery.open(stateDirectory: folders[0].path)
      }
      try offline.keep([names[0]])
    }
    try room.start(names[0], in: folders[0])
    let alone = try #require(room.standing(names[0])?.accepted)
    #expect(alone.ballot.era == Ballot.firstRecordedEra && alone.document == VotersDocument(settled: [first.new[0]]))
    #expect(room.voters(on: names[0]).names == [names[0]] && room.voters(on: names[0]).waiting == Array(names[1...]))
    // One old disk comes back all the same, and follows; the other one is new.
    try room.start(names[1], in: folders[1])
    let fresh = try TemporaryFolder()
    try room.start(names[2], in: fresh)
    var last: VotersDocument?
    for _ in 0..<1_500 where last?.new.count != 3 {
      last = await room.agreement(of: names)
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(last?.new.map(\.name) == names && last?.new[..<2] == first.new[..<2])
    for _ in 0..<500 where names.contains(where: { room.voters(on: $0).isRecovering }) {
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(names.allSatisfy { room.voters(on: $0) == VoterSet(configured: names, recovered: nil) })
  }

  @Test func theEndOfARecoveryNeedsTheSurvivorAndAMajorityOfTheNewVoters() {
    let all: [Voter] = names.map { Voter(name: $0, folder: 1) }
    let alone: VoterSet = VoterSet(configured: names, recovered: VotersDocument(settled: [all[0]]))
    let joint: VoterSet = VoterSet(configured: names, recovered: VotersDocument(old: [all[0]], new: all))
    #expect(alone.hasMajority { $0 == names[0] } && !alone.hasMajority { $0 != names[0] })
    #expect(!joint.hasMajority { $0 == names[0] } && !joint.hasMajority { $0 != names[0] })
    #expect(joint.hasMajority { $0 != names[2] })
  }
}
