// One line of the verdict of `afloat dns setup`.

package struct SetupFinding: Equatable, Encodable, Sendable {
  /// A note is no fault: it tells of something that could not be checked.
  package enum Level: String, Encodable, Sendable { case ok, note, problem }

  package var level: Level
  package var message: String
  package var remedy: String?

  package static func ok(_ message: String) -> Self { Self(level: .ok, message: message) }
  package static func note(_ message: String) -> Self { Self(level: .note, message: message) }
  package static func problem(_ message: String, _ remedy: String?) -> Self {
    Self(level: .problem, message: message, remedy: remedy)
  }
}
