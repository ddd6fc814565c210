// The certificates that this node should have and lacks, and those that it can serve for a member that lacks them.

internal import APIModel
internal import Control

struct CertificateCoverage: Equatable, Sendable {
  struct Item: Codable, Hashable, Sendable {
    var listener: String
    /// A host, or a file with its parent directory: the hosts of a damaged file are unknown.
    var name: String
  }

  /// The most certain come first, since a route's host may have no certificate on any member.
  private(set) var missing: [Item] = []
  /// By listener: the hosts and files that are served from valid files.
  private var served: [String: Set<String>] = [:]

  init() {}

  init(_ rows: [APICertificate], listeners: [ListenerConfiguration], refusedNames: [String: [String]]) {
    var (broken, routed): ([Item], [Item]) = ([], [])
    for listener in listeners where listener.tls != nil {
      let files = rows.filter { $0.use == .listener && $0.listener == listener.name && $0.acmeName == nil }
      let valid = files.filter { $0.state == .valid || $0.state == .ending }
      let names = Set(valid.flatMap(\.names)).union(valid.map(Self.fileName))
      served[listener.name] = names
      // The renewal schedule compares the names of ACME.
      let covered = names.union(listener.tls?.acme?.names ?? [])
      func items(_ wanted: [String]) -> [Item] {
        wanted.filter { !Self.covers(covered, $0) }.map { Item(listener: listener.name, name: $0) }
      }
      // An empty list means that other certificates cover all names of the unusable files.
      if refusedNames[listener.name] != [] {
        broken += items(files.filter { $0.state == .unusable }.map(Self.fileName))
      }
      broken += items(files.filter { $0.state == .expired || $0.state == .early }.flatMap(\.names))
      routed += items(listener.routes.flatMap { $0.match.hosts + $0.match.serverNames })
    }
    var seen: Set<Item> = []
    missing = (broken + routed).filter { seen.insert($0).inserted }
  }

  func serves(_ item: Item) -> Bool { Self.covers(served[item.listener] ?? [], item.name) }

  private static func covers(_ names: Set<String>, _ name: String) -> Bool {
    !names.isDisjoint(with: APICertificate.names(covering: name))
  }

  private static func fileName(_ row: APICertificate) -> String {
    row.file.split(separator: "/").suffix(2).joined(separator: "/")
  }
}
