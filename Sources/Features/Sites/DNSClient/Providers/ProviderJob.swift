// One piece of work at Route 53 or Cloudflare, as the child gets it.

internal import Control

package struct ProviderJob: Codable, Sendable {
  package enum Work: Codable, Sendable {
    case round(ZoneRound)
    case text(ChallengeRecord, isAdded: Bool)
    /// Asks whether a change has reached all name servers of Route 53.
    case poll(String)
  }

  var access: ProviderAccess
  var work: Work
  var wantsServers: Bool

  package init(access: ProviderAccess, work: Work, wantsServers: Bool = false) {
    (self.access, self.work, self.wantsServers) = (access, work, wantsServers)
  }

  package func perform(_ report: inout ZoneReport) throws {
    let session = try ProviderSession(access)
    defer { report.calls = session.calls }
    let api: any ProviderAPI =
      access.provider.kind == .route53 ? Route53(session: session) : Cloudflare(session: session)
    switch work {
    case .round(let round):
      let id = try id(of: round.zone, api, &report)
      try api.converge(round, in: id, &report)
      // A token for given IDs need not be able to list DNS zones.
      if wantsServers, report.servers == nil, report.written.isEmpty {
        report.servers = Self.servers((try? api.zones()) ?? [])
      }
      guard round.triesWriting, report.written.isEmpty, !round.names.isEmpty else { return }
      do { try api.deleteNothing(at: round.names, found: report.known ?? [], in: id) } catch let error as ProviderError
        where error.kind == .rejected || error.kind == .busy
      {}
    case .text(let record, let isAdded):
      report.change = try api.set(record, isAdded: isAdded, in: try id(of: record.zone, api, &report))
    case .poll(let change): report.change = try Route53(session: session).isInSync(change) ? nil : change
    }
  }

  private static func servers(_ zones: [ListedZone]) -> [String: [String]] {
    zones.reduce(into: [:]) { $0[$1.id] = $1.servers }
  }

  private func id(of zone: String, _ api: any ProviderAPI, _ report: inout ZoneReport) throws -> String {
    let provider = access.provider
    if let id = provider.ids[zone] { return id }
    let found = Dictionary(grouping: try api.zones(), by: \.name)
    report.servers = Self.servers(found.values.flatMap(\.self))
    report.ids = found.compactMapValues { $0.count == 1 ? $0[0].id : nil }
    if let id = report.ids?[zone] { return id }
    throw ProviderError(
      .denied,
      found[zone] == nil
        ? "\(provider.kind.title) shows no public DNS zone \(zone) (check its name, and that the credentials may read it)"
        : "\(provider.kind.title) has several DNS zones named \(zone) (write `\(provider.kind.rawValue): {\(zone): ID}`)"
    )
  }
}

/// `servers` is empty if the listing does not have them.
typealias ListedZone = (name: String, id: String, servers: [String])

/// All calls block, and throw `ProviderError`. `zone` is the provider's ID.
protocol ProviderAPI {
  func zones() throws -> [ListedZone]
  /// Reads the names, and writes those that differ from their targets.
  func converge(_ round: ZoneRound, in zone: String, _ report: inout ZoneReport) throws
  /// Deletes a record that cannot exist. The kind of the error shows whether the credentials may write.
  func deleteNothing(at names: [WantedName], found: [RecordSet], in zone: String) throws
  /// Leaves the name's other TXT values alone. Returns the ID of a change that is still spreading.
  func set(_ record: ChallengeRecord, isAdded: Bool, in zone: String) throws -> String?
}
