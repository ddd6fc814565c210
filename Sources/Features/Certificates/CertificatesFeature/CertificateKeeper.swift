// Keeps the balancer supplied with certificates, trust files and ticket keys. All reading happens on a queue of its own, which rests
// while the configuration has no TLS. Files are polled, because that also sees turned symbolic links and network file systems.

internal import APIModel
internal import AgentKit
internal import Certificates
internal import Control
internal import Cryptography
internal import Dispatch
internal import Kernel
internal import Logging
internal import Primitives
internal import Settings
internal import Synchronization

final class CertificateKeeper: AgentPart {
  typealias Renewal = (renewer: String?, note: String?, isTrouble: Bool)

  /// The pause between two looks is this many times the length of an idle look, within `pauses`.
  private static let pauseFactor: Int64 = 50
  private static let pauses = TimeSpan.seconds(1) ... .seconds(10)
  /// While keys wait for their check, the keeper works and pauses for this long in turn.
  private static let checkingTime = TimeSpan.milliseconds(500)
  /// Further events of one kind in one look are only counted.
  private static let maximumEvents = 10

  private struct Work {
    var plan: CertificatePlan
    var secured: SecuredNames
    /// The plan of a reload that the children have not answered yet.
    var staged: CertificatePlan?
    var sent = TLSMaterial()
    var sentEpoch: Int64 = 0
    var thumbprints: [String: String] = [:]
    var told: Set<CertificateFinding> = []
    var isLookPlanned = false
    /// The state directory has the certificates in use.
    var isSaved: Bool = false
    var automatic = AutomaticCertificate()
    var export: AuthorityExport
    lazy var loneSecret = SecureRandom.bytes(32)
  }

  private let queue = DispatchQueue(label: "certificates")
  /// Locked for as long as files are read, so only `queue` takes it.
  private let work: Mutex<Work>
  private let shown = Mutex(CertificateView())
  private let lostNames = Mutex(LostNames())
  private let comparison = Mutex(CertificateComparison())
  private let gaps = Mutex(CertificateGaps())
  private let toldFacts: Mutex<[String: CheckFacts]> = Mutex([:])
  private let missing: Mutex<MissingCertificates> = Mutex(MissingCertificates())
  private let renewals = Mutex<[String: Renewal]>([:])
  private let exportWarning: Mutex<String?> = Mutex(nil)
  private let context: FeatureContext

  /// The supervisor must not run yet: its first balancer starts with the material of `plan`.
  init(plan: CertificatePlan, _ context: FeatureContext) {
    let export = AuthorityExport(stateDirectory: context.stateDirectory, hasAuthority: plan.automatic != nil)
    work = Mutex(Work(plan: plan, secured: SecuredNames(stateDirectory: context.stateDirectory), export: export))
    self.context = context
    work.withLock { work in
      work.sent = material(&work)
      context.controls.setTLS(changes: [], whole: work.sent.updates(since: TLSMaterial()))
      show(&work)
      planLook(&work, after: Self.pauses.lowerBound)
    }
    begin { self.save(&$0) }
  }

  var time: ClusterTime { context.cluster?.time ?? ClusterTime(.now) }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.certificates) { _ in self.rows }
    table.get(Endpoints.authority) { _ in
      guard let pem = await self.perform({ self.exportAuthority(&$0) }) else {
        throw Refusal(.notFound, "this node has no built-in CA for its API (set `api.tls: auto`)")
      }
      return APIAuthorityCertificate(pem: pem)
    }
  }

  /// The other members learn of the export, so that an export on any member ends the warnings of all.
  private func exportAuthority(_ work: inout Work) -> String? {
    guard let exported = work.automatic.export else { return nil }
    work.export.note(exported)
    showExport(&work)
    context.cluster?.peers.send(AuthorityExport.Message.authorityExported(exported), to: nil)
    return work.automatic.authority?.certificate
  }

  private func showExport(_ work: inout Work) {
    if work.automatic.authority != nil { work.export.begin() }
    let warning = work.automatic.export.flatMap(work.export.warning)
    exportWarning.withLock { $0 = warning }
  }

  func step(_ step: inout ClusterStep) {
    guard let cluster = context.cluster else { return }
    step.report.certificateNameCount = shown.withLock { $0.nameCount }
    let voters = cluster.plan.cluster.members.filter { $0.role == .voter }.map(\.name)
    let counts = cluster.freshReports.filter { voters.contains($0.key) }.mapValues(\.certificateNameCount)
    comparison.withLock { [now = step.now] in $0.note(counts, now: now) }
    compareGaps(in: cluster, now: step.now)
  }

  private func compareGaps(in cluster: Cluster, now: Instant) {
    let (plan, view) = (cluster.plan, context.controls.view)
    // A member that tries another configuration must not attract the VIPs by that configuration's certificates.
    let digest = plan.cluster.digest
    let apart = (view.elector?.members ?? []).filter {
      $0.name != plan.node && ($0.state == .dead || $0.configurationDigest ?? digest != digest)
    }.map(\.name)
    let voters = Set(plan.cluster.members.filter { $0.role == .voter }.map(\.name)).subtracting(apart)
    if let report = gaps.withLock({ $0.step(voters: voters, now: now) }), voters.contains(plan.node) {
      cluster.peers.send(CertificateGaps.Message.certificateGaps(report), to: nil)
    }
    tellObstacles()
    let facts: [String: CheckFacts] = gaps.withLock {
      $0.facts(plan.cluster.vips, listeners: plan.balancer?.listeners ?? [])
    }
    if toldFacts.withLock({ exchange(&$0, with: facts) }) != facts {
      context.controls.setFacts(facts, from: .certificates)
    }
  }

  func receive(_ event: PeerEvent) {
    if case .authorityExported(let exported)? = event.message(AuthorityExport.Message.self) {
      begin {
        $0.export.note(exported)
        self.showExport(&$0)
      }
    }
    guard case .certificateGaps(let report)? = event.message(CertificateGaps.Message.self) else { return }
    let isNews: Bool = gaps.withLock { $0.receive(report, from: event.peer, now: Clock.monotonic) }
    if isNews { context.cluster?.steps.postSpaced() }
  }

  func setLacking(acme: [String: [String]]) { tellObstacles { $0.acmeNames = acme } }

  private func tellObstacles(after change: (inout MissingCertificates) -> Void = { _ in }) {
    missing.withLock { missing in
      change(&missing)
      if let plan = context.cluster?.plan, let facts = missing.news(plan, vips: context.board.configuration.vips) {
        context.controls.setFacts(facts, from: .tlsFiles)
      }
    }
  }

  func contribute(to sources: inout APISources) {
    let gap = gaps.withLock { $0.condition(node: context.plan.node) }
    if let condition = gap ?? comparison.withLock({ $0.condition(now: Clock.monotonic) }) {
      sources.conditions.append(condition)
    }
    let view = view
    sources.shown.certificates = view.summaries
    sources.conditions += view.reasons.map { Condition(.certificateUnusable, .certificates, $0) }
    for (pool, outage) in (sources.view.balancer?.hostOutages ?? [:]).sorted(by: { $0.key < $1.key }) {
      sources.conditions.append(Condition(.certificateUnusable, .pool(pool), "pool \(pool): \(outage)"))
    }
    sources.warn(.certificateWarning, .certificates, view.warnings)
    sources.warn(.certificateWarning, .certificates, exportWarning.withLock { $0 })
    sources.warn(.certificateNameLost, .certificates, Array(namesLost.values.sorted().prefix(Self.maximumEvents)))
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { metrics.certificates(certificates) }

  private var view: CertificateView {
    var view = shown.withLock { $0 }
    let renewals = renewals.withLock { $0 }
    view.addReasons(failingNames: Set(renewals.filter { $0.value.isTrouble }.keys))
    return view
  }

  /// The answer to GET /v1/certificates.
  private var rows: [APICertificate] {
    let renewals = renewals.withLock { $0 }
    return view.rows.map { row in
      guard let renewal = row.acmeName.flatMap({ renewals[$0] }) else { return row }
      var row = row
      (row.renewer, row.note) = (renewal.renewer, renewal.note)
      return row
    }
  }

  // MARK: ACME

  /// Reads changed files now instead of at the next look, and calls `done` when they are on their way to the balancer.
  func rescan(done: @escaping @Sendable () -> Void) {
    begin {
      _ = self.look(&$0, isPatient: false)
      done()
    }
  }

  /// The thumbprint is kept for a listener that a reload has yet to bring.
  func setThumbprint(_ thumbprint: String, listener: String) {
    begin { if $0.thumbprints.updateValue(thumbprint, forKey: listener) != thumbprint { self.send(&$0) } }
  }

  /// Replaces the whole table, whose keys are the entries of `acme.names`.
  func setRenewals(_ new: [String: Renewal]) { renewals.withLock { $0 = new } }

  // MARK: Reloads

  /// The balancer holds the material of both plans while the children reload, and afterwards that of the plan in force.
  func prepare(_ reload: inout Reload) async throws -> PreparedReload? {
    let (loaded, file) = (reload.loaded, reload.path)
    var prepared = try await perform { work in
      Result {
        try CertificatePlan(
          reloading: loaded, file: file, stateDirectory: self.context.stateDirectory, after: work.plan,
          now: self.time.trusted.unixSeconds)
      }
    }.get()
    prepared.automatic = .init(loaded, node: context.plan.node)
    let next = prepared
    reload.warnings += next.warnings
    reload.certificates = next.survey.rows
    return PreparedReload {
      await self.perform { work in
        work.staged = next
        self.send(&work)
      }
    } commit: {
      await self.perform { self.settle(&$0, on: next) }
    } cancel: {
      await self.perform { self.settle(&$0, on: $0.plan) }
    }
  }

  private func settle(_ work: inout Work, on plan: CertificatePlan) {
    work.plan = plan
    work.staged = nil
    // Files may have changed since the plan was read.
    _ = look(&work, isPatient: false)
    send(&work)
    save(&work)
    show(&work)
    planLook(&work, after: Self.pauses.lowerBound)
  }

  // MARK: Watching

  private func begin(_ job: @escaping @Sendable (inout Work) -> Void) {
    queue.async { self.work.withLock { job(&$0) } }
  }

  private func perform<Value: Sendable>(_ job: @escaping @Sendable (inout Work) -> Value) async -> Value {
    await withCheckedContinuation { continuation in
      begin { continuation.resume(returning: job(&$0)) }
    }
  }

  private func planLook(_ work: inout Work, after pause: TimeSpan) {
    guard !work.isLookPlanned, !work.plan.stock.uses.isEmpty || work.plan.automatic != nil else { return }
    work.isLookPlanned = true
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(pause.nanoseconds))) { [weak self] in
      guard let self else { return }
      self.work.withLock { work in
        work.isLookPlanned = false
        let pause = work.staged == nil ? look(&work, isPatient: true) : Self.pauses.lowerBound
        planLook(&work, after: pause)
      }
    }
  }

  /// Returns the pause before the next look.
  private func look(_ work: inout Work, isPatient: Bool) -> TimeSpan {
    let (start, time) = (Clock.monotonic, self.time)
    let now: Int64 = time.trusted.unixSeconds
    let news = work.plan.stock.look(now: now, lead: time.leadSeconds, budget: Self.checkingTime, isPatient: isPatient)
    if news.hasChanges || !work.plan.survey.holds(at: now) || work.sentEpoch != now / TicketKeys.epochSeconds {
      work.plan.survey = CertificateSurvey(work.plan.stock, now: now)
      send(&work)
      record("certificate_loaded", news.loaded.map { ($0, "the file was loaded and is in use") }, .info)
      record("certificate_removed", news.removed.map { ($0, "the file is gone") }, .info)
      show(&work)
    }
    if news.hasChanges || !work.isSaved { save(&work) }
    if news.isBehind || !work.isSaved { return Self.checkingTime }
    let pause = news.hasChanges ? .zero : TimeSpan.nanoseconds((Clock.monotonic - start).nanoseconds * Self.pauseFactor)
    return min(max(pause, Self.pauses.lowerBound), Self.pauses.upperBound)
  }

  /// After an error, the next change tries again.
  private func save(_ work: inout Work) {
    do {
      try work.secured.save()
      work.isSaved = try SavedCertificates(stateDirectory: context.stateDirectory).save(work.plan.stock)
    } catch {
      work.isSaved = true
      record("warning", [("certificates", "cannot save the certificates for the next start: \(error)")], .warning)
    }
  }

  // MARK: Telling

  private func material(_ work: inout Work) -> TLSMaterial {
    let now = time.trusted.unixSeconds
    var material = work.plan.survey.material
    if let staged = work.staged { material.include(staged.survey.material) }
    // The balancer must not hold the API's keys.
    let ofFiles = material.listeners.removeValue(forKey: Configuration.API.listenerName)?.certificates ?? [:]
    work.automatic.follow(work.plan.automatic ?? work.staged?.automatic, now: now)
    let automatic = work.automatic.authority?.served.map { ($0.identifier, $0) }
    context.serveAPI(automatic.map { Dictionary($0) { first, _ in first } } ?? ofFiles)
    showExport(&work)
    work.secured.note(material, of: work.plan.listeners + (work.staged?.listeners ?? []))
    for name in material.listeners.keys {
      material.listeners[name]?.securedNames = work.secured.names[name]
      let secrets = work.plan.secrets.isEmpty ? [work.loneSecret] : work.plan.secrets
      material.listeners[name]?.ticketKeys = TicketKeys.derive(from: secrets, listener: name, unixSeconds: now)
      material.listeners[name]?.thumbprint = work.thumbprints[name]
    }
    work.sentEpoch = now / TicketKeys.epochSeconds
    return material
  }

  private func send(_ work: inout Work) {
    let material = material(&work)
    let changes = material.updates(since: work.sent)
    work.sent = material
    if !changes.isEmpty { context.controls.setTLS(changes: changes, whole: material.updates(since: TLSMaterial())) }
  }

  private func show(_ work: inout Work) {
    let survey = work.plan.survey
    tellObstacles { $0.bareListeners = survey.bareListeners }
    let new = survey.findings.filter { !work.told.contains($0) }
    work.told = Set(survey.findings)
    for (kind, findings) in Dictionary(grouping: new, by: \.kind).sorted(by: { $0.key < $1.key }) {
      let name =
        switch kind {
        case .refused: "certificate_refused"
        case .doubt: "certificate_warning"
        case .lacking, .bare: "certificate_missing"
        case .ending: "certificate_ending"
        case .expired: "certificate_expired"
        }
      record(name, findings.map { ($0.subject, $0.fault.description) }, .warning)
    }
    let view = CertificateView(survey)
    shown.withLock { $0 = view }
    let coverage = CertificateCoverage(view.rows, listeners: work.plan.listeners, refusedNames: survey.refusedNames)
    if gaps.withLock({ exchange(&$0.coverage, with: coverage) }) != coverage { context.cluster?.steps.post() }
    // An expired certificate has no name to lose.
    let served = view.rows.filter { $0.use == .listener }.map { ($0.file, $0.state == .expired ? [] : $0.names) }
    lostNames.withLock { $0.note(Dictionary(served, uniquingKeysWith: { $1 }), now: Clock.monotonic) }
  }

  private func record(_ kind: String, _ events: [(subject: String, cause: String)], _ level: Logger.Level) {
    for event in events.prefix(Self.maximumEvents) {
      context.events.record(kind, subject: event.subject, cause: event.cause, level: level)
    }
    guard events.count > Self.maximumEvents else { return }
    context.events.record(
      kind, subject: "\(events.count - Self.maximumEvents) more", cause: "see afloat certificates", level: level)
  }
}

extension CertificateKeeper: CertificateListing {
  var certificates: [APICertificate] { shown.withLock { $0.rows } }
  var namesLost: [String: String] { lostNames.withLock { $0.messages(now: Clock.monotonic) } }
}

extension CertificateKeeper: TLSFileReader {
  func arePubliclyTrusted(_ files: [[UInt8]]) -> [Bool] { PEMSummary.arePubliclyTrusted(files) }

  func factsInUse(ofList path: String) async -> TLSFileFacts {
    facts(of: Array(await perform { $0.sent.files[path] ?? "" }.utf8), entry: nil)
  }

  func facts(of bytes: [UInt8], entry: String?) -> TLSFileFacts {
    let summary = PEMSummary(bytes, entry: entry, now: time.trusted.unixSeconds)
    var facts = TLSFileFacts()
    (facts.names, facts.hasExpired, facts.revocations) = (summary.validNames, summary.hasExpired, summary.revocations)
    return facts
  }
}
