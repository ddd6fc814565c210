// The last rolling run in the state folder. The caller's environment may hold secrets, so most of it stays in the run directory,
// which is in memory and in no backup.

internal import APIModel
internal import AgentKit
internal import FoundationEssentials
internal import Intents
internal import Kernel
internal import Primitives
internal import Synchronization
internal import Zone

struct StoredRolling: Codable, Equatable, Sendable {
  static let presentFormat = 1

  var format = presentFormat
  var id: String
  var action: String
  var by: String
  var startedUnixNanoseconds: Int64
  /// Nil for reboots, and once the run is over.
  var command: RollingProgram?
  /// The names of the command's variables that are missing from `command`. In memory, only a reboot leaves any.
  var absentVariables: [String]?
  /// The selected servers that had only a kept key. They may have been terminated, so the run only names them.
  var absent: [RollingTarget]?
  var record: RollingRecord

  /// The run knows its own drains by this author.
  var author: String { DrainOwner.author(ofRun: id) }

  /// For the record of a server that misses the run.
  var title: String {
    let program: Substring = action.split(separator: "/").last ?? ""
    let time: APITime = APITime(unixNanoseconds: startedUnixNanoseconds)
    return "the rolling run of \(time) (\(String(decoding: program.utf8.prefix(40), as: UTF8.self)))"
  }

  var warnings: [String] {
    (absent.map { [$0.map(\.name.text).shortList] } ?? []).map {
      "these servers are cut off or terminated, and miss this run: \($0) (the status names any that return)"
    }
  }
}

final class RollingStore: Sendable {
  private struct Variables: Codable {
    /// Of the run.
    var id: String
    var values: [String: String]
  }

  /// Shells, logins, ssh and sudo set these. They are no secrets, so a run that has no others outlasts a reboot.
  private static let loginVariables: Set<String> = [
    "_", "COLORTERM", "DBUS_SESSION_BUS_ADDRESS", "DISPLAY", "EDITOR", "HOME", "HOSTNAME", "LANG", "LANGUAGE",
    "LESSCLOSE",
    "LESSOPEN", "LOGNAME", "LS_COLORS", "MAIL", "MOTD_SHOWN", "OLDPWD", "PAGER", "PATH", "PWD", "SHELL", "SHLVL",
    "SSH_AUTH_SOCK", "SSH_CLIENT", "SSH_CONNECTION", "SSH_TTY", "SUDO_COMMAND", "SUDO_GID", "SUDO_HOME", "SUDO_UID",
    "SUDO_USER", "TERM", "TMUX", "TMUX_PANE", "TZ", "USER", "AFLOAT_SOCKET",
  ]
  private static let loginPrefixes: [String] = ["LC_", "XDG_"]

  private let file: StateFile<StoredRolling>
  private let variables: StateFile<Variables>
  private let disk: DiskQueue = DiskQueue(label: "rolling")
  /// The content of the next write. Nil removes the file.
  private let latest: Mutex<StoredRolling?> = Mutex(nil)

  init(directory: String, runDirectory: String) {
    file = StateFile(directory + "/rolling.json", onDamage: .refuse, format: StoredRolling.presentFormat)
    variables = StateFile(runDirectory + "/rolling-environment.json", onDamage: .reset)
  }

  var path: String { file.path }

  func read() throws(StateFileError) -> StoredRolling? {
    guard var stored = try file.read().value else { return nil }
    if let kept = try? variables.read().value, kept.id == stored.id {
      stored.command?.environment.merge(kept.values) { $1 }
      stored.absentVariables = nil
    }
    return stored
  }

  /// Sets the content that `write` stores. Nil stands for no run.
  func stage(_ stored: StoredRolling?) { latest.withLock { $0 = stored } }

  /// Returns the cause of a failure. A disk that hangs may still finish the write later.
  func write() async -> String? {
    let fault: String? = await disk.write(wait: .long) { [self] in
      do {
        if let stored: StoredRolling = latest.withLock({ $0 }) {
          try split(stored)
        } else {
          for path in [variables.path, file.path] { try Files.remove(path) }
        }
        return nil
      } catch { return "\(error)" }
    }
    return fault.map {
      "the run could not be recorded: \($0) (free up space in the state directory, or repair its disk)"
    }
  }

  private func split(_ whole: StoredRolling) throws {
    var stored = whole
    let secret = (whole.command?.environment ?? [:]).filter { name, _ in
      !Self.loginVariables.contains(name) && !Self.loginPrefixes.contains(where: name.hasPrefix)
    }
    if secret.isEmpty {
      try Files.remove(variables.path)
    } else {
      try variables.write(Variables(id: stored.id, values: secret))
      for name in secret.keys { stored.command?.environment[name] = nil }
      stored.absentVariables = secret.keys.sorted()
    }
    try file.write(stored)
  }
}
