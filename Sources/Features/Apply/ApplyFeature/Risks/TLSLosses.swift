// No version silently takes the valid certificate from a name, or admits a revoked client again. A trial may see neither.
// This compares bundles, because the author's balancer has already loaded the edits on its disk.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Primitives
internal import Settings

struct TLSLosses {
  private static let orderedNames: String = "acme.names"

  private let directory: ConfigurationDirectory
  private let parsed: ParsedTexts
  private let installed: Bundle
  private let bundle: Bundle
  private let reader: any TLSFileReader
  private let rows: [APICertificate]

  init?(to bundle: Bundle, _ place: ApplyPlace, _ agent: any RunningAgent) {
    guard let installed = place.store.installed, let reader = agent.parts.first(offering: (any TLSFileReader).self)
    else { return nil }
    (self.installed, self.bundle, self.reader) = (installed, bundle, reader)
    (directory, parsed) = (place.directory, place.parsed)
    rows = agent.certificates
  }

  /// The warnings name the losses that are intended, or that the trial will judge.
  func check(_ after: Configuration, isRollback: Bool) -> (risks: [Risk], warnings: [String]) {
    var (risks, warnings): ([Risk], [String]) = ([], [])
    func note(_ kind: RiskKind, _ problem: String, _ advice: String, isAccepted: Bool = false) {
      if isAccepted { warnings.append(problem) } else { risks.append(Risk(kind, problem, remedy: advice)) }
    }
    for old in (try? parsed.configuration(installed.main.bytes))?.listeners ?? [] {
      let new =
        after.listeners.first { $0.name == old.name }
        ?? after.listeners.first { $0.bind.contains(where: old.bind.contains) }
      guard let was = old.tls, let tls = new?.tls else { continue }
      let served = files(of: tls, in: bundle)
      for (file, names) in lostNames(of: old.name, from: was, to: tls) {
        // A wrong replacement goes on to the trial, which also restores this member's file.
        note(
          .certificateLost, "listener \(old.name) loses its certificate for \(names.shortList), which was in \(file)",
          advice(keeping: file, of: names, tls), isAccepted: served[file] != nil)
      }
      if case let serials = readmitted(from: was, to: tls), !serials.isEmpty {
        note(
          .trustLost,
          "listener \(old.name) would admit revoked client certificates again, with the serial numbers \(serials.shortList)",
          "keep the current client_crl", isAccepted: replacesAuthorities(from: was, to: tls))
      }
      guard isRollback else { continue }
      for name in served.keys.sorted() + [tls.clients?.revocations.flatMap(directory.name)].compactMap(\.self) {
        guard let present = installed.files[name]?.bytes, let next = bundle.files[name]?.bytes, present != next,
          reader.facts(of: next, entry: nil).hasExpired
        else { continue }
        note(.trustLost, "the earlier \(name) has expired", "apply a valid file instead")
      }
    }
    return (risks, warnings)
  }

  private func advice(keeping place: String, of names: [String], _ tls: ListenerTLS) -> String {
    if place == Self.orderedNames { return "keep that name" }
    return Set(tls.acme?.names ?? []).isDisjoint(with: names.flatMap(APICertificate.names(covering:)))
      ? "keep that file" : "keep that file until ACME has issued an equally trusted certificate"
  }

  private func files(of tls: ListenerTLS, in bundle: Bundle) -> [String: [UInt8]] {
    let places: Set<String> = places(of: tls)
    return bundle.files.filter { $0.key.isAtOrBelow(anyOf: places) }.mapValues(\.bytes)
  }

  private func places(of tls: ListenerTLS) -> Set<String> { Set(tls.paths.compactMap(directory.name)) }

  private func isSent(_ path: String) -> Bool {
    directory.name(of: path).map { name in !(bundle.links ?? []).contains(where: name.isAtOrBelow) } ?? false
  }

  private func lostNames(of listener: String, from old: ListenerTLS, to new: ListenerTLS) -> [(String, [String])] {
    func names(_ file: (key: String, value: [UInt8]), _ named: Set<String>) -> [String] {
      reader.facts(of: file.value, entry: named.contains(file.key) ? nil : file.key).names
    }
    let (oldNamed, newNamed, newPaths) = (self.places(of: old), self.places(of: new), Set(new.paths))
    let next = files(of: new, in: bundle)
    let gone = files(of: old, in: installed).filter {
      next[$0.key] != $0.value && isSent("\(directory.root)/\($0.key)")
    }
    let wanted = Set(new.acme?.names ?? [])
    let issued = Set(rows.filter { $0.state != .expired && $0.serial != nil }.compactMap(\.acmeName))
    // Between exact names and their wildcard, the earlier certificates serve until the new ones arrive.
    let dropped = issued.intersection(old.acme?.names ?? []).subtracting(
      wanted.flatMap(APICertificate.names(covering:))
    )
    .filter { wanted.isDisjoint(with: APICertificate.names(covering: $0)) }
    // The names below a new path that no bundle carries are unknown.
    guard !gone.isEmpty || !dropped.isEmpty, newPaths.subtracting(old.paths).allSatisfy(isSent) else { return [] }
    let newPlaces = newPaths.subtracting(old.paths).compactMap(directory.name)
    if (bundle.links ?? []).contains(where: { newPlaces.contains(where: $0.isAtOrBelow) }) { return [] }
    var covered = Set(next.flatMap { names($0, newNamed) })
    for row in rows where row.use == .listener && row.listener == listener && row.state != .expired {
      if !isSent(row.file), row.file.isAtOrBelow(anyOf: newPaths) { covered.formUnion(row.names) }
    }
    // A certificate of a staging CA replaces no publicly trusted one.
    let trustedFiles = wanted.isEmpty ? [] : publiclyTrusted(gone)
    let untrusted = trustedFiles.isEmpty ? [] : issued.subtracting(publiclyTrusted(orderedFiles))
    let places =
      gone.sorted { $0.key < $1.key }.map { ($0.key, names($0, oldNamed)) } + [(Self.orderedNames, dropped.sorted())]
    return places.compactMap { place, names -> (String, [String])? in
      // The agent keeps the certificates of a path that leaves the configuration until ACME replaces them.
      let isKept =
        (try? directory.read(place)) != nil && !place.isAtOrBelow(anyOf: newNamed)
      let ordered = isKept ? wanted : wanted.intersection(issued)
      let replacing = trustedFiles.contains(place) ? ordered.subtracting(untrusted) : ordered
      let lost = names.filter { name in
        !APICertificate.names(covering: name).contains { covered.contains($0) || replacing.contains($0) }
      }
      return lost.isEmpty ? nil : (place, lost)
    }
  }

  /// By entry of `acme.names`.
  private var orderedFiles: [String: [UInt8]] {
    rows.reduce(into: [:]) { all, row in
      if let name = row.acmeName { all[name] = try? ConfigurationFiles.read(row.file).bytes }
    }
  }

  private func publiclyTrusted(_ files: [String: [UInt8]]) -> Set<String> {
    Set(zip(files.keys, reader.arePubliclyTrusted(Array(files.values))).filter(\.1).map(\.0))
  }

  /// None of the earlier authorities remains, so their list may go with them.
  private func replacesAuthorities(from old: ListenerTLS, to new: ListenerTLS) -> Bool {
    func certificates(_ tls: ListenerTLS, _ bundle: Bundle) -> [ArraySlice<UInt8>]? {
      let file = (tls.clients?.authorities).flatMap(directory.name).flatMap { bundle.files[$0] }
      // In DER a certificate starts with a sequence, which base64 writes as "MI".
      return file?.bytes.filter { $0 > 32 }.split(separator: UInt8(ascii: "-")).filter { $0.starts(with: "MI".utf8) }
    }
    guard new.clients?.revocations == nil, let before = certificates(old, installed),
      let after = certificates(new, bundle)
    else { return false }
    return Set(before).isDisjoint(with: after)
  }

  private func readmitted(from old: ListenerTLS, to new: ListenerTLS) -> [String] {
    func bytes(_ tls: ListenerTLS, _ bundle: Bundle) -> [UInt8]? {
      tls.clients?.revocations.flatMap(directory.name).flatMap { bundle.files[$0]?.bytes }
    }
    guard let present = bytes(old, installed), present != bytes(new, bundle) else { return [] }
    let next: TLSFileFacts? = new.clients?.revocations.map { _ in reader.facts(of: bytes(new, bundle) ?? [], entry: nil)
    }
    return reader.facts(of: present, entry: nil).readmitted(by: next)
  }
}

extension String {
  fileprivate func isAtOrBelow(_ place: String) -> Bool { self == place || hasPrefix(place + "/") }

  /// Looks up this path and the directories above it, so its time does not grow with `places`.
  func isAtOrBelow(anyOf places: Set<String>) -> Bool {
    var path: Substring = self[...]
    while !places.contains(String(path)) {
      guard let slash: Index = path.lastIndex(of: "/") else { return false }
      path = path[..<slash]
    }
    return true
  }
}
