// Remembers the listeners and ACME names that have had a certificate. Their plain ports never serve again in place of a redirect.

internal import APIModel
internal import AgentKit
internal import Certificates
internal import Control

struct SecuredNames {
  private let file: StateFile<[String: [String]]>
  /// By listener that has had a certificate: those of its ACME names that have had one.
  private(set) var names: [String: [String]]
  private var saved: [String: [String]]

  init(stateDirectory: String) {
    file = StateFile(stateDirectory + "/secured-names.json", onDamage: .reset)
    names = (try? file.read().value) ?? [:]
    saved = names
  }

  /// A listener may occur twice, during a reload.
  mutating func note(_ material: TLSMaterial, of listeners: [ListenerConfiguration]) {
    var next: [String: [String]] = [:]
    for listener in listeners {
      guard let certificates = material.listeners[listener.name]?.certificates,
        !certificates.isEmpty || names[listener.name] != nil
      else { continue }
      let ordered: [String] = listener.tls?.acme?.names ?? []
      let covered = Set(ordered.isEmpty ? [] : certificates.values.flatMap(\.names) + (names[listener.name] ?? []))
      next[listener.name, default: []] += ordered.filter {
        !covered.isDisjoint(with: APICertificate.names(covering: $0))
      }
    }
    names = next.mapValues { Set($0).sorted() }
  }

  mutating func save() throws {
    if names != saved { try file.write(names) }
    saved = names
  }
}
