// What agents tell each other. Values travel as `MessageCoding`: fields and cases may be added, an unknown case is skipped
// by older versions.

package import APIModel
package import Control
package import Intents
package import Primitives
internal import Quorum

package enum ChannelMessage: Codable, Equatable, Sendable {
  /// The first message of both sides.
  case hello(ChannelHello)
  /// Intents to merge: the whole document or a part of it.
  case intents(Intents)
  /// What a node holds and serves; on changes, and at least every second.
  case report(NodeReport)
  /// Answered by `answer` with the same number. The part that knows the command decodes it.
  case command(id: UInt64, MessageValue)
  case answer(id: UInt64, ChannelAnswer)
  /// Nothing else was said for a while.
  case keepAlive
  /// A received message of any other kind: a part's own, or one of a later version.
  case other(MessageValue)

  private enum CodingKeys: CodingKey { case hello, intents, report, command, answer, keepAlive }
}

package struct ChannelHello: Codable, Equatable, Sendable {
  package var node: NodeName
  /// Software version, for people.
  package var version: String
  package var intentsDigest: UInt64
  /// Release 0.3.0 sends none.
  package var level: ProtocolLevel? = .current

  package init(node: NodeName, version: String, intentsDigest: UInt64) {
    self.node = node
    self.version = version
    self.intentsDigest = intentsDigest
  }
}

package enum ChannelAnswer: Codable, Equatable, Sendable {
  /// On the disk; the digest of the whole document there.
  case recorded(digest: UInt64)
  case moved(APIMoveAnswer)
  case reloaded(APIReloadAnswer)
  /// The drains that are known there; nil while somebody else decides.
  case drainTurn(Intents?)
  /// `status` as in HTTP.
  case refused(status: Int, APIError)
  /// Of a type that the command's part knows.
  case value(MessageValue)

  package init(encoding value: some Encodable) throws { self = .value(try MessageCoding.value(of: value)) }

  package func decoded<Value: Decodable>(as type: Value.Type) -> Value? {
    if case .value(let value) = self { try? MessageCoding.decode(type, from: value) } else { nil }
  }

  package static func refusal(_ refusal: Refusal) -> Self { .refused(status: refusal.status, refusal.body) }

  /// Nil unless the peer has refused.
  package var refusal: Refusal? {
    guard case .refused(let status, let error) = self else { return nil }
    return Refusal(Refusal.Kind(rawValue: status), error.error, override: error.override)
  }
}
