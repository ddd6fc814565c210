// The faults that the probes show in servers whose checks pass, and the servers that can safely leave the tables.

package import Control
package import Primitives

package struct ProbeVerdict: Sendable {
  package enum Fault: Hashable, Sendable {
    case dead, largerMTU
    /// A larger MTU that harms only clients with jumbo frames, since this voter passes ordinary ones.
    case jumboFrames
    /// The checked UDP port is closed at the server's own address.
    case closed(UInt16)
    /// `stays`: no other server does better, so this one keeps its clients.
    case fails(ProbeQuestion, stays: Bool)
    /// No server has shown that the question can work, and a firewall may treat it differently from its control.
    case mayFail(ProbeQuestion)
    /// The server filters pings, and its listener has nothing else that could show a missing VIP.
    case unconfirmed(IPAddress)
  }

  private struct Candidate {
    let server: DirectTable.Server
    /// Of the questions at the table's VIPs.
    let evidence: [ProbeQuestion: ProbedHost.Evidence]

    var failing: Set<ProbeQuestion> { Set(evidence.filter(\.value.fails).keys) }

    /// A firewall may drop the pings of one family, so a control of the other one says little.
    func isTelling(_ question: ProbeQuestion) -> Bool {
      question.endpoint != nil || question.address?.family == server.address.family
        || evidence[question]?.hasResponded == true
    }
  }

  /// One round finds the hardware address, and the next one asks at the VIP.
  private static let roundsForResults: Int = 2

  /// By pool: the names of the servers.
  package private(set) var faults: [String: [Fault: Set<String>]] = [:]
  package private(set) var excluded: [DirectTable.Key: Set<ServerID>] = [:]
  /// A server that enters an existing table is missing here until its first probes have results.
  package private(set) var admitted: [DirectTable.Key: Set<ServerID>] = [:]

  package init() {}

  package mutating func update(
    _ probes: ServerProbes, _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout,
    states: SettledPools, links: [ProbeLink]
  ) {
    let before: Self = exchange(&self, with: Self())
    for (key, table) in layout.tables {
      let known: Set<ServerID> = before.admitted[key] ?? Set(table.servers.keys)
      admitted[key] = Set(table.servers.filter { known.contains($0.key) || Self.isTried($0.value, probes, links) }.keys)
    }
    let hasDoubts = probes.hosts.values.contains { host in
      host.hasLargerMTU || host.evidence.values.contains { $0.fails || $0.isUnconfirmed }
    }
    guard hasDoubts else { return }
    let usable = states.servers.mapValues { Set($0.filter { $0.state.takesNewClients(weight: $0.weight) }.map(\.name)) }
    let silentPorts: [String: [String: UInt16]] = Self.silentPorts(of: pools, states)
    for (key, binds) in layout.binds(of: listeners) {
      let questions: Set<ProbeQuestion> = Set(binds.flatMap(\.questions))
      var candidates: [Candidate] = []
      for (id, server) in layout.tables[key]?.servers ?? [:] {
        let evidence: [ProbeQuestion: ProbedHost.Evidence] = probes.hosts[server.address]?.evidence ?? [:]
        let isUsable: Bool = usable[server.pool]?.contains(server.name) == true
        if let port = silentPorts[server.pool]?[server.name], let fault = Self.outage(of: server, at: port, evidence) {
          // It is no fault to switch a draining server off, but its UDP flows must leave too.
          excluded[key, default: []].insert(id)
          if isUsable { report(fault, of: server) }
        } else if isUsable, evidence[.neighbour]?.fails != true {
          candidates.append(Candidate(server: server, evidence: evidence.filter { questions.contains($0.key) }))
          if let host: ProbedHost = probes.hosts[server.address], host.hasLargerMTU {
            report(host.link.mtu < ServerProbes.usualMTU ? .largerMTU : .jumboFrames, of: server)
          }
        }
      }
      compare(candidates, in: key, probes, wereExcluded: before.excluded[key] ?? [])
    }
  }

  private static func isTried(_ server: DirectTable.Server, _ probes: ServerProbes, _ links: [ProbeLink]) -> Bool {
    guard let host: ProbedHost = probes.hosts[server.address] else { return !links.contains { $0.reaches(server) } }
    return host.roundCount >= roundsForResults && host.evidence.values.allSatisfy { $0.missCount == 0 || $0.fails }
  }

  /// By pool and server: the ports of checks that expect no response. Other checks notice an outage themselves.
  private static func silentPorts(of pools: [PoolConfiguration], _ states: SettledPools) -> [String: [String: UInt16]] {
    pools.reduce(into: [:]) { ports, pool in
      guard case .udp(_, nil) = pool.check.kind else { return }
      for server in states.servers[pool.name] ?? [] {
        ports[pool.name, default: [:]][server.name] = pool.check.port ?? server.endpoint.port
      }
    }
  }

  private static func outage(
    of server: DirectTable.Server, at port: UInt16, _ evidence: [ProbeQuestion: ProbedHost.Evidence]
  ) -> Fault? {
    if evidence[.neighbour]?.fails == true { return .dead }
    return evidence[.openPort(Endpoint(address: server.address, port: port))]?.fails == true ? .closed(port) : nil
  }

  /// As with members, a server is beaten if another one's faults are a strict subset of its own. So one always stays.
  private mutating func compare(
    _ candidates: [Candidate], in key: DirectTable.Key, _ probes: ServerProbes, wereExcluded: Set<ServerID>
  ) {
    let proven: Set<ProbeQuestion> = Set(candidates.flatMap { $0.evidence.filter(\.value.hasResponded).keys })
    let rivals: [Candidate] = candidates.filter { !$0.server.isDown || !$0.server.isVoter }
    let faults: Set<Set<ProbeQuestion>> = Set(rivals.map { $0.failing.intersection(proven) })
    // Servers show a shared fault at different times, so a rival's first loss prevents a new exclusion.
    let doubts: Set<Set<ProbeQuestion>> = Set(
      rivals.map { proven.intersection($0.evidence.filter { $1.missCount > 0 }.keys) })
    for candidate in candidates {
      let (server, failing) = (candidate.server, candidate.failing)
      let (id, own): (ServerID, Set<ProbeQuestion>) = (
        ServerID(server.address), failing.intersection(proven).filter(candidate.isTelling)
      )
      let isBeaten: Bool = (wereExcluded.contains(id) ? faults : doubts).contains { $0.isStrictSubset(of: own) }
      if isBeaten { excluded[key, default: []].insert(id) }
      for question in failing {
        let isCertain: Bool = own.contains(question) || question.endpoint?.address.family == server.address.family
        report(isCertain ? .fails(question, stays: !isBeaten) : .mayFail(question), of: server)
      }
      guard probes.hosts[server.address]?.evidence[.neighbour]?.responds == true else { continue }
      for case (.echo(let vip, _), let evidence) in candidate.evidence where evidence.isUnconfirmed {
        report(.unconfirmed(vip), of: server)
      }
    }
  }

  private mutating func report(_ fault: Fault, of server: DirectTable.Server) {
    faults[server.pool, default: [:]][fault, default: []].insert(server.name)
  }
}

extension DirectListener.Bind {
  /// The questions whose results concern this bind's clients.
  fileprivate var questions: [ProbeQuestion] {
    isUDP ? [.datagram(endpoint), .openPort(endpoint), .echo(endpoint.address)] : [.syn(endpoint)]
  }
}
