// Remembers the last export of the API's authority, so that the status can say when the clients need a new one.

internal import AgentKit
internal import Certificates
internal import Kernel
internal import Primitives

struct AuthorityExport: Sendable {
  struct Exported: Codable, Equatable, Sendable {
    /// See `APIAuthority.name`.
    var name: String
    var scope: AuthorityScope
  }

  enum Message: Codable {
    case authorityExported(Exported)
  }

  private struct Stored: Codable {
    var format: Int = 1
    var exported: Exported?
    /// Clients may trust the authority of release 0.3.0, which had another key and no name constraints.
    var followsUnconstrained: Bool = false
  }

  private let file: StateFile<Stored>
  private var stored: Stored?

  /// Call this before the start's configuration enters the history. Release 0.3.0 has left a history, but no record.
  init(stateDirectory: String, hasAuthority: Bool) {
    file = StateFile(stateDirectory + "/authority.json", onDamage: .reset, format: 1)
    stored = try? file.read().value
    if stored == nil, hasAuthority {
      store(Stored(followsUnconstrained: Files.exists(stateDirectory + "/configurations")))
    }
  }

  /// A reload has turned the authority on.
  mutating func begin() { if stored == nil { store(Stored()) } }

  mutating func note(_ exported: Exported) {
    if stored?.exported != exported { store(Stored(exported: exported)) }
  }

  /// A failed write costs only the warning after the next start.
  private mutating func store(_ next: Stored) {
    stored = next
    try? file.write(next)
  }

  func warning(about present: Exported) -> String? {
    let remedy = "run `afloat certificates --ca`, and replace the old certificate in browsers and other clients"
    if stored?.followsUnconstrained == true {
      return "the API has a new CA since the upgrade, and the old one can vouch for any site (\(remedy))"
    }
    guard let exported = stored?.exported else { return nil }
    guard exported.name == present.name else { return "the API's CA has a new key since its last export (\(remedy))" }
    let new = present.scope.additions(to: exported.scope)
    return new.isEmpty ? nil : "the last export of the API's CA does not cover \(new.shortList) (\(remedy))"
  }
}
