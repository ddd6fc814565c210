// "Leave this service alone": nothing of it is started, stopped or promoted until an operator ends that.

package import Primitives

package struct PauseIntent: Equatable, Sendable {
  package var sinceUnixNanoseconds: Int64
  /// The user and node that asked, for people: `root@n2`.
  package var by: String

  package init(sinceUnixNanoseconds: Int64, by: String) {
    self.sinceUnixNanoseconds = sinceUnixNanoseconds
    self.by = by
  }

  /// A later version may say more; a pause that this one cannot read is a pause all the same.
  init(_ value: IntentValue) {
    self.init(sinceUnixNanoseconds: value["since"].flatMap { Int64($0) } ?? 0, by: value["by"] ?? "")
  }
}

extension IntentKey {
  /// Throws if `service` is not a name.
  package static func pause(of service: String) throws(IntentsFault) -> IntentKey { try IntentKey("pause/\(service)") }
}

extension Intents {
  /// By service.
  package var pauses: [String: PauseIntent] {
    var result: [String: PauseIntent] = [:]
    for (key, register) in registers where key.hasPrefix("pause/") {
      result[String(key.dropFirst(6))] = register.value.map(PauseIntent.init)
    }
    return result
  }

  /// Pauses a service, or ends that (nil).
  package mutating func setPause(
    _ intent: PauseIntent?, of service: String, author: NodeName
  ) throws(IntentsFault) {
    let key = try IntentKey.pause(of: service)
    var value: IntentValue?
    if let intent {
      let by = String(intent.by.prefix(DrainIntent.maximumTextByteCount))
      value = try IntentValue(["since": String(intent.sinceUnixNanoseconds), "by": by], key: key)
    }
    try set(key, to: value, author: author)
  }
}
