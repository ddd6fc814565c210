// Two machines that run under one member's name, such as a removed member and its successor. Their boots would replace each other
// without end, and either would hide the other's death.
//
// A replaced boot can only be believed again if it still runs, so a restart or a change of address never looks like this. Of the
// two boots, the one with this node's configuration is the member.

import Primitives

struct Namesakes: Sendable {
  private var replaced = BootID.none
  private var ignored = BootID.none
  /// This node's configuration at the verdict. Another one may list the other machine.
  private var judgedBy: UInt64 = 0

  mutating func note(_ boot: BootID, digest: UInt64, replacing old: BootID, oldDigest: UInt64, own: UInt64) {
    if boot == replaced, old != .none, digest == own, oldDigest != own { (ignored, judgedBy) = (old, own) }
    replaced = old
  }

  func ignores(_ boot: BootID, digest: UInt64, own: UInt64) -> Bool {
    boot == ignored && boot != .none && own == judgedBy && digest != own
  }
}
