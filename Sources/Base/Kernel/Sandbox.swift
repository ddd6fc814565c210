// The limits of afloat.service, as the agent's programs meet them. The kernel's own messages do not name the unit.

internal import Glibc
package import Primitives

package enum Sandbox {
  package static let remedy =
    "blocked by the sandbox of afloat.service: run the program through `systemd-run --wait`, "
    + "or relax the sandbox with `systemctl edit afloat`"

  /// This process runs in the package's unit.
  package static var isInForce: Bool {
    let groups = String(decoding: (try? Files.read("/proc/self/cgroup", limit: 4_096)) ?? [], as: UTF8.self)
    return groups.split(whereSeparator: \.isNewline).contains { $0.hasSuffix("/afloat.service") }
  }

  /// The command that runs a program without these limits, and waits for it. Its output then goes to the journal.
  /// It needs no D-Bus and no other unit, so it also works while the machine shuts down.
  package static func leaving(for path: String, environment: [String], timeout: TimeSpan?) -> [String] {
    guard isInForce else { return [path] }
    let properties: [String] = [
      "DefaultDependencies=no", "IgnoreSIGPIPE=no", "SyslogIdentifier=afloat-hook",
      // Daemons that the program starts outlive it.
      timeout == nil ? "KillMode=process" : "KillMode=mixed",
      "TimeoutStartSec=\(timeout.map { "\($0.milliseconds)ms" } ?? "infinity")",
    ]
    // systemd would expand a $ in the path, and refuse a script without #!.
    return [
      "/usr/bin/systemd-run", "--quiet", "--collect", "--service-type=oneshot", "--description=Afloat, hook of a VIP",
    ]
      + properties.map { "--property=\($0)" } + (environment + ["AFLOAT_HOOK=\(path)"]).map { "--setenv=\($0)" }
      + ["--", "/bin/sh", "-c", "exec \"$$AFLOAT_HOOK\""]
  }

  /// A line of a program's output, with the remedy if it tells of one of those limits.
  package static func explained(_ line: String) -> String { isCause(of: line) ? "\(line) (\(remedy))" : line }

  package static func isCause(of line: String) -> Bool {
    let signs = ["ead-only file system", "Bad system call", "permission denied on key", "failed mount system call"]
    // String's own search would link the library of regular expressions into the elector and the balancer.
    let isSign = line.withCString { text in signs.contains { strstr(text, $0) != nil } }
    return (isSign || line.hasPrefix("mount: ") && line.hasSuffix("permission denied.")) && isInForce
  }

  /// A forbidden system call ends a program by SIGSYS, which a shell reports as an exit status.
  static func hasEnded(_ ending: ProcessEnding) -> Bool {
    [.signalled(SIGSYS), .exited(128 + SIGSYS)].contains(ending) && isInForce
  }
}
