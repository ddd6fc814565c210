// A stock judged at one moment: the material for the balancer, the rows of `afloat certificates`, and the findings for operators.

package import APIModel
internal import Control

package struct CertificateFinding: Hashable, Sendable, CustomStringConvertible {
  package enum Kind: Comparable, Sendable {
    /// A file of authorities, revocations or a certificate for servers has never been read.
    case lacking
    /// A listener's paths hold no usable certificate.
    case bare
    /// Something expired is in use.
    case expired
    case refused
    case ending
    case doubt
  }

  package var kind: Kind
  /// `listener web` or `pool app`.
  package var subject: String
  /// The path as the configuration names it.
  package var path: String
  package var fault: CertificateFault
  var purpose: APICertificate.Use
  /// Clients fail unless they know a newer intermediate, so the file is not refused.
  var breaksChain = false

  init(_ kind: Kind, _ use: CertificateUse, _ fault: CertificateFault) {
    (self.kind, subject, path, self.fault) = (kind, use.subject, use.place.path, fault)
    purpose = use.purpose
  }

  package var isError: Bool { kind == .lacking || kind == .expired || kind == .refused }
  package var failsClients: Bool { kind <= .expired || breaksChain }
  package var description: String { "\(subject): \(fault)" }
}

package struct CertificateSurvey: Sendable {
  private static let day: Int64 = 86_400
  /// A row leaves out further warnings.
  private static let maximumNotes = 3
  /// A root that expired longer ago counts as unused, like those in the system's bundle.
  private static let expiredRootNotice = 30 * day

  package private(set) var material = TLSMaterial()
  package private(set) var rows: [APICertificate] = []
  /// The worst come first.
  package private(set) var findings: [CertificateFinding] = []
  /// The listeners whose paths hold no usable certificate.
  package private(set) var bareListeners: Set<String> = []
  /// Some listener has ACME, and also paths that hold no certificate.
  package private(set) var lacksFilesBesideACME = false
  /// By listener: the ACME names that no valid certificate covers. A self-signed placeholder does not count.
  package private(set) var uncoveredNames: [String: [String]] = [:]
  /// By listener: the names in refused files that no other certificate covers.
  package private(set) var refusedNames: [String: [String]] = [:]
  private let now: Int64
  private var nextChange = Int64.max

  private struct Item {
    var use: CertificateUse
    /// The place of `use` in its listener's list.
    var rank = 0
    var path: String
    var good: Credential?
    var fault: CertificateFault?
    var doubts: [CertificateFault] = []
  }

  package init(_ stock: CertificateStock, now: Int64) {
    self.now = now
    let byListener = Dictionary(grouping: stock.uses.filter { $0.purpose == .listener }, by: \.owner)
    let roots = KnownRoots(stock)
    for (name, uses) in byListener.sorted(by: { $0.key < $1.key }) { addListener(name, uses, stock, roots) }
    // One file may serve several purposes. Its text then begins with the certificate for servers.
    let others = stock.uses.filter { $0.purpose != .listener }
    var added: Set<CertificatePlace> = []
    for use in others.filter({ $0.place.kind == .shown }) + others.filter({ $0.place.kind != .shown }) {
      let shelf = stock.shelves[use.place]
      let entry = shelf?.entries[use.place.path]
      var item = Item(use: use, path: use.place.path, good: entry?.good, fault: shelf?.fault ?? entry?.fault)
      if use.purpose == .clientRevocations,
        let trusted = others.first(where: { $0.owner == use.owner && $0.purpose == .clientAuthorities }),
        let authorities = stock.shelves[trusted.place]?.entries[trusted.path]?.good
      {
        item.doubts = item.good?.misfits(use.path, with: authorities) ?? []
      }
      add(item)
      if let good = entry?.good, added.insert(use.place).inserted {
        material.files[use.place.path, default: ""] += good.pem
      }
    }
    findings.sort { $0.kind < $1.kind }
  }

  /// False once a date has passed that changes the judgement, or the clock has been set back.
  package func holds(at time: Int64) -> Bool { now <= time && time < nextChange }

  private static func items(_ uses: [CertificateUse], _ stock: CertificateStock) -> [Item] {
    var items: [Item] = []
    var seen: Set<String> = []
    for (rank, use) in uses.enumerated() {
      guard let shelf = stock.shelves[use.place] else { continue }
      if shelf.entries[use.place.path] == nil, shelf.fault != nil || use.orderedName != nil {
        items.append(Item(use: use, path: use.place.path, fault: shelf.fault))
      }
      items += shelf.gaps.sorted { $0.key < $1.key }.map { Item(use: use, path: $0.key, fault: $0.value) }
      for path in shelf.entries.keys.sorted() {
        guard let entry = shelf.entries[path] else { continue }
        let fault = (path == use.place.path ? shelf.fault : nil) ?? entry.fault
        guard entry.good != nil || fault != nil, seen.insert(path).inserted else { continue }
        items.append(Item(use: use, rank: rank, path: path, good: entry.good, fault: fault))
      }
    }
    return items
  }

  private mutating func addListener(
    _ name: String, _ uses: [CertificateUse], _ stock: CertificateStock, _ roots: KnownRoots
  ) {
    let items = Self.items(uses, stock)
    let goods = items.compactMap(\.good)
    let rivals = CertificateRivals(goods, roots: roots, now: now)
    let chained = Set(goods.filter { $0.issuerEnd != nil && $0.facts.isValid(at: now) }.map(\.facts.serial))
    var served: [String: ServedCertificate] = [:]
    for item in items {
      guard let good = item.good else {
        add(item)
        continue
      }
      let isChainlessCopy =
        good.issuerEnd == nil && chained.contains(good.facts.serial)
        && goods.contains { $0.issuerEnd != nil && $0.facts == good.facts }
      if isChainlessCopy {
        add(item, isSuperseded: true)
      } else {
        for one in addCertificate(good, of: item, rivals, roots) { served[one.identifier] = one }
      }
    }
    for use in uses {
      findings += stock.unserved(at: use.place, beside: rivals, now: now).map { CertificateFinding(.doubt, use, $0) }
    }
    addInherited(of: name, stock, to: &served)
    material.listeners[name] = TLSMaterial.Listener(certificates: served)
    uncoveredNames[name] = uncovered(stock.waitingNames(of: name, now: now), by: served, goods)
    let refused = items.filter { $0.good == nil && $0.use.orderedName == nil }
      .flatMap { stock.shelves[$0.use.place]?.entries[$0.path]?.refusedNames ?? [] }
    if !refused.isEmpty, !served.isEmpty {
      let covered = Set(served.values.flatMap(\.names))
      refusedNames[name] = Set(refused).filter { covered.isDisjoint(with: APICertificate.names(covering: $0)) }.sorted()
    }
    // Certificates by ACME do not make up for missing files, whose names are unknown.
    let hasFiles = items.contains { $0.use.orderedName == nil && $0.good != nil }
    guard !hasFiles, let use = uses.first(where: { $0.orderedName == nil }) else { return }
    var fault = CertificateFault("there is no certificate to serve", "put a certificate and its key into \(use.path)")
    if uses.contains(where: { $0.orderedName != nil }) {
      fault = .init("\(use.path) holds no certificate to serve", "add one, or remove the path from tls.certificates")
      lacksFilesBesideACME = true
    }
    findings.append(CertificateFinding(.bare, use, fault))
    bareListeners.insert(name)
  }

  private func uncovered(_ names: [String], by served: [String: ServedCertificate], _ goods: [Credential]) -> [String]?
  {
    if names.isEmpty { return nil }
    let useless = Set(goods.filter { $0.facts.isSelfSigned || !$0.facts.isValid(at: now) }.map(\.pem))
    let covered = Set(served.values.filter { !useless.contains($0.pem) }.flatMap(\.names))
    return names.filter { covered.isDisjoint(with: APICertificate.names(covering: $0)) }
  }

  /// Adds the row and the findings of a listener's certificate, and returns its entries for the balancer.
  private mutating func addCertificate(
    _ good: Credential, of item: Item, _ rivals: CertificateRivals, _ roots: KnownRoots
  ) -> [ServedCertificate] {
    var item = item
    let (facts, isValid) = (good.facts, good.facts.isValid(at: now))
    let outranked = facts.names.filter { rivals.isOutranked(good, for: $0) }
    let lost = facts.names.filter { outranked.contains($0) || rivals.isRelieved(good, for: $0) }
    if good.reliefTime > now { nextChange = min(nextChange, good.reliefTime) }
    let names = facts.names.filter { !lost.contains($0) }
    let isSuperseded = !facts.names.isEmpty && names.allSatisfy { rivals.isOutlived(facts, for: $0) }
    if item.use.place.kind == .served, !isSuperseded, roots.lacksIssuer(good) {
      item.doubts = [good.missingIntermediate(item.path)]
    }
    if let name = rivals.nameLeftUntrusted(by: good) {
      findings.append(CertificateFinding(.expired, item.use, good.expiredBeforeUnknownACME(item.path, name: name)))
    }
    add(item, isSuperseded: isSuperseded)
    // Clients without SNI get the first identifier: valid certificates sort first, then by the list, then by path.
    func entry(_ band: Int, _ names: [String], notAfter: Int64) -> ServedCertificate {
      ServedCertificate(
        identifier: "\(band + item.rank) \(item.path)", names: names, isRSA: facts.isRSA, notAfter: notAfter,
        pem: good.pem)
    }
    guard isValid else { return isSuperseded ? [] : [entry(20_000, names, notAfter: facts.notAfter)] }
    if lost.isEmpty { return [entry(10_000, names, notAfter: facts.notAfter)] }
    // The balancer takes an expired entry only for clients that can use no other key, so it gets the lost names as one.
    let reserve = entry(17_000, lost, notAfter: 0)
    if let first = outranked.first {
      let fault = good.outranked(item.path, roots.trust(in: good, at: now), only: names.isEmpty ? nil : first)
      findings.append(CertificateFinding(.doubt, item.use, fault))
    }
    return names.isEmpty ? [reserve] : [entry(10_000, names, notAfter: facts.notAfter), reserve]
  }

  /// The balancer prefers the later end, so an inherited certificate is given only the names that still wait for ACME.
  private mutating func addInherited(
    of listener: String, _ stock: CertificateStock, to served: inout [String: ServedCertificate]
  ) {
    guard let inherited = stock.inherited[listener] else { return }
    var waiting: [String: [String]] = [:]
    for name in stock.waitingNames(of: listener, now: now) {
      for form in APICertificate.names(covering: name) { waiting[form, default: []].append(name) }
    }
    let wildcards = Set(waiting.values.joined().filter { $0.hasPrefix("*.") })
    let taken = Set(served.values.filter { $0.notAfter > now }.flatMap(\.names))
    for (path, good) in inherited.sorted(by: { $0.key < $1.key }) where good.facts.isValid(at: now) {
      let free = good.facts.names.filter { !taken.contains($0) }
      let hosts = free.filter { !wildcards.isDisjoint(with: APICertificate.names(covering: $0)) }
      let names = Set(free.flatMap { waiting[$0] ?? [] }).union(hosts).filter { !taken.contains($0) }.sorted()
      if names.isEmpty { continue }
      let use = CertificateUse(purpose: .listener, owner: listener, place: .init(path: path, kind: .served))
      add(Item(use: use, path: path, good: good))
      // This sorts after the valid certificates and before the others.
      let identifier = "15000 \(path)"
      served[identifier] = ServedCertificate(
        identifier: identifier, names: names, isRSA: good.facts.isRSA, notAfter: good.facts.notAfter, pem: good.pem)
    }
  }

  /// Adds the row and the findings of one file.
  private mutating func add(_ item: Item, isSuperseded: Bool = false) {
    let use = item.use
    var row = APICertificate(use: use.purpose, file: item.path, state: item.fault == nil ? .missing : .unusable)
    if use.isOfPool { row.pool = use.owner } else { row.listener = use.owner }
    row.acmeName = use.orderedName
    row.names = item.good?.facts.names ?? use.orderedName.map { [$0] } ?? []
    if var fault = item.fault {
      if item.good != nil { fault.cause += "; the previously loaded version stays in use" }
      findings.append(
        CertificateFinding(item.good == nil && use.purpose != .listener ? .lacking : .refused, use, fault))
      row.fault = fault.description
    }
    if let facts = item.good?.leadingFacts(at: now) {
      (row.issuer, row.key, row.serial) = (facts.issuer, facts.keyKind, facts.serial)
      (row.notBefore, row.notAfter) = (APITime(unixSeconds: facts.notBefore), APITime(unixSeconds: facts.notAfter))
      row.warnsFrom = APITime(unixSeconds: warningStart(facts, use))
      row.state = judgeDates(facts, of: item, isSuperseded: isSuperseded)
    }
    if row.state == .valid || row.state == .ending {
      let doubts = item.doubts.map { CertificateFinding(.doubt, use, $0) } + judgeParts(of: item) + judgeRoots(of: item)
      findings += doubts
      if let issuer = item.good?.limitingIssuer {
        row.notAfter = APITime(unixSeconds: issuer.notAfter)
        let start = APITime(unixSeconds: warningStart(issuer, use))
        row.warnsFrom = min(start, row.warnsFrom ?? start)
        if start <= APITime(unixSeconds: now) { row.state = now < issuer.notAfter ? .ending : .expired }
      }
      if !doubts.isEmpty {
        row.note = doubts.prefix(Self.maximumNotes).map(\.fault.description).joined(separator: "; ")
      }
    }
    rows.append(row)
  }

  /// Judges the dates of a file's intermediates or revocation lists.
  private mutating func judgeParts(of item: Item) -> [CertificateFinding] {
    guard let good = item.good else { return [] }
    var found: [CertificateFinding] = []
    for part in good.parts {
      let start = warningStart(part, item.use)
      if item.use.place.kind == .revocations {
        guard let fault = part.faultOfDates("the revocation list of \"\(part.issuer)\" in \(item.path)", at: now) else {
          continue
        }
        found.append(
          CertificateFinding(
            .doubt, item.use,
            .init(fault.cause + ", so clients with certificates from that CA are refused", fault.remedy)))
      } else if start <= now, part.notAfter < good.facts.notAfter {
        let fault = Credential.ending(of: part.subject, in: item.path, end: part.notAfter, now: now)
        var finding = CertificateFinding(now < part.notAfter ? .ending : .doubt, item.use, fault)
        finding.breaksChain = part.notAfter <= now && part == good.limitingIssuer
        found.append(finding)
      }
    }
    return found
  }

  /// Only warns, because the file does not show whether anyone still depends on a root.
  private mutating func judgeRoots(of item: Item) -> [CertificateFinding] {
    guard let good = item.good else { return [] }
    var found: [CertificateFinding] = []
    for root in good.roots where root.notAfter < good.facts.notAfter {
      let end = root.notAfter + Self.expiredRootNotice
      guard warningStart(root, item.use) <= now, now < end else { continue }
      nextChange = min(nextChange, end)
      let isValid = now < root.notAfter
      let when = "\(isValid ? "expires" : "expired") at \(APITime(unixSeconds: root.notAfter).minute)"
      let fault = CertificateFault(
        "the CA \"\(root.subject)\" in \(item.path) \(when), so its certificates \(isValid ? "will be" : "are") refused",
        "replace the certificates that it issued, then remove it from the file")
      found.append(CertificateFinding(isValid ? .ending : .doubt, item.use, fault))
    }
    return found
  }

  /// Returns the time from which the end is warned of, and lets the survey hold only until the next of these dates.
  private mutating func warningStart(_ facts: CertificateFacts, _ use: CertificateUse) -> Int64 {
    // Programs renew with a third of the lifetime left, so a fifth means that they have failed. People need some days.
    let isRenewedByProgram = use.place.kind == .ordered || use.place.kind == .revocations
    let lifetime = facts.notAfter - facts.notBefore
    let notice = max(isRenewedByProgram ? 0 : min(10 * Self.day, lifetime / 4), min(30 * Self.day, lifetime / 5))
    for moment in [facts.notBefore, facts.notAfter - notice, facts.notAfter] where moment > now {
      nextChange = min(nextChange, moment)
    }
    return facts.notAfter - notice
  }

  private mutating func judgeDates(_ facts: CertificateFacts, of item: Item, isSuperseded: Bool) -> APICertificate.State
  {
    let start = warningStart(facts, item.use)
    if facts.isValid(at: now), isSuperseded || now < start {
      return isSuperseded ? .superseded : .valid
    }
    let title = item.path + (facts.names.first.map { " for \($0)" } ?? "")
    let remedy =
      item.use.orderedName == nil ? "renew it" : "run `afloat certificates` to see why it has not been renewed"
    guard var fault = facts.faultOfDates(title, at: now) else {
      let fault = CertificateFault("\(title) expires at \(APITime(unixSeconds: facts.notAfter).minute)", remedy)
      findings.append(CertificateFinding(.ending, item.use, fault))
      return .ending
    }
    let isEarly = now < facts.notBefore
    if !isEarly { fault.remedy = remedy }
    if isSuperseded, !isEarly, item.use.orderedName == nil {
      fault.remedy = "other certificates cover its names; renew or remove it"
    }
    findings.append(CertificateFinding(isSuperseded || isEarly ? .doubt : .expired, item.use, fault))
    return isEarly ? .early : isSuperseded ? .superseded : .expired
  }
}
