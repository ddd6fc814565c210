// Root runs only programs that only root can change. That includes every directory and link on the way to a program, its
// interpreter, and the programs that a script of `afloat import` starts.

internal import Glibc
package import Primitives

package struct ProgramOwnership {
  /// The kernel's limit for one path. A longer chain is an error.
  private static let maximumLinks: Int = 40
  /// Only so many bytes of a script are read.
  private static let scriptByteCount: Int = 64 * 1024

  /// The owner of / can replace the agent anyway. In a user namespace, the host's root appears under that number.
  private let trusted: [uid_t]
  private var owner: (user: uid_t, cause: String)?
  /// No single user controls the program.
  private var sharing: String?
  private var lookupError: String?
  /// The text of a script of `afloat import`, which only root may read.
  private var importedText: String?

  /// - Parameter command: an absolute path, and its arguments.
  private init(_ command: [String]) {
    var root = stat()
    trusted = [0, geteuid(), stat("/", &root) == 0 ? root.st_uid : 0]
    inspect(command[0], depth: 0)
    for path in ScriptWords.programs(ofCommand: command).dropFirst() where Files.exists(path) {
      inspect(path, depth: 1)
    }
  }

  /// Nil for a safe program, and for a missing one.
  package static func exposure(of command: [String]) -> ProgramExposure? {
    let found = ProgramOwnership(command)
    guard found.lookupError == nil else { return nil }
    return found.sharing.map { ProgramExposure(cause: $0) }
      ?? found.owner.map { ProgramExposure(cause: $0.cause, owner: Users.name($0.user)) }
  }

  /// Why root must not run the command now. Another user could create a missing program before its start, so that counts too.
  package static func refusal(of command: [String]) -> String? { ProgramOwnership(command).refusal }

  private var refusal: String? { lookupError ?? sharing ?? owner?.cause }

  /// The command line that runs a script as root if that is safe, or else as its owner.
  fileprivate static func leastPrivileged(_ command: [String]) throws(ProgramRefusal) -> [String] {
    let found = ProgramOwnership(command)
    if let cause: String = found.lookupError ?? found.sharing { throw ProgramRefusal(cause: cause) }
    guard let user: uid_t = found.owner?.user else { return command }
    let groups: [String] =
      Users.primaryGroup(ofUser: user).map { ["--regid=\($0)", "--init-groups"] } ?? [
        "--regid=65534", "--clear-groups",
      ]
    let words: [String] = found.importedText.map { ["/bin/sh", "-c", $0] + command } ?? command
    return ["/usr/bin/setpriv", "--reuid=\(user)", "--inh-caps=-all"] + groups + ["--"] + words
  }

  /// - Parameter depth: 0 for the configured program, 1 for one that it starts, 2 for that one's interpreter.
  private mutating func inspect(_ path: String, depth: Int) {
    walk(path)
    guard refusal == nil, depth < 2,
      let bytes: [UInt8] = try? Files.readWithMode(path, limit: Self.scriptByteCount).bytes,
      bytes.starts(with: "#!".utf8)
    else { return }
    let text = String(decoding: bytes, as: UTF8.self)
    if depth == 0, ScriptWords.isImported(text) { importedText = text }
    for other in ScriptWords.programs(ofScript: text) where Files.exists(other) { inspect(other, depth: depth + 1) }
  }

  /// Resolves the path as the kernel does, and judges each step.
  private mutating func walk(_ path: String) {
    var (rest, passed, links): ([Substring], [Substring], Int) = (path.split(separator: "/").reversed(), [], 0)
    while let name: Substring = rest.popLast() {
      if name == ".." { _ = passed.popLast() }
      if name == "." || name == ".." { continue }
      let here: String = "/" + (passed + [name]).joined(separator: "/")
      var status = stat()
      guard lstat(here, &status) == 0 else { return lookupError = SystemError.last("look at \(here)").cause }
      judge(here, status)
      guard status.st_mode & S_IFMT == S_IFLNK else {
        passed.append(name)
        continue
      }
      links += 1
      var room = [UInt8](repeating: 0, count: 4096)
      let count: Int = readlink(here, &room, room.count)
      guard count > 0, links <= Self.maximumLinks else { return lookupError = "cannot follow the link \(here)" }
      let target = String(decoding: room[..<count], as: UTF8.self)
      if target.hasPrefix("/") { passed = [] }
      rest += target.split(separator: "/").reversed()
    }
  }

  private mutating func judge(_ path: String, _ status: stat) {
    let (type, isRoots): (mode_t, Bool) = (status.st_mode & S_IFMT, trusted.contains(status.st_uid))
    if !isRoots, status.st_uid != owner?.user {
      let cause: String =
        "\(path) belongs to \(Users.name(status.st_uid)) (chown \(type == S_IFLNK ? "-h " : "")root \(path))"
      if owner == nil { owner = (status.st_uid, cause) } else { sharing = sharing ?? cause }
    }
    // A link's mode means nothing. In a sticky directory, only an entry's owner can replace it.
    guard sharing == nil, type != S_IFLNK, type != S_IFDIR || status.st_mode & S_ISVTX == 0 else { return }
    if status.st_mode & S_IWOTH != 0 {
      sharing = "everybody can write to \(path) (chmod go-w \(path))"
    } else if status.st_mode & S_IWGRP != 0, isRoots {
      // Another owner may share its own privileges with its group.
      sharing = "its group can write to \(path) (chmod g-w \(path))"
    }
  }
}

package struct ProgramRefusal: Error, CustomStringConvertible {
  package let cause: String
  package var description: String { cause }
}

extension ProgramEnvironment {
  /// The `PATH` of every program that the configuration names.
  package static let searchPath: String = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

  /// Why root must not run this hook; nil if it may.
  package func refusal(ofHook path: String) -> String? {
    exempt.contains([path]) ? nil : ProgramOwnership.refusal(of: [path])
  }

  /// The command line for a requirement's script, which runs as its owner.
  package func command(ofRequirement words: [String]) throws(ProgramRefusal) -> [String] {
    exempt.contains(words) ? words : try ProgramOwnership.leastPrivileged(words)
  }
}
