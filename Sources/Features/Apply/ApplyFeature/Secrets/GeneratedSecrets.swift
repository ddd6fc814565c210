// Gives a new version its tokens and its authority's key, and the history of those secrets.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct GeneratedSecrets {
  let place: ApplyPlace

  /// A secret that comes into use is made here if it is missing, or if a removed member may know it.
  /// - Parameter running: the configuration file that this member runs.
  func complete(_ bundle: inout Bundle, running: [UInt8], members: [NodeName]) {
    let named: Set<String> = names(in: bundle.main.bytes)
    let new: Set<String> = named.subtracting(names(in: running))
    var history: SecretHistory = inheritedHistory
    let former: [NodeName] = (place.store.entries.last?.version.members ?? []) + place.plan.cluster.members.map(\.name)
    if !former.allSatisfy(members.contains) {
      let installed: [String: Bundle.File] = place.store.installed?.files ?? [:]
      history.retire(keeping: bundle.files.filter { !new.contains($0.key) || installed[$0.key] != nil })
    }
    for name in new {
      let isMissing: Bool = bundle.files[name] == nil && !Files.exists("\(place.directory.root)/\(name)")
      if isMissing || history.hasRetired(bundle.files[name], as: name) { bundle.files[name] = .newKey() }
    }
    history.add(bundle.files.filter { named.contains($0.key) })
    bundle.secretHistory = history
  }

  /// The versions of older releases carry no history, so it continues from their files.
  private var inheritedHistory: SecretHistory {
    var history: SecretHistory = SecretHistory()
    var members: [NodeName] = []
    var later: [(members: [NodeName], bundle: Bundle)] = []
    for version in place.store.entries.reversed().map(\.version) {
      guard let bundle: Bundle = place.store.bundle(version.content) else { continue }
      if let carried: SecretHistory = bundle.secretHistory {
        (history, members) = (carried, version.members)
        break
      }
      later.append((version.members, bundle))
    }
    for (next, bundle) in later.reversed() {
      if !members.allSatisfy(next.contains) { history.retire(keeping: bundle.files) }
      let named: Set<String> = names(in: bundle.main.bytes)
      history.add(bundle.files.filter { named.contains($0.key) })
      members = next
    }
    return history
  }

  private func names(in text: [UInt8]) -> Set<String> {
    let paths: Set<String> = (try? place.parsed.namedFiles(text))?.generated ?? []
    return Set(paths.compactMap(place.directory.name))
  }
}
