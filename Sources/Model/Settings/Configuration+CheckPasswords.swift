// The passwords with which checks log in to databases. No message repeats the content of such a file.

import Control

extension Configuration {
  private static let maximumCheckPasswordByteCount: Int = 512

  /// With `mayLackFiles` an absent file is only a warning, and with `mustStart` any unusable one. Its checks are then postponed.
  mutating func loadCheckPasswords(mayLackFiles: Bool, mustStart: Bool, read: ReadFile) -> [Problem] {
    var problems: [Problem] = []
    for (path, position) in checkPasswordPositions.sorted(by: { $0.key < $1.key }) {
      do throws(FileFault) {
        let file: FileContents = try read(path, Self.maximumCheckPasswordByteCount + 2)
        let line: [UInt8] = Array(file.bytes.reversed().drop { $0 == 10 || $0 == 13 }.reversed())
        guard (1...Self.maximumCheckPasswordByteCount).contains(line.count), !line.contains(where: { $0 < 32 }),
          let text = String(validating: line, as: UTF8.self)
        else {
          throw FileFault(
            cause: "it must hold one line of 1 to \(Self.maximumCheckPasswordByteCount) bytes", isAbsent: false)
        }
        // An agent that starts still uses a file with the wrong mode, or its pool would have no server.
        checkPasswords[path] = text
        if file.mode & 0o077 != 0 {
          throw FileFault(cause: "others can read it (run chmod 600 \(path))", isAbsent: false)
        }
      } catch {
        let words: String = "the password file \(path) is not acceptable: \(error.cause)"
        if mustStart || error.isAbsent && mayLackFiles {
          warnings.append(words)
        } else {
          problems.append(Problem(position, words))
        }
      }
    }
    for index in pools.indices { pools[index].check.setPasswords(checkPasswords) }
    updateOwnChecks { [checkPasswords] in $0.settings.setPasswords(checkPasswords) }
    return problems
  }
}
