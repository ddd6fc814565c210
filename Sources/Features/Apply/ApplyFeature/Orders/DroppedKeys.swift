// A file that was saved before a key rotation lists only one key. Applying it would lock out the nodes that lack the new key.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Primitives
internal import Settings

enum DroppedKeys {
  /// Returns the warnings of a forced change. The reachable members check their own keys.
  static func check(
    _ bundle: Bundle, _ after: Configuration, isForced: Bool, _ place: ApplyPlace, _ agent: any RunningAgent
  ) async throws -> [String] {
    guard !Set(place.plan.cluster.keys).isSubset(of: place.keys(of: after, in: bundle)) else { return [] }
    let staying = Set(place.plan.cluster.members.map(\.name)).intersection((after.cluster?.members ?? []).map(\.name))
    var absent = staying.subtracting(place.reachable).subtracting([place.plan.node]).map(\.text).sorted()
    if let count = await agent.sources().zone?.oldKey, count > 0 { absent.append("\(count) of the joined servers") }
    guard !absent.isEmpty else { return [] }
    let problem = "the file drops a key from cluster.key, which may lock out \(absent.shortList)"
    if isForced { return [problem] }
    throw Refusal(
      .conflict, problem,
      advice:
        "keep the current cluster.key in the file until all nodes are back and the rotation is finished, or override with --force",
      override: "--force")
  }
}
