// Schedules of several nodes with a virtual clock, channel and authority.

import ACME
import Primitives

let (hour, day): (Seconds, Seconds) = (3_600, 86_400)
let site = "www.example.org"
let begin: Seconds = 1_800_000_000

struct Nodes {
  let all: [NodeName]
  var schedules: [NodeName: RenewalSchedule] = [:]
  var now = begin
  var terms = NameTerms(directory: 1, digest: 1)
  var names = [site]
  /// These nodes reach only each other.
  var apart: Set<NodeName> = []
  /// The link between these two nodes is down.
  var cut: Set<NodeName> = []
  /// The clocks of these nodes are ahead by so much.
  var skews: [NodeName: Seconds] = [:]
  var disksAreFull = false
  var losesCertificates = false
  var lifetime = 45 * day
  var startsAfter: Seconds = 0
  var probeFault: String?
  /// The probes of these nodes pass despite `probeFault`.
  var repaired: Set<NodeName> = []
  var window: ClosedRange<Seconds>?
  var failure: (NodeName) -> OrderFailure? = { _ in nil }
  var ordersHang = false
  private(set) var orders: [(node: NodeName, at: Seconds)] = []

  init(_ count: Int) {
    all = (1...count).map { NodeName("n\($0)")! }
    for node in all { boot(node) }
  }

  init(_ count: Int, byDNS names: [String]) {
    self.init(count)
    (self.names, terms.usesDNS) = (names, true)
    for node in all { reload(node) }
  }

  /// The pauses between the orders, rounded down.
  func gaps(in unit: Seconds) -> [Seconds] { zip(orders, orders.dropFirst()).map { ($1.at - $0.at) / unit } }

  /// The number of the order that each running node's certificate comes from.
  var held: [UInt64?] { all.compactMap { schedules[$0] }.map { $0.certificate(of: site)?.fingerprint } }

  /// Starts a node with an empty disk.
  mutating func boot(_ node: NodeName) {
    schedules[node] = RenewalSchedule(node: node, isStarting: true, now: now)
    reload(node)
  }

  mutating func reload(_ node: NodeName) {
    let wanted = Dictionary(uniqueKeysWithValues: names.map { ($0, terms) })
    connect()
    carryOut(schedules[node]!.configure(wanted, voters: Set(all)), of: node)
  }

  /// Steps are a second apart, or further in long runs. Each has several rounds, since messages and jobs take no time.
  mutating func run(_ span: Seconds) {
    let pace: Seconds = span > 5 * day ? hour : span > hour ? 120 : 1
    for _ in 0..<span / pace {
      connect()
      for _ in 0..<3 {
        for node in all {
          let now = time(at: node)
          carryOut(schedules[node]?.step(now: now) ?? [], of: node)
        }
      }
      now += pace
    }
  }

  mutating func stepClock(of node: NodeName, by span: Seconds) {
    skews[node, default: 0] += span
    let now: Seconds = time(at: node)
    carryOut(schedules[node]!.clockStepped(by: span, now: now), of: node)
  }

  private func time(at node: NodeName) -> Seconds { now + (skews[node] ?? 0) }

  private func peers(of node: NodeName) -> [NodeName] {
    all.filter {
      $0 != node && schedules[$0] != nil && apart.contains($0) == apart.contains(node)
    }.filter { cut != [$0, node] }
  }

  private mutating func connect() {
    for node in all {
      let peers = Set(peers(of: node))
      schedules[node]?.setConnected(peers, now: now)
    }
  }

  private mutating func carryOut(_ effects: [RenewalSchedule.Effect], of node: NodeName) {
    let (now, start) = (time(at: node), self.now + startsAfter)
    for effect in effects {
      switch effect {
      case .send(.fetch(let name), let peer?):
        guard !losesCertificates, let certificate = schedules[peer]?.certificate(of: name) else { continue }
        if schedules[node]!.offer(certificate, for: name, now: now), !disksAreFull { schedules[node]!.stored(name) }
      case .send(let message, let target):
        for peer in peers(of: node) where target ?? peer == peer {
          let now = time(at: peer)
          carryOut(schedules[peer]?.receive(message, from: node, now: now) ?? [], of: peer)
        }
      case .start(.probe, let name):
        schedules[node]!.finish(name, .probed(fault: repaired.contains(node) ? nil : probeFault), now: now)
      case .start(.askWindow, let name): schedules[node]!.finish(name, .window(window, retryAfter: nil), now: now)
      case .start(.order, let name):
        orders.append((node, now))
        if ordersHang { continue }
        let certificate = IssuedCertificate(
          notBefore: start, notAfter: start + lifetime, fingerprint: UInt64(orders.count), directory: terms.directory)
        let outcome: RenewalSchedule.Outcome = failure(node).map { .failed($0) } ?? .issued(certificate)
        schedules[node]!.finish(name, outcome, now: now)
        if !disksAreFull { schedules[node]!.stored(name) }
      }
    }
  }
}
