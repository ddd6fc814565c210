// A drain `--until-reboot` is noted with the machine's start, and ends with the next one.

internal import API
internal import Intents
internal import Kernel
internal import Primitives

extension ClusterRequests {
  /// A drain `--until-reboot` that is older than this machine's start is over.
  static func endDrainUntilReboot(
    _ node: NodeName, _ store: IntentsStore, _ controls: any NodeControls, _ boot: DrainBoot
  ) {
    let booted = Clock.unixNanoseconds - Clock.boot.nanoseconds
    guard let drain = store.intents.drain(of: node) else { return }
    guard boot.isOver(drain, bootedUnixNanoseconds: booted) else { return note(drain, boot, controls) }
    do {
      try store.update { try $0.setDrain(nil, of: node, author: node) }
      controls.record("undrained", subject: node.text, cause: "the machine was restarted (drain --until-reboot)")
    } catch {
      controls.record("warning", subject: node.text, cause: "the drain until restart could not be ended: \(error)")
    }
  }

  static func note(_ drain: DrainIntent, _ boot: DrainBoot, _ controls: any NodeControls) {
    do { try boot.note(drain) } catch {
      controls.record(
        "warning", subject: "drain", cause: "the machine's start is not noted for the drain until restart: \(error)")
    }
  }
}
