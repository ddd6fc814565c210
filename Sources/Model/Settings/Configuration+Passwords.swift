// The htpasswd files of routes. No message repeats a line of such a file, because it may hold a password.

import Control
import Primitives

extension Configuration {
  private static let maximumPasswordFileByteCount = 1 << 20
  /// Of all routes together. Each route has a copy of its file.
  private static let maximumPasswordByteCount = 16 << 20

  /// With `mayLackFiles` an absent file is only a warning, and with `mustStart` any unusable one. Its routes then admit nobody.
  mutating func loadPasswords(mayLackFiles: Bool, mustStart: Bool, read: ReadFile) -> [Problem] {
    var (problems, byteCount): ([Problem], Int) = ([], 0)
    for (path, position) in passwordPositions.sorted(by: { $0.key < $1.key }) {
      do throws(FileFault) {
        let file = try Self.passwords(at: path, read: read)
        if file.entries.isEmpty {
          warnings.append("the password file \(path) has no users, so its routes admit nobody")
        }
        for index in listeners.indices {
          for (place, route) in listeners[index].routes.enumerated() {
            guard case .basic(let named, let realm)? = route.auth, named.path == path else { continue }
            listeners[index].routes[place].auth = .basic(file, realm: realm)
            byteCount += file.entries.utf8.count
          }
        }
        guard byteCount <= Self.maximumPasswordByteCount else {
          throw FileFault(cause: "the password files of all routes total more than 16 MiB", isAbsent: false)
        }
      } catch {
        let words = "cannot use the password file \(path): \(error.cause)"
        if mustStart || error.isAbsent && mayLackFiles {
          warnings.append(words)
        } else {
          problems.append(Problem(position, words))
        }
      }
    }
    return problems
  }

  /// A message for each password file that differs from the one in force.
  package func outdatedPasswords(read: ReadFile) -> [String] {
    let loaded = listeners.flatMap { $0.routes.compactMap(\.auth?.passwords) }
    return passwordPositions.keys.sorted().compactMap { path in
      do throws(FileFault) {
        if loaded.contains(try Self.passwords(at: path, read: read)) { return nil }
        return
          "the password file \(path) has changed, but Afloat still uses the previous version (run afloat apply or afloat reload)"
      } catch {
        let isLocked = loaded.contains(PasswordFile(path: path))
        return
          "cannot use the password file \(path): \(error.cause); its routes admit nobody\(isLocked ? "" : " after the next start")"
      }
    }
  }

  private static func passwords(at path: String, read: ReadFile) throws(FileFault) -> PasswordFile {
    func refusal(_ cause: String) -> FileFault { FileFault(cause: cause, isAbsent: false) }
    let bytes = try read(path, maximumPasswordFileByteCount).bytes
    guard bytes.count <= maximumPasswordFileByteCount else { throw refusal("it is larger than 1 MiB") }
    var (file, users) = (PasswordFile(path: path), Set<Substring>())
    let lines = bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0).split(
      separator: 10, omittingEmptySubsequences: false)
    for (number, raw) in zip(1..., lines) {
      let trimmed = raw.trimmingEnds { $0 <= 32 }
      if trimmed.isEmpty || trimmed.first == UInt8(ascii: "#") { continue }
      guard !trimmed.contains(where: { $0 < 32 }), let line = String(validating: trimmed, as: UTF8.self) else {
        throw refusal("its line \(number) is not plain text (save the file as UTF-8)")
      }
      let user = line.prefix { $0 != ":" }
      let rest = line.dropFirst(user.count + 1)
      // A comment may follow a hash, as in nginx.
      let hash = rest.hasPrefix("{PLAIN}") ? rest : rest.prefix { $0 != ":" }
      guard (1...255).contains(user.utf8.count), isHash(hash) else {
        throw refusal("its line \(number) is not USER:HASH with a supported hash (write it with htpasswd -B)")
      }
      guard users.insert(user).inserted else {
        throw refusal("its line \(number) repeats a user (keep one line for each user)")
      }
      file.entries += "\(user):\(hash)\n"
    }
    file.isRead = true
    return file
  }

  /// The lengths catch a hash that a shell has cut, or that has doubled dollar signs.
  private static func isHash(_ hash: Substring) -> Bool {
    if hash.hasPrefix("{PLAIN}") { return (8...256).contains(hash.utf8.count) }
    if hash.hasPrefix("{SHA}") { return hash.count == 33 }
    let parts = hash.split(separator: "$", omittingEmptySubsequences: false)
    guard let last = parts.last, hash.count <= 256,
      last.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "./".contains($0)) })
    else { return false }
    // Traditional DES has no prefix.
    if parts.count == 1 { return last.count == 13 }
    let lengths: [Substring: Int] = ["2a": 53, "2b": 53, "2y": 53, "apr1": 22, "1": 22, "5": 43, "6": 86, "y": 43]
    guard parts.count >= 4, parts[0].isEmpty, lengths[parts[1]] == last.count else { return false }
    // htpasswd has the same limit. A higher cost would block all other sign-ins for minutes.
    return parts[1].first != "2" || (4...17).contains(Int(parts[2]) ?? 0)
  }
}
