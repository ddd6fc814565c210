// After the loss of a majority for good nobody can agree on anything, and no program can know that the others are gone: an operator
// says so. The document that is written here has a higher era than any other, so every agent that meets this one takes it over.

package import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Quorum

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
    guard let accepted = store.state.acceptor.accepted else {
      throw StartFailure("nothing to recover: the voters have never agreed on the voter set (start all of them once)")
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
      try store.update { state in
        let era = max(state.acceptor.promised, accepted.ballot).era
        let ballot = Ballot(era: era &+ 1, counter: 1, proposer: state.folder)
        _ = state.acceptor.accept(AcceptedDocument(ballot: ballot, document: VotersDocument(settled: voters)))
      }
    }
  }
}

private final class FolderLock: Sendable {
  private let file: FileDescriptor
  init(_ file: consuming FileDescriptor) { self.file = file }
}
