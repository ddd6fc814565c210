// Something that has come from another member's agent, as the parts get it.

package import Control
package import Primitives

package struct PeerEvent: Sendable {
  package enum Kind: Sendable {
    case connected(ChannelHello)
    case disconnected
    /// `Cluster.reports` has it already.
    case report(NodeReport)
    case message(MessageValue)
    case command(MessageValue, PeerReply)
  }

  package let peer: NodeName
  package let kind: Kind

  package init(_ kind: Kind, from peer: NodeName) {
    self.kind = kind
    self.peer = peer
  }

  /// Nil unless the event is a message of this type.
  package func message<Message: Decodable>(_ type: Message.Type) -> Message? {
    guard case .message(let value) = kind else { return nil }
    return try? MessageCoding.decode(type, from: value)
  }

  /// Nil unless the event is a command of this type. A command that no part knows gets no answer.
  package func command<Command: Decodable>(_ type: Command.Type) -> (command: Command, reply: PeerReply)? {
    guard case .command(let value, let reply) = kind else { return nil }
    return (try? MessageCoding.decode(type, from: value)).map { ($0, reply) }
  }
}

/// The way back to the peer that waits for the answer to a command.
package struct PeerReply: Sendable {
  package let id: UInt64
  private let peer: NodeName
  private let link: ClusterLink

  package init(to id: UInt64, of peer: NodeName, by link: ClusterLink) {
    self.id = id
    self.peer = peer
    self.link = link
  }

  package func send(_ answer: ChannelAnswer) { link.send(.answer(id: id, answer), to: peer) }

  /// Answers from a task of its own, so that other messages do not wait.
  package func send(after work: @escaping @Sendable () async throws -> ChannelAnswer) {
    Task {
      do { send(try await work()) } catch { send(.refusal(error as? Refusal ?? Refusal(.unavailable, "\(error)"))) }
    }
  }
}
