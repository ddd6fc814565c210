// After the loss of a majority for good nobody can agree on anything, and no program can know that the others are gone: an operator
// says so. The document that is written here has a higher era than any other, so every agent that meets this one takes it over.

package import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Quorum
internal import Settings

package enum VotersRecovery {
  /// Keeps the agent from starting as long as the result lives. Throws `StartFailure` where there is nothing to recover.
  package static func open(stateDirectory: String) throws -> OfflineVoters {
    let lock: FolderLock
    let store: VotersStore
    do {
      guard try Files.readIfThere(stateDirectory + "/voters", limit: VotersStore.maximumByteCount) != nil else {
        throw StartFailure("\(stateDirectory) has no voters file (name the agent's state directory with --state-dir)")
      }
      guard let taken = try Files.lock(stateDirectory + "/afloat.lock") else {
        throw StartFailure("the agent is running (stop it first)")
      }
      lock = FolderLock(taken)
      store = try VotersStore(directory: stateDirectory)
    } catch let error as SystemError {
      throw StartFailure("\(error)")
    }
    if let warning = store.warning { throw StartFailure(warning) }
    guard let accepted = store.state.acceptor.accepted, store.state.longestLease > .zero else {
      return try byConfiguration(in: stateDirectory, store, lock)
    }
    let known = Set(accepted.document.old + accepted.document.new).sorted()
    guard let own = known.first(where: { $0.folder == store.state.folder }) else {
      let others = known.map(\.name.text).joined(separator: ", ")
      throw StartFailure("this node is not an accepted voter: run the recovery on another node (voters: \(others))")
    }
    return OfflineVoters(
      node: own.name, voters: Set(known.map(\.name)).sorted(),
      areQuorum: { names in accepted.document.isQuorum { names.contains($0.name) } }
    ) { names in
      _ = lock
      // A member whose folder is being replaced votes from the new one.
      let voters = names.compactMap { name in
        name == own.name ? own : (accepted.document.new + accepted.document.old).first { $0.name == name }
      }
      try store.beginEra(with: voters)
    }
  }

  /// Without leases the voters keep no document, or none that has to be current. The last accepted file then lists them.
  private static func byConfiguration(in stateDirectory: String, _ store: VotersStore, _ lock: FolderLock) throws
    -> OfflineVoters
  {
    let history: ConfigurationHistory = ConfigurationHistory(directory: stateDirectory)
    guard let entry: ConfigurationHistory.Entry = try? history.entries().last,
      let file: Configuration = try? Configuration.parse(history.bytes(of: entry), file: "afloat.yaml"),
      let configured: [NodeName] = file.cluster?.voterNames
    else { throw StartFailure("\(stateDirectory) has no configuration of a cluster (start and stop the agent once)") }
    // This node may have lost its disk, and with it an earlier recovery and the records of the services' leaders.
    guard file.services.isEmpty, file.vips.with(.leaseHolder).isEmpty else {
      throw StartFailure(
        "this node has never been an accepted voter: run the recovery on another node, or start all voters once")
    }
    let node: NodeName = try StoredName(in: stateDirectory).name ?? file.nodeName(option: nil, hostname: Host.name)
    guard configured.contains(node) else {
      throw StartFailure(
        "this node is no voter: run the recovery on another node (voters: \(configured.map(\.text).shortList))")
    }
    let document: VotersDocument? = store.state.acceptor.accepted?.document
    let agreed: [NodeName] = document.map { ($0.old + $0.new).map(\.name) } ?? []
    // During a recovery only the document counts, as in `VoterSet`.
    let isRecovering: Bool = store.state.recovered != nil
    var offline: OfflineVoters = OfflineVoters(
      node: node, voters: Set(configured + agreed).sorted(),
      areQuorum: { names in
        (isRecovering || 2 * configured.count(where: names.contains) > configured.count)
          && document?.isQuorum { names.contains($0.name) } != false
      }
    ) { _ in
      _ = lock
      try store.beginEra(with: [Voter(name: node, folder: store.state.folder)])
    }
    offline.votesAlone = true
    return offline
  }
}

extension VotersStore {
  fileprivate func beginEra(with voters: [Voter]) throws {
    try update { state in
      let era: UInt32 = max(state.acceptor.promised.era, state.finishedEra ?? 0)
      let ballot = Ballot(era: max(era &+ 1, Ballot.firstRecordedEra), counter: 1, proposer: state.folder)
      _ = state.acceptor.accept(AcceptedDocument(ballot: ballot, document: VotersDocument(settled: voters)))
    }
  }
}

private final class FolderLock: Sendable {
  private let file: FileDescriptor
  init(_ file: consuming FileDescriptor) { self.file = file }
}
