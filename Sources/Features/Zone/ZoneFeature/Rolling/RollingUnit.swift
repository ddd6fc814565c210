// Under afloat.service, the command of a rolling run gets a unit of its own, so that the agent's sandbox does not limit it.

internal import Kernel
internal import Primitives

struct RollingUnit {
  /// The directory, the environment and the command come on standard input, since all users can read a unit's properties.
  /// Its output has a reader also after the agent's end. systemd reads `$$` as a dollar sign.
  private static let launcher = """
    mapfile -d '' all; set -- "$${all[@]}"; unset all; exec </dev/null > >(cat; cat >/dev/null) 2>&1; cd -- "$$1" || exit; shift
    while [ -n "$$1" ]; do export -- "$$1" 2>/dev/null; shift; done; shift; exec -- "$$@"
    """

  /// The command for this very node may restart the agent, so the next agent must find its unit and its result.
  private static let ownName = "afloat-rolling-own"
  private static let ownResult = "/run/afloat-rolling.result"

  private let name: String

  /// `systemd-run --wait` needs the system bus.
  init?(isForThisNode: Bool) {
    name = isForThisNode ? Self.ownName : "afloat-rolling-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    guard Sandbox.isInForce, Files.exists("/run/dbus/system_bus_socket"), Files.isExecutable("/bin/bash") else {
      return nil
    }
  }

  /// The unit outlives a stop of the agent, which its own command may have caused, but not its time limit.
  func start(_ words: [String], in directory: String, environment: [String], timeout: TimeSpan) throws(SystemError)
    -> Program
  {
    if name == Self.ownName { try? Files.remove(Self.ownResult) }
    let noting = ["--property=ExecStopPost=/bin/sh -c 'echo $$SERVICE_RESULT $$EXIT_STATUS > \(Self.ownResult)'"]
    let options =
      (name == Self.ownName ? noting : []) + [
        "--quiet", "--collect", "--wait", "--pipe", "--unit=\(name)", "--description=Afloat, command of a rolling run",
        // With another type, SIGTERM would count as success.
        "--service-type=oneshot", "--property=IgnoreSIGPIPE=no", "--property=KillMode=process",
        "--property=TimeoutStartSec=\(timeout.milliseconds / 1_000 + 5)",
      ]
    return try Program(
      "/usr/bin/systemd-run", arguments: options + ["--", "/bin/bash", "-c", Self.launcher, "afloat rolling"],
      environment: [],
      wholeInput: ([directory] + environment + [""] + words).flatMap { $0.utf8 + [0] })
  }

  /// Waits for the command of an earlier agent. Nil if it has left no result; the inner value is the cause of a failure.
  static func awaitOwnResult() async -> String?? {
    func isActive() -> Bool {
      let arguments = ["show", "--property=ActiveState", "--value", ownName]
      let shown = try? Program.run("/usr/bin/systemctl", arguments: arguments, limit: 256, timeout: .seconds(5))
      return ["activating", "deactivating"].contains { shown?.output.starts(with: $0.utf8) ?? false }
    }
    guard Sandbox.isInForce else { return nil }
    while !Files.exists(ownResult), isActive() {
      guard (try? await Task.sleep(for: .milliseconds(500))) != nil else { return nil }
    }
    // The shell may have made the file, and not written to it yet.
    try? await Task.sleep(for: .milliseconds(100))
    let words = ((try? Files.read(ownResult, limit: 256)) ?? []).split { $0 <= 32 }.map {
      String(decoding: $0, as: UTF8.self)
    }
    guard let result = words.first else { return nil }
    return .some(result == "success" ? nil : "the command ended with \(words.joined(separator: " "))")
  }

  func kill() {
    _ = try? Program.run(
      "/usr/bin/systemctl", arguments: ["kill", "--signal=KILL", name], limit: 4_096, timeout: .seconds(5))
  }
}
