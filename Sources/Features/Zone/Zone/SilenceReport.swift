// One member's word to the others about servers that it does not hear. It is repeated, so a member that was away, or lacked a record,
// catches up. The others respond with those of the servers that they hear.

package struct SilenceReport: Codable, Equatable, Sendable {
  /// A frame of the agents' channel holds this many.
  static let maximumServerCount: Int = 128

  var silent: [Serial]
  /// A part of `silent`.
  var lost: [Serial]
  /// A server or an invited machine has reached the sender lately.
  var hasContact: Bool
  /// The sender has had such contact without a gap, so its losses are not the result of its own outage.
  var isWitness: Bool
}
