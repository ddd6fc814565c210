// A service under another name is a new one: it has no leader until its first start, which waits for every member.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

enum RenamedServices {
  /// Nil if the reload stops no service for longer than a move.
  static func risk(from before: Configuration, to after: Configuration, unreachable: [NodeName]) -> Risk? {
    let removed = before.services.filter { old in !after.services.contains { $0.name == old.name } }
    let added = after.services.filter { new in !before.services.contains { $0.name == new.name } }
    let missing = (after.cluster?.members ?? []).filter { $0.role != .observer && unreachable.contains($0.name) }
    for new in added where new.hasCopies && !missing.isEmpty {
      guard
        let old = removed.first(where: {
          ($0.vip != nil && $0.vip == new.vip) || $0.ports.contains(where: new.ports.contains)
        })
      else { continue }
      return Risk(
        .serviceBroken,
        "service \(new.name) replaces \(old.name); as a new service it would have no leader until every member is reachable",
        remedy: "bring \(missing.map(\.name.text).shortList) back first")
    }
    return nil
  }
}
