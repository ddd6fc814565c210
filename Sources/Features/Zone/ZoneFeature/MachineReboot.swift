// Restarts this machine for `afloat rolling --reboot`. It is the only thing that one node can have another run.

internal import Dispatch
internal import Kernel
internal import Primitives

enum MachineReboot {
  /// Returns the cause if the restart has not begun.
  static func begin() async -> String? {
    await withCheckedContinuation { done in DispatchQueue.global().async { done.resume(returning: run()) } }
  }

  private static func run() -> String? {
    guard let systemctl = ["/usr/bin/systemctl", "/bin/systemctl"].first(where: Files.isExecutable) else {
      return "systemctl was not found"
    }
    do {
      let result = try Program.run(systemctl, arguments: ["--no-block", "reboot"], limit: 4_096, timeout: .seconds(15))
      guard case .exited(let status) = result.ending, status != 0 else { return nil }
      return "systemctl reboot: " + String(decoding: result.output.prefix { $0 != 10 }.prefix(160), as: UTF8.self)
    } catch { return "\(error)" }
  }
}
