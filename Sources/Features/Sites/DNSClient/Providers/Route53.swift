// The calls of Route 53's API, version 2013-04-01.

internal import Control
internal import Kernel
internal import Primitives
package import WebAPI

package struct Route53: ProviderAPI {
  /// Another writer may change a name's TXT values between our read and our write. After this many times, the call fails.
  private static let mostConflicts = 4
  /// Route 53's limit for one call.
  private static let mostChanges = 1_000

  /// The ends of the hosts outside AWS's main partition. Each partition has one region that signs for Route 53.
  private static let partitions: [String: String] = [
    ".cn": "cn-northwest-1", ".us-gov.amazonaws.com": "us-gov-west-1", ".us-gov.api.aws": "us-gov-west-1",
    ".amazonaws.eu": "eusc-de-east-1", ".amazonwebservices.eu": "eusc-de-east-1",
  ]

  let session: ProviderSession
  /// The agent's schedule repeats failed calls. A command has to do that itself.
  var retries = 0

  package static func signingRegion(of endpoint: String) -> String {
    let host = endpoint.lowercased().split { $0 == "/" || $0 == ":" }.dropFirst().first ?? ""
    return partitions.first { host.hasSuffix($0.key) }?.value ?? "us-east-1"
  }

  @discardableResult
  func call(_ action: String, _ method: String, _ path: String, _ query: [String: String] = [:], body: String? = nil)
    throws -> XMLElement
  {
    let text = body.map {
      "<\(action)Request xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">\($0)</\(action)Request>"
    }
    func attempt() throws -> XMLElement {
      let response = try session.send(method, "/2013-04-01/" + path, query, body: text ?? "")
      return try Self.result(of: action, response, hiding: session.secrets)
    }
    for count in 0..<retries {
      do { return try attempt() } catch let error as ProviderError where error.kind == .throttled || error.kind == .busy
      {
        Threads.sleep(.milliseconds(500 << count))
      }
    }
    return try attempt()
  }

  package static func result(of action: String, _ response: WebResponse, hiding secrets: [String]) throws -> XMLElement
  {
    let parsed = Result { try XMLElement(response.body) }
    let xml = try? parsed.get()
    if response.isSuccess {
      // This result has no fields, so its body may be empty.
      if action == "DeleteHealthCheck", xml == nil { return try XMLElement(Array("<Empty/>".utf8)) }
      // A proxy's page must not pass for an empty listing.
      if let xml, xml.name == action + "Response" { return xml }
      let cause = if case .failure(let error) = parsed { "\(error)" } else { "the response is not from Route 53" }
      throw ProviderError(.unavailable, "\(action) failed: \(cause)")
    }
    let code =
      xml?["Error/Code"] ?? (xml?.name == "InvalidChangeBatch" ? "InvalidChangeBatch" : "status \(response.status)")
    let (kind, remedy): (ProviderError.Kind, String) =
      switch (code, response.status) {
      case ("Throttling", _), ("ThrottlingException", _), (_, 429):
        (.throttled, " (an AWS account gets five calls a second)")
      case ("PriorRequestNotComplete", _): (.busy, "")
      case ("InvalidChangeBatch", _), ("InvalidInput", _), ("TooManyHealthChecks", _): (.rejected, "")
      case ("AccessDenied", _): (.denied, " (allow route53:\(action))")
      case ("NoSuchHostedZone", _): (.denied, " (check the DNS zone's ID)")
      case (_, 400..<408): (.denied, " (check the AWS credentials, and this machine's clock)")
      default: (.unavailable, "")
      }
    let message = ["Error/Message", "Messages/Message"].lazy.compactMap { xml?[$0] }.first.map { ": \($0)" } ?? ""
    throw ProviderError(
      kind, "\(action) failed with \(WebResponse.quote(code + message, hiding: secrets))\(remedy)",
      retryAfter: response.retryAfter)
  }

  /// The start of the next page; nil after the last. A part of a listing must not pass for the whole.
  package static func next(_ field: String, after page: XMLElement) throws -> String? {
    guard page["IsTruncated"] == "true" else { return nil }
    if let start = page[field] { return start }
    throw ProviderError(.unavailable, "Route 53's listing is truncated, but has no \(field)")
  }

  /// All items of a listing that is paged by markers.
  func list(_ action: String, _ path: String, items: String) throws -> [XMLElement] {
    var (found, query) = ([XMLElement](), [String: String]())
    for _ in 0..<ProviderSession.mostPages {
      let page = try call(action, "GET", path, query)
      found += page.all(items)
      guard let marker = try Self.next("NextMarker", after: page) else { return found }
      query["marker"] = marker
    }
    throw ProviderError(.denied, "\(action) has more than \(ProviderSession.mostPages) pages")
  }

  func zones() throws -> [ListedZone] {
    try list("ListHostedZones", "hostedzone", items: "HostedZones/HostedZone")
      .filter { $0["Config/PrivateZone"]?.lowercased() != "true" }.map {
        (DNSName.plain($0["Name"] ?? ""), Self.id($0["Id"]), [])
      }
  }

  /// IDs come as `/hostedzone/ID` or `/change/ID`, and go into URLs.
  static func id(_ text: String?) -> String { WebRequest.escape(String(text?.split(separator: "/").last ?? "")) }

  /// Reads pages from the name `start`, for as long as `goesOn` accepts the first name of the next page, which it returns too.
  func sets(in zone: String, from start: String?, while goesOn: (String) -> Bool) throws -> (
    sets: [RecordSet], next: String?
  ) {
    var (found, query) = ([RecordSet](), start.map { ["name": $0 + "."] } ?? [:])
    for _ in 0..<ProviderSession.mostPages {
      let page = try call("ListResourceRecordSets", "GET", "hostedzone/\(zone)/rrset", query)
      found += page.all("ResourceRecordSets/ResourceRecordSet").map { RecordSet($0) }
      guard let next = try Self.next("NextRecordName", after: page) else { return (found, nil) }
      guard goesOn(DNSName.plain(next)) else { return (found, next) }
      query = ["name": next, "type": page["NextRecordType"], "identifier": page["NextRecordIdentifier"]]
        .compactMapValues(\.self)
    }
    throw ProviderError(.denied, "the DNS zone \(zone) has more than \(ProviderSession.mostPages) pages of records")
  }

  /// Most DNS zones fit one page. In a larger one, listings start at the names that have not appeared yet.
  private func sets(of names: [String], in zone: String, apex: String) throws -> [RecordSet] {
    var (found, missing) = ([RecordSet](), Set(names))
    let ordered: [String?] = names.sorted {
      $0.split(separator: ".").reversed().lexicographicallyPrecedes($1.split(separator: ".").reversed())
    }
    for start in (names.count > 1 ? [nil] : []) + ordered where start.map(missing.contains) ?? true {
      let (sets, next) = try sets(in: zone, from: start, while: missing.contains)
      if let stray = sets.first(where: { !".\($0.name)".hasSuffix(".\(apex)") }) {
        throw ProviderError(wrongID: apex, stray.name)
      }
      found += sets.filter { missing.contains($0.name) }
      missing.subtract(sets.map(\.name))
      if start == nil, next == nil { break }
    }
    return found
  }

  /// Returns the ID of the change while it is spreading.
  @discardableResult
  func write(_ change: RecordChange, in zone: String) throws -> String? {
    let result = try call("ChangeResourceRecordSets", "POST", "hostedzone/\(zone)/rrset/", body: change.xml)
    return result["ChangeInfo/Status"] == "INSYNC" ? nil : Self.id(result["ChangeInfo/Id"])
  }

  func isInSync(_ change: String) throws -> Bool {
    try call("GetChange", "GET", "change/\(change)")["ChangeInfo/Status"] == "INSYNC"
  }

  func converge(_ round: ZoneRound, in zone: String, _ report: inout ZoneReport) throws {
    let (primaries, plain) = (round.names.filter(\.isPrimary), round.names.filter { !$0.isPrimary })
    let aimed = plain.filter { $0.target != nil }
    if let known = round.known, primaries.isEmpty, (1...ZoneRound.batchSize).contains(aimed.count),
      aimed.allSatisfy({ known.obstacle(at: $0.name) == nil && !RecordChange([$0], found: known).isEmpty })
    {
      do {
        report.noteDisplaced(by: aimed, among: known)
        try write(RecordChange(aimed, found: known), in: zone)
        return report.written = aimed.map(\.name)
      } catch let error as ProviderError where !error.isTransient { report.displaced = [:] }
    }
    let origins = primaries.map { FailoverPair.addressName(of: $0.name) }
    let found = try sets(of: Array(Set(round.owners + origins + [round.zone])), in: zone, apex: round.zone)
    report.hosted = HostedZone(round.zone, sets: found)
    (report.hasRead, report.known) = (true, found.filter { WantedName.types.contains($0.type) })
    report.error = plain.lazy.compactMap { found.obstacle(at: $0.name) ?? Self.obstacleToCNAME($0, found) }.first
    let free = aimed.filter { found.obstacle(at: $0.name) == nil }
    let wrong = free.filter { !RecordChange([$0], found: found).isEmpty }
    report.matching = free.filter { !wrong.contains($0) }.map(\.name)
    report.noteDisplaced(by: wrong, among: found)
    try report.write(wrong, splitsDenied: true) { batch in
      // Without retries, a few refused names would use up the rate limit in every round, before the others get their turn.
      let api = Route53(session: session, retries: batch.count == 1 && wrong.count > 1 ? 2 : retries)
      try api.write(RecordChange(batch, found: found), in: zone)
    }
    if !wrong.isEmpty { report.known = nil }
    try follow(primaries, in: .init(id: zone, apex: round.zone, sets: found), triesWriting: round.triesWriting, &report)
  }

  private static func obstacleToCNAME(_ name: WantedName, _ found: [RecordSet]) -> ProviderError? {
    found.first { name.mayBecomeCNAME && $0.name == name.name && !WantedName.types.contains($0.type) }.map {
      ProviderError(
        .rejected,
        "\(name.name) has \($0.type) records, so it cannot become a CNAME (set `last_resort` to IP addresses)")
    }
  }

  /// An IAM policy may be limited by name and type, so the trial has every name, with each type that it is known to need.
  func deleteNothing(at names: [WantedName], found: [RecordSet], in zone: String) throws {
    let sets = names.flatMap { name in
      var types = Set(found.filter { $0.name == name.name }.map(\.type))
      if !types.contains("AAAA") { types.insert("A") }
      if name.mayBecomeCNAME { types.insert("CNAME") }
      return types.sorted().map { type in
        var set = RecordSet(name.name, type, ttl: 0, [["A": "0.0.0.0", "AAAA": "::"][type] ?? "afloat.invalid"])
        (set.identifier, set.failover) = ("afloat-permission-check", "SECONDARY")
        return set
      }
    }
    for start in stride(from: 0, to: sets.count, by: Self.mostChanges) {
      let change = RecordChange(from: Array(sets[start...].prefix(Self.mostChanges)), to: [])
      do { try write(change, in: zone) } catch let error as ProviderError where error.kind == .rejected {}
    }
  }

  /// A record below a host ends a wildcard's answers for that host (RFC 4592), and resolvers cache the gap.
  /// `page` lists the sets from a name on. A wildcard comes first among its siblings, so one page is enough.
  package static func checkWildcard(above record: ChallengeRecord, page: (String) throws -> [RecordSet]) throws {
    let domains = DNSName.ancestors(of: record.name).filter { $0.count >= record.zone.count }
    guard record.name.hasPrefix(DNSChallenge.label + "."), let host = domains.first, host != record.zone else { return }
    for domain in domains {
      let sets = try page(domain).filter { $0.name != record.name && ".\($0.name)".hasSuffix(".\(domain)") }
      if sets.isEmpty { continue }
      let wildcards = sets.filter { ["*.\(domain)", "\\052.\(domain)"].contains($0.name) }
      guard domain != host, wildcards.contains(where: { WantedName.types.contains($0.type) }) else { return }
      throw ProviderError(
        .rejected,
        "it would stop *.\(domain) from answering for \(host) "
          + "(give that name its own DNS record, or order the wildcard certificate instead)")
    }
  }

  func set(_ record: ChallengeRecord, isAdded: Bool, in zone: String) throws -> String? {
    guard isAdded else { return try change(record, isAdded: false, in: zone) }
    // The calls for a deep name exceed the limit of one second, so starting over would never get through.
    let api = Route53(session: session, retries: 2)
    try Self.checkWildcard(above: record) { try api.sets(in: zone, from: $0) { _ in false }.sets }
    return try api.change(record, isAdded: true, in: zone)
  }

  private func change(_ record: ChallengeRecord, isAdded: Bool, in zone: String) throws -> String? {
    func attempt() throws -> String? {
      let old = try sets(of: [record.name], in: zone, apex: record.zone).filter { $0.type == "TXT" }
      if isAdded, let obstacle = old.obstacle(at: record.name, types: ["TXT"]) { throw obstacle }
      guard old.allSatisfy(\.isPlain) else { return nil }
      let value = "\"\(record.value)\""
      let values = old.flatMap(\.values).filter { $0 != value } + (isAdded ? [value] : [])
      let new = RecordSet(record.name, "TXT", ttl: old.first?.ttl ?? 1, values)
      let change = RecordChange(from: old, to: values.isEmpty ? [] : [new])
      return change.isEmpty ? nil : try write(change, in: zone)
    }
    for _ in 1..<Self.mostConflicts {
      do { return try attempt() } catch let error as ProviderError where error.kind == .rejected {}
    }
    return try attempt()
  }
}
