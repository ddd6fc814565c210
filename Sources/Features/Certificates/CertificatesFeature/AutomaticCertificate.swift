// This node's certificates for `api.tls: auto`. They live in memory, and are made again for other addresses and after a month.

internal import Certificates
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings

struct AutomaticCertificate: Sendable {
  struct Terms: Equatable, Sendable {
    let seed: [UInt8]
    /// The same on all members.
    let scope: AuthorityScope
    let names: [String]
    let addresses: [IPAddress]
    let translated: [IPAddress]

    init?(_ loaded: LoadedConfiguration, node: NodeName) {
      guard let key = loaded.authorityKey else { return nil }
      let configuration = loaded.configuration
      let (members, vips) = (configuration.cluster?.members ?? [], configuration.vips.flatMap(\.addresses))
      let listening = configuration.apiEndpoints(of: node).map(\.address)
      let isEverywhere = listening.contains(where: \.isUnspecified)
      let all = isEverywhere ? NetlinkConnection.ownAddresses().filter { !$0.isLinkLocal } + vips.map(\.address) : []
      seed = KeyDerivation.derive(.apiAuthority, from: key, byteCount: 48)
      names = Set([node.text, Host.name, "localhost"].map { $0.lowercased() }).sorted()
      addresses = Set(listening + all).filter { !$0.isUnspecified }.sorted()
      translated = configuration.vips.filter { $0.isTranslated(by: configuration.cloud) }.flatMap(\.addresses).map(
        \.address)
      scope =
        members.isEmpty
        ? AuthorityScope(names: names, networks: [], addresses: addresses)
        : AuthorityScope(
          names: members.map(\.name.text), networks: vips,
          addresses: members.flatMap(\.addresses) + listening.filter { !$0.isUnspecified })
    }
  }

  /// In seconds. A certificate from before the clock was set back may not be valid yet.
  private static let usableAges: ClosedRange<Int64> = (-3_600)...(30 * 86_400)

  private(set) var authority: APIAuthority?
  private var made: (terms: Terms?, at: Int64) = (nil, 0)

  var export: AuthorityExport.Exported? {
    guard let authority, let terms = made.terms else { return nil }
    return AuthorityExport.Exported(name: authority.name, scope: terms.scope)
  }

  mutating func follow(_ terms: Terms?, now: Int64) {
    guard terms != made.terms || !Self.usableAges.contains(now - made.at) || authority == nil else { return }
    authority = terms.flatMap {
      APIAuthority(
        seed: $0.seed, scope: $0.scope, names: $0.names, addresses: $0.addresses, translated: $0.translated, now: now)
    }
    made = (terms, now)
  }
}
