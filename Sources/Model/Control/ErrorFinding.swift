// A server, a side of a split or a whole pool that fails too many requests, as one balancer sees it.

package struct ErrorFinding: Codable, Equatable, Sendable {
  package enum Subject: Codable, Equatable, Sendable {
    case pool, side
    case server(String)
  }

  package var pool: String
  package var subject: Subject
  /// A whole sentence, which names the subject.
  package var message: String

  package init(pool: String, subject: Subject, message: String) {
    self.pool = pool
    self.subject = subject
    self.message = message
  }
}
