// The messages between a server and a core member, in the frames of the agents' channel. No message of a server has a field for
// a name: the handshake has proved the only one that it may speak for.

internal import APIModel
internal import Control
internal import Primitives
internal import Zone

enum ZoneFrame {
  /// A server's longer frame ends its connection.
  static let maximumServerByteCount = 2_048
  /// The report of each second, and the core's echo: a frame with the value nil.
  static let alive: [UInt8] = [0, 0, 0, 1, 0]

  static func isAlive(_ body: ArraySlice<UInt8>) -> Bool { body.count == 1 && body.first == 0 }
}

/// The only message of a machine that has shown an invitation.
struct JoinMessage: Codable, Sendable {
  var name: NodeName
  /// A random secret from which the serial is made, so that only this machine can repeat its join.
  var claim: String
  var facts: ServerFacts
  var isDrained: Bool?
}

enum ServerMessage: Codable, Sendable {
  /// Comes first, and again when the facts change.
  case hello(facts: ServerFacts)
  /// `needsMajority`: the server has other members left to ask, so a member without a majority answers `isolated`.
  case ask(id: UInt64, request: ServerRequest, needsMajority: Bool?)
  /// The answer to `reboot`.
  case rebooting(fault: String?)

  /// A server's words must not break a line of the log, or steer a terminal.
  static func printable(_ words: String, limit: Int) -> String {
    String(decoding: words.utf8.filter { (0x20...0x7e).contains($0) }.prefix(limit), as: UTF8.self)
  }
}

enum ServerRequest: Codable, Sendable {
  /// The core refuses a request with `node` or `force`.
  case drain(request: APIDrainRequest)
  case undrain(by: String?)
  case leave
  case show
}

enum CoreMessage: Codable, Sendable {
  /// The answer to a join, once it is on the disk.
  case welcome(serial: Serial, key: ServerKey, standing: ServerStanding)
  /// The answer to `hello`, and news.
  case standing(standing: ServerStanding)
  /// The cluster has a new key.
  case key(key: ServerKey)
  case answer(id: UInt64, answer: CoreAnswer)
  case warning(words: String)
  case reboot
  /// The last message. `isFinal`: the server has to join again. `isLockedOut`: it keeps calling until then, so that the status
  /// names it.
  case dismissed(words: String, isFinal: Bool, isTemporary: Bool? = nil, isLockedOut: Bool? = nil)
}

enum CoreAnswer: Codable, Sendable {
  case drained(answer: APIDrainAnswer)
  case undrained(answer: APIUndrainAnswer)
  case left(warnings: [String]?)
  case shown(server: APIZoneServer, drain: APIDrain?)
  case refused(status: Int, words: String, override: String? = nil)
  /// The member hears no majority, and has changed nothing.
  case isolated
}

struct ServerKey: Codable, Equatable, Sendable {
  var id: String
  /// Hexadecimal.
  var secret: String
}

struct CoreAddress: Codable, Hashable, Sendable {
  var name: NodeName
  var endpoint: Endpoint
}

struct ServerStanding: Codable, Equatable, Sendable {
  var cluster: String
  var core: [CoreAddress]
  var labels: [String]
  var hasDrain: Bool
  /// By the members' names.
  var roles: [String: String]?
}
