// The htpasswd files of routes. No message repeats a line of such a file, because it may hold a password.

package import Control
import Primitives

extension Configuration {
  /// Of all files together. A file counts once, however many routes name it.
  private static let maximumPasswordByteCount = 16 << 20

  /// With `mayLackFiles` an absent file is only a warning, and with `mustStart` any unusable one. Its routes then admit nobody.
  mutating func loadPasswords(mayLackFiles: Bool, mustStart: Bool, read: ReadFile) -> [Problem] {
    var (problems, byteCount): ([Problem], Int) = ([], 0)
    var files: [String: PasswordFile] = [:]
    for (path, position) in passwordPositions.sorted(by: { $0.key < $1.key }) {
      do throws(FileFault) {
        let excess = FileFault(cause: "the password files total more than 16 MiB", isAbsent: false)
        guard byteCount <= Self.maximumPasswordByteCount else { throw excess }
        let list: PasswordList = try PasswordList(path: path, read: read)
        byteCount += list.entries.utf8.count
        guard byteCount <= Self.maximumPasswordByteCount else { throw excess }
        if !list.file.hasUsers { warnings.append("the password file \(path) has no users, so its routes admit nobody") }
        passwordLists.append(list)
        files[path] = list.file
      } catch {
        let words = "cannot use the password file \(path): \(error.cause)"
        if mustStart || error.isAbsent && mayLackFiles {
          warnings.append(words)
        } else {
          problems.append(Problem(position, words))
        }
      }
    }
    for index in listeners.indices where !files.isEmpty {
      for (place, route) in listeners[index].routes.enumerated() {
        guard case .basic(let named, let realm)? = route.auth, let file = files[named.path] else { continue }
        listeners[index].routes[place].auth = .basic(file, realm: realm)
      }
    }
    return problems
  }

  /// By path.
  var loadedPasswords: [String: PasswordFile] {
    Dictionary(passwordLists.map { ($0.file.path, $0.file) }) { first, _ in first }
  }

  /// A message for each password file that differs from the one in force. `current` returns the state of the file at a path.
  package func outdatedPasswords(_ current: (String) -> Result<PasswordFile, FileFault>) -> [String] {
    let loaded: [String: PasswordFile] = loadedPasswords
    return passwordPositions.keys.sorted().compactMap { path in
      switch current(path) {
      case .success(let file):
        file == loaded[path]
          ? nil
          : "the password file \(path) has changed, but Afloat still uses the previous version (run afloat apply or afloat reload)"
      case .failure(let error):
        "cannot use the password file \(path): \(error.cause); its routes admit nobody"
          + (loaded[path] == nil ? "" : " after the next start")
      }
    }
  }
}

extension PasswordFile {
  /// The state of the file on the disk.
  package static func current(at path: String, read: ReadFile) -> Result<PasswordFile, FileFault> {
    do throws(FileFault) { return .success(try PasswordList(path: path, read: read).file) } catch {
      return .failure(error)
    }
  }
}

extension PasswordList {
  private static let maximumByteCount = 1 << 20

  fileprivate init(path: String, read: ReadFile) throws(FileFault) {
    func refusal(_ cause: String) -> FileFault { FileFault(cause: cause, isAbsent: false) }
    let bytes = try read(path, Self.maximumByteCount).bytes
    guard bytes.count <= Self.maximumByteCount else { throw refusal("it is larger than 1 MiB") }
    var (entries, users) = ("", Set<Substring>())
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
      guard (1...255).contains(user.utf8.count), Self.isHash(hash) else {
        throw refusal("its line \(number) is not USER:HASH with a supported hash (write it with htpasswd -B)")
      }
      guard users.insert(user).inserted else {
        throw refusal("its line \(number) repeats a user (keep one line for each user)")
      }
      entries += "\(user):\(hash)\n"
    }
    self.init(path: path, entries: entries)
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
