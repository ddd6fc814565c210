// `auth` of a route. The agent reads password files, so the balancer needs no access to them.

internal import Primitives

package enum AuthConfiguration: Codable, Equatable, Sendable {
  case basic(PasswordFile, realm: String)
  case forward(pool: String, path: String, copy: [String])

  package var pool: String? { if case .forward(let pool, _, _) = self { pool } else { nil } }
  package var passwords: PasswordFile? { if case .basic(let file, _) = self { file } else { nil } }

  /// Whether the first header of `copy` names the user. A credential must not stand in that place of the access log.
  package var copiesUser: Bool {
    guard case .forward(_, _, let copy) = self, let first = copy.first else { return false }
    let words = first.split(whereSeparator: { !$0.isLetter }).map(String.init)
    let ofUsers = ["user", "username", "userid", "name", "email", "mail", "sub", "subject", "login", "uid"]
    return ofUsers.contains(words.last ?? "") || words.suffix(2) == ["user", "id"]
  }

  /// Equal for routes that admit the same requests.
  package var identity: UInt64 {
    switch self {
    case .basic(let file, _): file.digest
    case .forward(let pool, let path, let copy): StableHash.hash(([pool, path] + copy).joined(separator: " "))
    }
  }
}

/// A route's reference to an htpasswd file. The users are in the file's one `PasswordList`.
package struct PasswordFile: Codable, Equatable, Sendable, CustomStringConvertible {
  package let path: String
  package fileprivate(set) var digest: UInt64 = StableHash.hash("")
  package fileprivate(set) var hasUsers: Bool = false
  /// Tells a file without users from an unusable one. Neither admits anybody.
  package fileprivate(set) var isRead: Bool = false

  package init(path: String) { self.path = path }

  package var description: String { "\(path) (content \(StableHash.fold(digest)))" }
}

/// The users of one htpasswd file, however many routes name it.
package struct PasswordList: Codable, Equatable, Sendable, CustomStringConvertible {
  package let file: PasswordFile
  /// Lines of `USER:HASH`.
  package let entries: String

  package init(path: String, entries: String) {
    var file: PasswordFile = PasswordFile(path: path)
    (file.digest, file.hasUsers, file.isRead) = (StableHash.hash(entries), !entries.isEmpty, true)
    (self.file, self.entries) = (file, entries)
  }

  /// A printed configuration must show no hash of a password.
  package var description: String { file.description }
}
