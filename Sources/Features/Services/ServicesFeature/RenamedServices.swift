// A service under another name is a new one: it has no leader until its first start, which waits for every member.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension ServiceConfiguration {
  /// The things that it runs, in words.
  fileprivate var possessions: Set<String> {
    switch kind {
    case .postgresql: ["the PostgreSQL cluster \(cluster)"]
    case .unit: Set(units.map { "the unit \($0)" })
    case .run: Set([programs?.promote].compactMap { $0.map { "the program \($0)" } })
    }
  }

  func takesOver(from other: ServiceConfiguration) -> Bool { !possessions.isDisjoint(with: other.possessions) }
}

enum RenamedServices {
  /// The two services would have a leader each, while the members change over one by one.
  static func risks(from before: [ServiceConfiguration], to after: [ServiceConfiguration]) -> [Risk] {
    after.flatMap { new in
      let had: Set<String> = before.first { $0.name == new.name }?.possessions ?? []
      return before.compactMap { old -> Risk? in
        let stays: Bool = after.contains { $0.name == old.name }
        // One program can serve several services, which it tells apart by their names.
        guard old.name != new.name, old.kind != .run || !stays && had.isEmpty,
          let taken: String = new.possessions.subtracting(had).intersection(old.possessions).min()
        else { return nil }
        return Risk(
          .serviceRenamed,
          "service \(new.name) would take \(taken) from service \(old.name), so two members could run it",
          remedy: "first remove \(stays ? "it from " : "")service \(old.name) on all members, and then make this change"
        )
      }
    }
  }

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
