// One visit to a DNS zone, which brings its names to their targets, and the report on that visit.

package import Control
package import Primitives

package struct WantedName: Codable, Equatable, Sendable {
  package var name: String
  package var ttlSeconds: Int
  /// Nil: another site writes the name. This one only checks that it could, or an error would first show at the failover.
  package var target: DNSConfiguration.Target?
  /// Its `last_resort` is a host name.
  package var mayBecomeCNAME = false
  /// Cloudflare's proxy carries nothing else.
  package var servesHTTP = true
  /// See `DNSConfiguration.Name.updatesPrimary`.
  var isPrimary = false

  package init(_ name: String, ttlSeconds: Int, target: DNSConfiguration.Target?) {
    (self.name, self.ttlSeconds, self.target) = (name, ttlSeconds, target)
  }

  package init(_ name: DNSConfiguration.Name, target: DNSConfiguration.Target?) {
    self.init(name.fullName, ttlSeconds: Int(name.ttl.milliseconds / 1_000), target: target)
    isPrimary = name.updatesPrimary
    mayBecomeCNAME = !isPrimary && name.lastResort?.host != nil
  }

  /// The types that Afloat owns at a name.
  static let types = ["A", "AAAA", "CNAME"]

  func values(_ type: String) -> [String] {
    switch target {
    case .addresses(let addresses):
      addresses.map { DNSRecord(name, $0) }.filter { $0.type.rawValue == type }.map(\.value).sorted()
    case .host(let host): type == "CNAME" ? [DNSName.plain(host)] : []
    case nil: []
    }
  }

  /// Providers return addresses and host names as they were typed.
  static func canonical(_ value: String) -> String { IPAddress(value)?.description ?? DNSName.plain(value) }
}

package struct ZoneRound: Codable, Equatable, Sendable {
  /// The names of one write. It keeps an update below 64 KiB, and below Cloudflare's 200 changes.
  static let batchSize = 24

  package var zone: String
  package var names: [WantedName]
  /// If nothing needs writing, a change without effect tests the permission to write.
  package var triesWriting = true
  /// Route 53's records at the last read. They save a read, since Route 53 refuses a change that is based on outdated records.
  package var known: [RecordSet]?

  package init(zone: String, names: [WantedName]) { (self.zone, self.names) = (zone, names) }

  /// The names, and the domains between them and the apex, where NS records would hide them.
  var owners: [String] {
    Set(names.flatMap { [$0.name] + DNSName.ancestors(of: $0.name).filter { $0.count > zone.count } }).sorted()
  }
}

package struct ProviderError: Error, Codable, Equatable, Sendable, CustomStringConvertible {
  package enum Kind: String, Codable, Sendable {
    /// The credentials, the permissions or the settings are wrong.
    case denied
    /// The provider has refused this change, and might accept another.
    case rejected
    /// The DNS zone is locked by an earlier change.
    case busy
    case throttled
    /// The call may or may not take effect.
    case unavailable
  }

  package var kind: Kind
  package var description: String
  package var retryAfter: TimeSpan?

  /// The text may quote the provider, so it is cut to 600 bytes of printable ASCII.
  package init(_ kind: Kind, _ text: String, retryAfter: TimeSpan? = nil) {
    (self.kind, self.retryAfter) = (kind, retryAfter)
    description = String(decoding: text.utf8.prefix(600).map { (32..<127).contains($0) ? $0 : 32 }, as: UTF8.self)
  }

  init(wrongID zone: String, _ stray: String) {
    self.init(.denied, "the ID given for \(zone) belongs to another DNS zone, which has \(stray) (correct the ID)")
  }

  package var isTransient: Bool { kind != .denied && kind != .rejected }
}

package struct ZoneReport: Codable, Equatable, Sendable {
  /// Names that already had their targets, and names whose change was accepted.
  package var matching: [String] = []
  package var written: [String] = []
  /// By name: the records that its write deletes without creating one of their type, as `TYPE VALUE`.
  package var displaced: [String: [String]] = [:]
  /// The records were read, so all other names are wrong.
  package var hasRead = false
  package var error: ProviderError?
  package var calls = 0
  /// See `ZoneRound.known`.
  package var known: [RecordSet]?
  /// The provider's IDs by DNS zone, if they were looked up.
  package var ids: [String: String]?
  /// Route 53's ID of a change that has not reached all its name servers yet.
  package var change: String?
  package var hosted: HostedZone?
  /// Cloudflare's name servers by the ID of the DNS zone, if they were looked up.
  var servers: [String: [String]]?
  var audit: RecordAudit.Outcome?
  /// A write or a trial was accepted.
  var hasAccepted: Bool?

  /// True even if the DNS host has refused some of the names.
  package var hasReachedHost: Bool { error.map { !$0.isTransient && (hasRead || hasAccepted == true) } ?? true }

  package init(error: ProviderError? = nil) { self.error = error }

  /// Call it before the write.
  package mutating func noteDisplaced(by names: [WantedName], among found: [RecordSet]) {
    for name in names where name.target != nil {
      let lost = found.filter {
        $0.name == name.name && WantedName.types.contains($0.type) && name.values($0.type).isEmpty
      }
      if !lost.isEmpty { displaced[name.name] = lost.flatMap { set in set.values.map { "\(set.type) \($0)" } } }
    }
  }

  /// Writes in batches. After a refusal the names go singly, so that one bad name does not hold up the others.
  /// `splitsDenied` is for a provider whose permissions can differ by name.
  mutating func write(_ names: [WantedName], splitsDenied: Bool = false, _ send: ([WantedName]) throws -> Void) throws {
    var batches = stride(from: 0, to: names.count, by: ZoneRound.batchSize).map {
      Array(names[$0...].prefix(ZoneRound.batchSize))
    }[...]
    while let batch = batches.popFirst() {
      do {
        try send(batch)
        hasAccepted = true
        written += batch.filter { $0.target != nil }.map(\.name)
      } catch let refusal as ProviderError where refusal.kind == .rejected || splitsDenied && refusal.kind == .denied {
        if batch.count > 1 { batches += batch.map { [$0] } } else { error = error ?? refusal }
      }
    }
  }
}
