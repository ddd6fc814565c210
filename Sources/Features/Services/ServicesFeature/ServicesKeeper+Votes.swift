// The messages between the members' lanes, and the voters whose votes count in them.

internal import Control
package import Primitives
package import Quorum
package import Services
internal import Synchronization

extension ServicesKeeper {
  package func receive(_ message: ServiceMessage, of service: String, from peer: NodeName, _ mark: VoteMark) {
    if case .removing = message, isWithout(service) { return confirmRemoval(of: service, to: peer) }
    state.withLock { state in
      if mark.folder != 0, state.folders[peer] != mark.folder {
        state.folders[peer] = mark.folder
        settle(&state)
      }
      // By a newer document others vote as well. This node is about to hear of it, and whoever asks asks again.
      if message.isVote, mark.ballot > state.standing?.accepted.ballot ?? .none { return }
      if let ballot = state.transfers[service]?.ballot, mark.ballot >= ballot {
        state.transfers[service]?.hear(message, from: peer)
      }
      state.lanes[service]?.post(.message(message, from: peer))
    }
  }

  private func isWithout(_ service: String) -> Bool {
    state.withLock { $0.isRunning && !$0.settings.services.contains { $0.name == service } }
  }

  /// The service has ended here, so only the disk knows the last record. A damaged one proves nothing.
  private func confirmRemoval(of service: String, to peer: NodeName) {
    guard !service.contains("/"), let store = try? ServiceStore(directory: directory, service: service) else { return }
    send(.removed(store.stored.accepted?.stamp), of: service, to: peer)
  }

  /// Removed services that may leave this node now. One without a lane has nothing to keep.
  var endedServices: [String] {
    state.withLock { state in
      guard state.isRunning, !state.isStopping else { return [] }
      return state.settings.ending.filter { state.lanes[$0]?.hasEnded ?? true }.sorted()
    }
  }

  func send(_ message: ServiceMessage, of service: String, to node: NodeName) {
    let (me, mark) = state.withLock { state in
      (
        state.settings.node,
        VoteMark(folder: state.standing?.folder ?? 0, ballot: state.standing?.accepted.ballot ?? .none)
      )
    }
    if node == me { receive(message, of: service, from: me, mark) } else { around.send(service, message, node, mark) }
  }

  /// Between two lists of voters: whether the new ones know what the old ones know of each service. Goes on with it, if not.
  package func isHandedOver(_ document: AcceptedDocument) -> Bool {
    let questions = state.withLock { state in
      state.settings.services.compactMap { service -> (String, ServiceMessage)? in
        if state.settings.ending.contains(service.name) { return nil }
        let lists = Self.lists(state)
        if state.transfers[service.name]?.ballot != document.ballot || state.transfers[service.name]?.lists != lists {
          state.transfers[service.name] = RecordTransfer(lists, document.ballot)
        }
        return state.transfers[service.name]?.question.map { (service.name, $0) }
      }
    }
    for (service, question) in questions {
      for voter in Set(document.document.old + document.document.new).map(\.name) {
        send(question, of: service, to: voter)
      }
    }
    return questions.isEmpty
  }

  /// The voters' lists with those whose votes can be had.
  static func lists(_ state: borrowing State) -> VoterLists {
    guard let standing = state.standing else { return VoterLists([]) }
    var folders = state.folders
    folders[state.settings.node] = standing.folder
    // One that has not been heard says with its first vote from which folder it comes.
    func heard(_ voters: [Voter]) -> [NodeName] {
      voters.filter { folders[$0.name] ?? $0.folder == $0.folder }.map(\.name)
    }
    let document = standing.accepted.document
    let (old, new) = (heard(document.old), heard(document.new))
    var lists: VoterLists = VoterLists(
      old: old, new: new, oldMissing: document.old.count - old.count, newMissing: document.new.count - new.count)
    if standing.accepted.ballot.era >= Ballot.firstRecordedEra { lists.era = standing.accepted.ballot.era }
    return lists
  }

  /// Whether the voters are known, and have no majority without these members.
  func lacksMajority(without dead: [NodeName]) -> Bool {
    let lists = state.withLock { Self.lists($0) }
    return !lists.old.isEmpty && !lists.isQuorum(Set(lists.old + lists.new).subtracting(dead))
  }
}

extension ServiceMessage {
  /// It counts for a majority.
  fileprivate var isVote: Bool {
    switch self {
    case .sealed, .written, .known, .kept, .removed: true
    default: false
    }
  }
}
