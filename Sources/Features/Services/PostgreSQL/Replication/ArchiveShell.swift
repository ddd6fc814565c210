// Runs `archive_command` and `restore_command` as the server would: in its directory, and with its environment.

internal import Primitives

struct ArchiveShell: Sendable {
  var data: String
  var postmaster: Int32

  /// The command gets the server's environment. pgBackRest's asynchronous mode would wait for a `.ready` file.
  private static let script = """
    while IFS= read -rd '' pair; do [[ $pair == [A-Za-z_]*=* ]] && export "$pair"; done < "/proc/$1/environ"
    export PGBACKREST_ARCHIVE_ASYNC=n
    cd "$2" && exec /bin/sh -c "$3"
    """

  func run(_ command: String, within limit: TimeSpan) throws(HookEnd) {
    try DebianCluster.run(
      "/bin/bash", ["-c", Self.script, "archive", "\(postmaster)", data, command], within: limit, as: "archive_command")
  }

  /// As PostgreSQL does: `%p` is the path, `%f` the name, and `%%` a percent sign.
  static func expand(_ command: String, name: String, path: String) -> String {
    command.split(separator: "%%", omittingEmptySubsequences: false)
      .map { $0.replacing("%f", with: name).replacing("%p", with: path) }.joined(separator: "%")
  }
}
