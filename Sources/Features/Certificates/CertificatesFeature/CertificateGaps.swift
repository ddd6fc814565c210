// Voters tell each other which certificates they lack. A certificate that no voter has is no fault of any.
// Nothing is sent while nothing is missing.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Primitives

struct CertificateGaps: Sendable {
  typealias Item = CertificateCoverage.Item

  enum Message: Codable { case certificateGaps(Report) }

  struct Report: Codable, Equatable, Sendable {
    var missing: [Item] = []
    /// The items that the sender serves and a peer lacks.
    var offered: [Item] = []
    /// Release 0.3.0 drops a report without this list, and ignores its content.
    var eligibleVIPs: [String]? = ProtocolLevel.floor < .numbered ? [] : nil
  }

  /// Each list of a report leaves further items out, so that the report fits a frame of the channel.
  private static let maximumItems = 64

  var coverage = CertificateCoverage()
  private var own = Report()
  private var peers: [NodeName: (report: Report, at: Instant)] = [:]
  private var offered: Set<Item> = []

  /// True if the report differs from the peer's last one.
  @discardableResult
  mutating func receive(_ report: Report, from peer: NodeName, now: Instant) -> Bool {
    peers.updateValue((report, now), forKey: peer)?.report != report
  }

  /// Returns the report to send. `voters` are those that are alive.
  mutating func step(voters: Set<NodeName>, now: Instant) -> Report? {
    peers = peers.filter { voters.contains($0.key) && now - $0.value.at <= NodeReport.freshFor }
    let wanted = Set(peers.values.flatMap(\.report.missing)).filter(coverage.serves)
    let sorted = wanted.sorted { ($0.listener, $0.name) < ($1.listener, $1.name) }
    let report = Report(
      missing: Array(coverage.missing.prefix(Self.maximumItems)), offered: Array(sorted.prefix(Self.maximumItems)))
    offered = Set(peers.values.flatMap(\.report.offered)).union(report.offered)
    let isIdle = report == Report() && own == report
    own = report
    return isIdle ? nil : report
  }

  /// By VIP.
  func facts(_ vips: [VIPConfiguration], listeners: [ListenerConfiguration]) -> [String: CheckFacts] {
    var all: [String: CheckFacts] = [:]
    for vip in vips where vip.needsBalancer {
      let bound: [String] = listeners.filter { $0.tls != nil && $0.receives(at: vip) }.map(\.name)
      guard !bound.isEmpty else { continue }
      let missing: [Item] = own.missing.filter { bound.contains($0.listener) }
      let names: [String] = missing.filter(offered.contains).map(\.name)
      var facts: CheckFacts = CheckFacts()
      if missing.isEmpty || !own.offered.isEmpty { facts.good = .certificates }
      let counts: [Int] = peers.values.map {
        $0.report.missing.count { offered.contains($0) && bound.contains($0.listener) }
      }
      if OwnFaults.isFault(lacking: names.count, others: counts) {
        facts.faults[.certificates] = "this node lacks the certificate of \(names.shortList)"
      }
      all[vip.name] = facts
    }
    return all
  }

  func condition(node: NodeName) -> Condition? {
    var missing = peers.mapValues(\.report.missing)
    missing[node] = own.missing
    let gaps = missing.mapValues { $0.filter(offered.contains) }.filter { !$0.value.isEmpty }
    guard !gaps.isEmpty else { return nil }
    let (nodes, names) = (gaps.keys.map(\.text).sorted(), Set(gaps.values.joined().map(\.name)).sorted())
    return Condition(
      .certificatesDiffer, .certificates,
      "the certificate of \(names.shortList) is missing, expired or unusable on \(nodes.shortList)",
      remedy: "run `afloat certificates` there, and copy the files from another member", nodes: nodes)
  }
}
