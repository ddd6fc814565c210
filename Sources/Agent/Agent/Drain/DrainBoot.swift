// A drain `--until-reboot` ends with the machine's next start. Clocks may jump between two starts, so the drained node notes
// in which of them it heard of the drain.

internal import AgentKit
internal import Dispatch
internal import Drains
package import Intents
internal import Kernel
internal import Primitives

package struct DrainBoot: Sendable {
  private let path: String
  /// The kernel's, another one after each start; empty where there is none.
  private let boot: String
  /// A hung disk must not stop the drain.
  fileprivate let disk: DispatchQueue = DispatchQueue(label: "drained-in-boot")

  /// - Parameter boot: for tests; else the kernel's.
  package init(directory: String, boot: String? = nil) {
    path = directory + "/drained-in-boot"
    self.boot = boot ?? Host.bootID
  }

  /// This node acts on the drain in this start of the machine.
  package func note(_ drain: DrainIntent) throws {
    let line = line(drain)
    guard drain.untilReboot, noted != line else { return }
    try Files.replace(path, with: Array(line.utf8), mode: 0o600)
  }

  /// The machine was started since the drain was asked for. One that this node has not heard of before is judged by the clock:
  /// `bootedUnixNanoseconds` is when the machine was started.
  package func isOver(_ drain: DrainIntent, bootedUnixNanoseconds: Int64) -> Bool {
    guard drain.untilReboot else { return false }
    let parts = (noted ?? "").split(separator: " ")
    guard parts.count == 2, parts[1] == "\(drain.sinceUnixNanoseconds)", !boot.isEmpty else {
      return drain.sinceUnixNanoseconds < bootedUnixNanoseconds
    }
    return parts[0] != boot
  }

  private func line(_ drain: DrainIntent) -> String { "\(boot) \(drain.sinceUnixNanoseconds)" }

  private var noted: String? {
    ((try? Files.readIfThere(path, limit: 256)) ?? nil).map { String(decoding: $0, as: UTF8.self) }
  }
}

extension DrainTracker {
  /// A drain `--until-reboot` that is older than this machine's start is over.
  static func endDrainUntilReboot(
    _ node: NodeName, _ store: OverrideStore, _ controls: any NodeControls, _ boot: DrainBoot
  ) {
    let booted = Clock.unixNanoseconds - Clock.boot.nanoseconds
    guard let drain = store.intents.drain(of: node) else { return }
    guard boot.isOver(drain, bootedUnixNanoseconds: booted) else { return note(drain, boot, controls) }
    do {
      try store.updateAtStart { try $0.setDrain(drain.afterReboot, of: node, author: node) }
      guard drain.afterReboot == nil else { return }
      controls.record("undrained", subject: node.text, cause: "the machine was restarted (drain --until-reboot)")
    } catch {
      controls.record("warning", subject: node.text, cause: "cannot undrain after the reboot: \(error)")
    }
  }

  /// A full or hung disk loses the drain in the reboot, and a peer brings it back. Its age needs no agreement of the clocks.
  func endDrainOfEarlierBoot(_ now: Instant) {
    guard let arrived = arrivedDrain else { return }
    let (node, overrides): (NodeName, OverrideStore) = (plan.node, cluster.overrides)
    let isOver: Bool = cluster.drainClock.elapsed(of: node, now: now).nanoseconds > Clock.boot.nanoseconds
    if isOver || now >= arrived.until { arrivedDrain = nil }
    guard isOver else { return }
    let drain: DrainIntent = arrived.drain
    Task {
      _ = try? await overrides.update { intents in
        guard intents.drain(of: node) == drain else { return }
        try intents.setDrain(drain.afterReboot, of: node, author: node)
      }
    }
  }

  static func note(_ drain: DrainIntent, _ boot: DrainBoot, _ controls: any NodeControls) {
    guard drain.untilReboot else { return }
    boot.disk.async {
      do { try boot.note(drain) } catch {
        controls.record(
          "warning", subject: "drain", cause: "cannot save the boot ID for `drain --until-reboot`: \(error)")
      }
    }
  }
}
