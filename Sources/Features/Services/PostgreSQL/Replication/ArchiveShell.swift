// Runs `archive_command` and `restore_command` as the server would: as its user, in its directory, with its environment.

internal import Kernel
internal import Primitives

struct ArchiveShell: Sendable {
  var data: String
  var postmaster: Int32

  /// The command gets the server's environment, which is read only after the change of user. pgBackRest's asynchronous mode would
  /// wait for a `.ready` file.
  private static let script = """
    while IFS= read -rd '' pair; do [[ $pair == [A-Za-z_]*=* ]] && export "$pair"; done < "/proc/$1/environ"
    export PGBACKREST_ARCHIVE_ASYNC=n
    cd "$2" && exec /bin/sh -c "$3"
    """

  private func words(_ command: String) -> [String] {
    ["/bin/bash", "-c", Self.script, "archive", "\(postmaster)", data, command]
  }

  func run(_ command: String, within limit: TimeSpan) throws(HookEnd) {
    try DebianCluster.run(
      "/usr/sbin/runuser", ["-u", "postgres", "--"] + words(command), within: limit, as: "archive_command")
  }

  /// The agent's sandbox has /home and /usr read-only, so a command that fails gets a second attempt as a unit of its own.
  func runAnywhere(_ command: String, within limit: TimeSpan) throws(HookEnd) {
    do throws(HookEnd) { try run(command, within: limit) } catch {
      let unit = [
        "--quiet", "--collect", "--service-type=oneshot", "--uid=postgres", "--description=Afloat, WAL archive",
        "--property=TimeoutStartSec=\(limit.nanoseconds / 1_000_000_000)", "--",
      ]
      // systemd would expand variables.
      let escaped = words(command).map { $0.unicodeScalars.map { $0 == "$" ? "$$" : String($0) }.joined() }
      if (try? DebianCluster.run("/usr/bin/systemd-run", unit + escaped, within: limit)) == nil { throw error }
    }
  }

  /// As PostgreSQL does: `%p` is the path, `%f` the name, and `%%` a percent sign.
  static func expand(_ command: String, name: String, path: String) -> String {
    var (text, rest) = ("", command[...])
    while let character = rest.popFirst() {
      let replacement = character == "%" ? ["p": path, "f": name, "%": "%"][rest.prefix(1)] : nil
      if replacement != nil { rest.removeFirst() }
      text += replacement ?? String(character)
    }
    return text
  }
}
