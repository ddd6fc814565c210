// The folder in which the agent keeps what must outlive it: drains, orders to servers, switched routes, accepted configurations and
// events.

package import Kernel

package enum StateFolderLook {
  /// The log of events alone takes up to 16 MiB.
  private static let comfortableByteCount: UInt64 = 32 << 20
  /// With less even a drain may not be recorded.
  private static let leastByteCount: UInt64 = 1 << 20
  private static let inMemory = ["tmpfs", "ramfs"]

  static func look(_ path: String) -> [Finding] {
    do throws(SystemError) {
      if let facts = try FolderFacts.look(path) {
        return judge(facts, path, exists: true, user: Privileges.effectiveUser, name: Users.name)
      }
      // The agent makes it, and all that leads to it.
      var parent = path
      while let slash = parent.lastIndex(of: "/") {
        parent = String(parent[..<slash])
        guard let facts = try FolderFacts.look(parent.isEmpty ? "/" : parent) else { continue }
        return judge(facts, path, exists: false, user: Privileges.effectiveUser, name: Users.name)
      }
      return []
    } catch {
      return [Finding(.state, .failure, "\(error)", "give the agent another directory with --state-dir")]
    }
  }

  /// - Parameters:
  ///   - facts: of the folder, or of the one in which it will be made.
  ///   - user: runs the doctor, and as a rule the agent.
  package static func judge(
    _ facts: FolderFacts, _ path: String, exists: Bool, user: UInt32, name: (UInt32) -> String
  ) -> [Finding] {
    guard facts.isFolder else {
      return [
        Finding(
          .state, .failure, "\(path) is not a directory",
          "remove it, or give the agent another directory with --state-dir")
      ]
    }
    if facts.isReadOnly {
      return [
        Finding(
          .state, .failure, "\(path) is on a file system that is mounted read-only",
          "remount it read-write, or give the agent another directory with --state-dir")
      ]
    }
    if let fault = facts.fault {
      return [
        Finding(
          .state, user == 0 ? .failure : .note, "user \(name(user)) cannot write in \(path): \(fault)",
          user == 0
            ? "give the agent another directory with --state-dir"
            : "the agent runs as root, so run `afloat doctor` as root too")
      ]
    }
    var findings = exists ? judgeOwner(facts, path, user, name) : []
    findings += judgeRoom(facts, path)
    if let system = facts.fileSystem, inMemory.contains(system) {
      findings.append(
        Finding(
          .state, .warning,
          "\(path) is in memory (\(system)): a reboot loses drains, overrides and events",
          "give the agent a directory on a disk with --state-dir"))
    }
    if findings.isEmpty {
      let state = exists ? "can be written" : "will be created when the agent starts"
      findings.append(Finding(.state, .ok, "\(path) \(state) (\(size(facts.freeByteCount)) free)"))
    }
    return findings
  }

  private static func judgeOwner(
    _ facts: FolderFacts, _ path: String, _ user: UInt32, _ name: (UInt32) -> String
  ) -> [Finding] {
    // Only root can tell that the owner is a wrong one: its agent runs as root.
    if user == 0, facts.owner != 0 {
      return [
        Finding(
          .state, .warning,
          "\(path) belongs to \(name(facts.owner)), who can change the drains and overrides of this node",
          "chown -R root: \(path)")
      ]
    }
    if facts.mode & 0o022 != 0 {
      return [
        Finding(.state, .warning, "users other than its owner may change files in \(path)", "chmod 700 \(path)")
      ]
    }
    return []
  }

  private static func judgeRoom(_ facts: FolderFacts, _ path: String) -> [Finding] {
    guard facts.freeByteCount < comfortableByteCount else { return [] }
    let isFull = facts.freeByteCount < leastByteCount
    return [
      Finding(
        .state, isFull ? .failure : .warning,
        "\(size(facts.freeByteCount)) are free for \(path): \(isFull ? "drains and events cannot be kept" : "events need up to 16 MiB")",
        "free some space there, or give the agent another directory with --state-dir")
    ]
  }

  private static func size(_ byteCount: UInt64) -> String {
    byteCount >= 10 << 30
      ? "\(byteCount >> 30) GiB" : byteCount >= 10 << 20 ? "\(byteCount >> 20) MiB" : "\(byteCount >> 10) KiB"
  }
}
