// Voters tell each other which certificates they lack. A voter gives a VIP up only to an eligible one that lacks fewer, so the best
// remaining voter always stays eligible. Nothing is sent while nothing is missing, and older versions skip the message.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives

struct CertificateGaps: Sendable {
  typealias Item = CertificateCoverage.Item

  enum Message: Codable { case certificateGaps(Report) }

  struct Report: Codable, Equatable, Sendable {
    var missing: [Item] = []
    /// The items that the sender serves and a peer lacks.
    var offered: [Item] = []
    /// The VIPs that the sender could hold now.
    var eligibleVIPs: [String] = []
  }

  /// Each list of a report leaves further items out, so that the report fits a frame of the channel.
  private static let maximumItems = 64

  var coverage = CertificateCoverage()
  private var own = Report()
  private var peers: [NodeName: (report: Report, at: Instant)] = [:]
  private var offered: Set<Item> = []

  mutating func receive(_ report: Report, from peer: NodeName, now: Instant) { peers[peer] = (report, now) }

  /// Returns the report to send. `voters` are those that are alive.
  mutating func step(voters: Set<NodeName>, eligibleVIPs: [String], now: Instant) -> Report? {
    peers = peers.filter { voters.contains($0.key) && now - $0.value.at <= DrainProgress.freshFor }
    let wanted = Set(peers.values.flatMap(\.report.missing)).filter(coverage.serves)
    let sorted = wanted.sorted { ($0.listener, $0.name) < ($1.listener, $1.name) }
    var report = Report(
      missing: Array(coverage.missing.prefix(Self.maximumItems)), offered: Array(sorted.prefix(Self.maximumItems)))
    if !wanted.isEmpty { report.eligibleVIPs = eligibleVIPs }
    offered = Set(peers.values.flatMap(\.report.offered)).union(report.offered)
    let isIdle = report == Report() && own == report
    own = report
    return isIdle ? nil : report
  }

  /// By VIP: the certificates for which this node leaves it to a better member.
  func lacking(_ vips: [VIPConfiguration], listeners: [ListenerConfiguration]) -> [String: [String]] {
    guard !offered.isEmpty else { return [:] }
    var found: [String: [String]] = [:]
    for vip in vips {
      let bound = listeners.filter { listener in
        listener.bind.contains { bind in vip.addresses.contains { bind.address.receives(at: $0.address) } }
      }.map(\.name)
      func gaps(_ report: Report) -> [Item] {
        report.missing.filter { offered.contains($0) && bound.contains($0.listener) }
      }
      let here = gaps(own)
      let hasBetter = peers.values.map(\.report).contains { peer in
        peer.eligibleVIPs.contains(vip.name) && gaps(peer).count < here.count
          && here.contains(where: peer.offered.contains)
      }
      if hasBetter { found[vip.name] = here.map(\.name) }
    }
    return found
  }

  func condition(node: NodeName) -> Condition? {
    var missing = peers.mapValues(\.report.missing)
    missing[node] = own.missing
    let gaps = missing.mapValues { $0.filter(offered.contains) }.filter { !$0.value.isEmpty }
    guard !gaps.isEmpty else { return nil }
    let (nodes, names) = (gaps.keys.map(\.text).sorted(), Set(gaps.values.joined().map(\.name)).sorted())
    return Condition(
      .degraded, .certificatesDiffer, .certificates,
      "the certificate of \(names.shortList) is missing, expired or unusable on \(nodes.shortList)",
      remedy: "run `afloat certificates` there, and copy the files from another member", nodes: nodes)
  }
}
