// Chooses the files that a version withholds from its witnesses, and deletes those that a witness has from earlier versions.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct WitnessSecrets: ClusterReading {
  let place: ApplyPlace

  var cluster: Cluster { place.cluster }

  /// The bundle as members store and send it, and a warning if the witnesses still get secrets.
  /// - Parameter joining: the level of a machine that joins with this version.
  func sealed(_ bundle: Bundle, _ next: Configuration, joining: [NodeName: ProtocolLevel], _ keys: ApplyKeys) throws
    -> (bundle: Bundle, warnings: [String])
  {
    var bundle = bundle
    let outdated = outdatedMembers(of: next, joining: joining).map(\.text)
    bundle.level = outdated.isEmpty ? .numbered : .floor
    guard next.hasWitness, let secret = keys.secret, case let names = try unneeded(in: bundle), !names.isEmpty else {
      return (bundle, [])
    }
    guard !outdated.isEmpty else { return (bundle.sealing(names, applyKey: secret), []) }
    let warning =
      "the witness gets \(names.sorted().shortList), because \(outdated.shortList) may still run Afloat 0.3.0 "
      + "(run afloat apply again once all members are upgraded and reachable)"
    return (bundle, [warning])
  }

  /// The names of the bundle's secret files that a witness does not need.
  private func unneeded(in bundle: Bundle) throws -> Set<String> {
    let directory = place.directory
    let configuration = try place.parsed.configuration(bundle.main.bytes)
    let named = try place.parsed.namedFiles(bundle.main.bytes)
    let secrets = Set(named.secrets.union(named.certificates).compactMap(directory.name))
    let needed = configuration.filesOfWitness(file: directory.file)
    // The collector finds the keys beside certificates, but only of files that are on this disk.
    let kept = Set(try BundleCollector(main: bundle.main, needed, in: directory).bundle.files.keys)
      .union(needed.paths.compactMap(directory.name))
    let all = bundle.files.filter { name, file in
      name.isAtOrBelow(anyOf: secrets) || file.holds("PRIVATE KEY-----")
    }
    return Set(all.keys).subtracting(kept)
  }

  /// The members that may run release 0.3.0, which cannot read a sealed bundle.
  private func outdatedMembers(of next: Configuration, joining: [NodeName: ProtocolLevel]) -> [NodeName] {
    let (installed, connected) = (place.store.installed, peers.connected.union([plan.node]))
    return (next.cluster?.members ?? []).map(\.name).filter { name in
      if let level = joining[name] { return level < .numbered }
      guard connected.contains(name) else { return installed?.level ?? .floor < .numbered }
      // A witness must not get the secrets back by claiming an earlier release.
      if next.isWitness(name), installed?.sealed != nil { return false }
      return peers.link.level(of: name) < .numbered
    }
  }

  /// Only a witness can run a version without its sealed files.
  func checkIsComplete(_ bundle: Bundle) throws {
    guard !bundle.withheld.isEmpty, !isWitness(in: bundle) else { return }
    throw Refusal(
      .conflict, "it is no witness, so it needs the cluster's apply.key to decrypt \(bundle.withheld.shortList)",
      advice: "copy apply.key to it with mode 0600, and apply again")
  }

  private func isWitness(in bundle: Bundle) -> Bool {
    (try? place.parsed.configuration(bundle.main.bytes))?.isWitness(plan.node) == true
  }

  /// If the version makes this member a witness, deletes apply.key and the files that it opens. Returns the bundle without those.
  func surrenderingKey(for bundle: Bundle, _ version: Version, over installed: Bundle?) throws -> Bundle {
    guard let installed, isWitness(in: bundle), !isWitness(in: installed) else { return bundle }
    let sent: Bundle? = place.store.bundle(version.content)
    var bundle: Bundle = bundle
    for name in (bundle.sealed ?? [:]).keys {
      bundle.files[name] = nil
      guard let own = try? place.directory.read(name),
        own.bytes == sent?.files[name]?.bytes || own.bytes == installed.files[name]?.bytes
      else { continue }
      try place.directory.write(nil, to: name, directoryModes: [:])
    }
    try place.directory.write(nil, to: Bundle.privateKeyName, directoryModes: [:])
    return bundle
  }

  /// Follows the arrival of a sealed bundle on a witness. A file that was changed here stays, since it may be the only copy.
  func discardEarlier(than bundle: Bundle) throws {
    guard !bundle.withheld.isEmpty else { return }
    for content in try place.store.contents() {
      guard let earlier = place.store.bundle(content), earlier.sealed == nil,
        let names = try? unneeded(in: earlier), !names.isEmpty
      else { continue }
      for name in names
      where bundle.files[name] == nil && (try? place.directory.read(name))?.bytes == earlier.files[name]?.bytes {
        try place.directory.write(nil, to: name, directoryModes: [:])
      }
      try place.store.remove(content)
    }
  }
}
