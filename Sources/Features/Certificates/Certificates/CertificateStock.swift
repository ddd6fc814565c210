// The last good content of every file that the configuration names for TLS. A look reads the files whose stamps have changed, and a
// replacement counts only after its checks. The stock is a value, so a reload tries its configuration on a copy.

internal import APIModel
internal import Control
internal import Kernel
package import Primitives

package struct CertificateStock: Sendable {
  /// One file and its key.
  struct Entry: Sendable {
    var source: CertificateSource
    var good: Credential?
    var isChecked = true
    /// The reason why the present file is not `good`.
    var fault: CertificateFault?
    /// The file was refused for its dates or its chain, and is judged again from this Unix time on.
    var retryAt = Int64.max
    /// A refused file is also judged again if the clock is set back before this Unix time.
    var refusedAt: Int64 = .min
    var wasMissed = false
    /// The names in a refused file, as far as they can be read. Set only without `good`.
    var refusedNames: [String] = []
    /// Set only without `good` and `fault`.
    var unserved: UnservedFile?
  }

  struct Shelf: Sendable {
    var entries: [String: Entry] = [:]
    /// The path itself cannot be read; its entries stay meanwhile.
    var fault: CertificateFault?
    /// By path: folders that are unreadable or have become empty. Their good entries stay too.
    var gaps: [String: CertificateFault] = [:]
  }

  /// The result of a look.
  package struct News: Sendable {
    /// The files whose new content is in force.
    package var loaded: [String] = []
    package var removed: [String] = []
    package var hasChanges = false
    /// Keys are left for the next look to check.
    package var isBehind = false
  }

  private final class Look {
    let now: Int64
    let isPatient: Bool
    var budget: TimeSpan
    var news = News()
    var lead: Int64 = 0
    lazy var reader = CredentialReader()

    init(now: Int64, isPatient: Bool, budget: TimeSpan) {
      (self.now, self.isPatient, self.budget) = (now, isPatient, budget)
    }

    /// The time by which a certificate must have begun. An operator's file may be meant for the future, so it gets no lead.
    func latestStart(_ kind: CertificatePlace.Kind) -> Int64 { kind == .ordered ? now + lead : now }

    func mayCheck() -> Bool {
      if budget <= .zero { news.isBehind = true }
      return budget > .zero
    }

    func check(_ credential: Credential, path: String) -> CertificateFault? {
      let start = Clock.monotonic
      defer { budget = budget - (Clock.monotonic - start) }
      return reader.keyCheck.fault(of: credential, path: path)
    }

    func inspect(_ source: CertificateSource) -> Entry {
      let start = Clock.monotonic
      defer { budget = budget - (Clock.monotonic - start) }
      return Entry(source: source, unserved: UnservedFile(source, reader))
    }
  }

  /// A patient look leaves a younger file alone, since its writer may not have finished.
  private static let settlingTime = TimeSpan.milliseconds(300)

  package private(set) var uses: [CertificateUse]
  private(set) var shelves: [CertificatePlace: Shelf] = [:]
  /// By listener and path: the certificates of a listener's former paths and ACME names, kept while new names wait for theirs.
  private(set) var inherited: [String: [String: Credential]] = [:]

  package init(uses: [CertificateUse]) { self.uses = uses }

  /// Takes the paths of another configuration. A look must follow.
  package mutating func change(to next: [CertificateUse]) {
    let ordering = Set(next.filter { $0.orderedName != nil }.map(\.owner))
    for use in uses where use.purpose == .listener && ordering.contains(use.owner) {
      if next.contains(where: { $0.owner == use.owner && $0.place == use.place }) { continue }
      for (path, entry) in shelves[use.place]?.entries ?? [:] { inherited[use.owner, default: [:]][path] = entry.good }
    }
    uses = next
  }

  /// After the first look: puts saved certificates where the files gave none, as if the agent had not stopped. A second look then
  /// judges the present files as their replacements.
  package mutating func restore(from saved: SavedCertificates, now: Int64, budget: TimeSpan) {
    var isRestored: Bool = false
    for (place, shelf) in shelves where SavedCertificates.keeps(place) {
      for (path, good) in saved.replacements(for: shelf, at: place, now: now) {
        shelves[place]?.entries[path] = Entry(source: CertificateSource(path: path, stamp: nil), good: good)
        isRestored = true
      }
    }
    if isRestored { look(now: now, budget: budget) }
  }

  /// The ACME names of a listener that have no valid certificate of their own.
  func waitingNames(of listener: String, now: Int64) -> [String] {
    uses.filter { $0.owner == listener && shelves[$0.place]?.entries[$0.path]?.good?.facts.isValid(at: now) != true }
      .compactMap(\.orderedName)
  }

  /// - Parameters:
  ///   - now: Unix time in seconds.
  ///   - lead: the seconds by which some member's clock is ahead.
  ///   - budget: the time for checks of keys. Beyond it, new files are taken unchecked and replacements wait for the next look.
  ///   - isPatient: files that were just written or just removed count at the next look.
  @discardableResult
  package mutating func look(now: Int64, lead: Int64 = 0, budget: TimeSpan, isPatient: Bool = false) -> News {
    let look = Look(now: now, isPatient: isPatient, budget: budget)
    look.lead = lead
    let places = Dictionary(uses.map { ($0.place, $0.neighbours) }, uniquingKeysWith: +)
    shelves = shelves.filter { places[$0.key] != nil }
    for (place, neighbours) in places { Self.refresh(&shelves[place, default: Shelf()], place, neighbours, look) }
    for place in places.keys { Self.checkRest(of: &shelves[place, default: Shelf()], look) }
    inherited = inherited.filter { !waitingNames(of: $0.key, now: now).isEmpty }
    return look.news
  }

  private static func sources(
    _ place: CertificatePlace, _ neighbours: [String], gaps: inout [String: CertificateSource.Gap]
  ) throws(CertificateFault)
    -> [CertificateSource]
  {
    let stamp: FileStamp
    do { stamp = try FileStamp(path: place.path) } catch {
      throw CertificateFault(error, path: place.path)
    }
    switch place.kind {
    case .served where stamp.isFolder: return try CertificateSource.all(in: place.path, gaps: &gaps)
    case .served, .shown: return [CertificateSource(named: place.path, stamp: stamp, neighbours: neighbours)]
    case .ordered, .authorities, .revocations: return [CertificateSource(path: place.path, stamp: stamp)]
    }
  }

  private static func refresh(_ shelf: inout Shelf, _ place: CertificatePlace, _ neighbours: [String], _ look: Look) {
    let before = (shelf.fault, shelf.gaps)
    defer { if (shelf.fault, shelf.gaps) != before { look.news.hasChanges = true } }
    let found: [CertificateSource]
    var gaps: [String: CertificateSource.Gap] = [:]
    shelf.gaps = [:]
    do { found = try sources(place, neighbours, gaps: &gaps) } catch {
      let isUnissued = place.kind == .ordered && error.isAbsent && shelf.entries[place.path]?.good == nil
      if isUnissued, shelf.entries.removeValue(forKey: place.path) != nil { look.news.hasChanges = true }
      shelf.fault = isUnissued ? nil : error
      return
    }
    shelf.fault = nil
    shelf.gaps = gaps.filter(\.value.isAlwaysTold).mapValues(\.fault)
    for source in found {
      let old = shelf.entries[source.path]
      if let old, old.source == source, old.refusedAt <= look.now, look.latestStart(place.kind) < old.retryAt,
        !old.wasMissed
      {
        continue
      }
      if look.isPatient, isBeingWritten(source) { continue }
      if place.kind == .served, old?.good != nil || source.exclusion != nil, !look.mayCheck() { continue }
      if source.exclusion != nil {
        // The file that replaces it may still be being written.
        if look.isPatient, let old, old.good != nil, !old.wasMissed {
          shelf.entries[source.path]?.wasMissed = true
          continue
        }
        let new = look.inspect(source)
        if old?.good != nil { look.news.removed.append(source.path) }
        if old?.good != nil || old?.fault != nil || new.unserved != old?.unserved { look.news.hasChanges = true }
        shelf.entries[source.path] = new
        continue
      }
      let new = entry(source, place.kind, replacing: old, look)
      if new.good?.pem != old?.good?.pem { look.news.loaded.append(source.path) }
      if new.good?.pem != old?.good?.pem || new.fault != old?.fault { look.news.hasChanges = true }
      // A root beside the certificates may end a warning.
      if new.good == nil, old?.source != source { look.news.hasChanges = true }
      shelf.entries[source.path] = new
    }
    let present = Set(found.map(\.path))
    for (path, entry) in shelf.entries.filter({ !present.contains($0.key) }) {
      let folders = path.indices.filter { path[$0] == "/" }.map { String(path[..<$0]) }
      if entry.good != nil, let folder = folders.first(where: { gaps[$0] != nil }) {
        shelf.gaps[folder] = gaps[folder]?.fault
        shelf.gaps[folder]?.cause += "; the previously loaded version stays in use"
        continue
      }
      shelf.entries[path]?.wasMissed = true
      if look.isPatient, !entry.wasMissed { continue }
      shelf.entries[path] = nil
      look.news.hasChanges = true
      if entry.good != nil { look.news.removed.append(path) }
    }
  }

  private static func isBeingWritten(_ source: CertificateSource) -> Bool {
    let now = Clock.unixNanoseconds
    let lately = (now - settlingTime.nanoseconds)...now
    return source.stamps.contains { lately.contains($0?.changedUnixNanoseconds ?? 0) }
  }

  private static func entry(
    _ source: CertificateSource, _ kind: CertificatePlace.Kind, replacing old: Entry?, _ look: Look
  ) -> Entry {
    var entry = Entry(source: source, good: old?.good, isChecked: old?.isChecked ?? true)
    do throws(CertificateFault) {
      let read =
        switch kind {
        case .served, .ordered, .shown: try look.reader.served(source)
        case .authorities: try look.reader.authorities(source.path)
        case .revocations: try look.reader.revocations(source.path)
        }
      guard let new = read else {
        if kind == .served, entry.good == nil { return look.inspect(source) }
        throw .init("\(source.path) holds no certificate with a key", "it needs the certificate, its chain and its key")
      }
      if new.keyPath != nil, let fault = new.facts.faultOfUsage(source.path, asClient: kind == .shown) { throw fault }
      let dates = new.leadingFacts(at: look.now)
      if let good = entry.good?.leadingFacts(at: look.now), good.isValid(at: look.now),
        let fault = dates.faultOfDates(source.path, at: max(look.now, min(dates.notBefore, look.latestStart(kind))))
      {
        if look.now < dates.notBefore { entry.retryAt = min(dates.notBefore, good.notAfter) }
        throw fault
      }
      if kind == .served || kind == .shown, let good = entry.good, good.facts.isValid(at: look.now),
        look.now < good.end,
        let fault = new.faultOfChain(source.path, replacing: good, at: look.now)
      {
        entry.retryAt = good.end
        throw fault
      }
      if kind == .revocations, let good = entry.good, let fault = new.faultOfRevocations(source.path, replacing: good) {
        throw fault
      }
      let mayWait = entry.good == nil && (kind == .served || kind == .ordered)
      if !mayWait, let fault = look.check(new, path: source.path) { throw fault }
      entry.good = new
      entry.good?.isOrdered = kind == .ordered
      entry.isChecked = !mayWait
    } catch {
      (entry.fault, entry.refusedAt) = (error, look.now)
      if kind == .served, entry.good == nil {
        let facts = try? look.reader.serverCertificate(in: PEMFile(path: source.path), path: source.path)
        if let facts, facts.notAfter > look.now, facts.faultOfUsage(source.path, asClient: false) == nil {
          entry.refusedNames = facts.names
        }
      }
      if error.mayPass { entry.retryAt = look.now }
    }
    return entry
  }

  private static func checkRest(of shelf: inout Shelf, _ look: Look) {
    for (path, entry) in shelf.entries.filter({ !$0.value.isChecked }) {
      guard look.mayCheck() else { return }
      shelf.entries[path]?.isChecked = true
      guard let fault = entry.good.flatMap({ look.check($0, path: path) }) else { continue }
      shelf.entries[path]?.good = nil
      shelf.entries[path]?.refusedNames = entry.good?.facts.names ?? []
      shelf.entries[path]?.fault = entry.fault ?? fault
      look.news.loaded.removeAll { $0 == path }
      look.news.hasChanges = true
    }
  }
}
