// The writer of a pool with `balance: one`.

package struct APIWriter: Codable, Equatable, Sendable {
  /// Null before the first choice.
  @OrNull package var server: String?
  @OrNull package var since: APITime?
  /// The cause of the last change.
  package var cause: String
  /// This node has the voters' lease, so it may forward to the writer.
  package var confirmed: Bool

  package init(server: String?, since: APITime?, cause: String, confirmed: Bool) {
    (self.server, self.since, self.cause, self.confirmed) = (server, since, cause, confirmed)
  }
}
