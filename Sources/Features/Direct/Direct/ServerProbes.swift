// Asks the servers on the link, in rounds, whether they are alive, serve at the VIP, and share this node's MTU.

package import Control
package import Primitives
package import Wire

package struct ServerProbes: Sendable {
  private struct Exchange: Hashable {
    let server: Endpoint
    let client: Endpoint
  }

  static let usualMTU = 1_500
  private static let responseTime = TimeSpan.seconds(1)
  /// Further servers wait for the next step, so that the responses fit the sockets' buffers.
  private static let probesPerStep = 48
  /// Where responses are logged, a confirmed VIP is asked for only once in so many rounds.
  private static let quietRoundCount = 60
  /// One in so many rounds waits for unexpected responses too, so a slow server can recover.
  private static let fullRoundCount = 30
  /// A program may delay its response, as RADIUS does. The response still counts for so many rounds.
  private static let lateRoundCount: Int = 5

  private(set) var hosts: [IPAddress: ProbedHost] = [:]
  /// The senders of this round's responses by TCP and UDP.
  package private(set) var responders: Set<IPAddress> = []
  /// ICMP errors come at any time, so these filters stay.
  private var errorFilters: Set<Probe.Filter> = []
  private var waiting: [IPAddress] = []
  private var asked: Set<IPAddress> = []
  private var pending: [UInt32: Probe] = [:]
  private var datagrams: [Exchange: (probe: Probe, round: Int)] = [:]
  private var endsAt = Instant(nanoseconds: 0)
  private var serial: UInt32
  private var round = 0
  /// A program responds later than a kernel, so even a failing one gets the time until the next step.
  private var hasJustAskedProgram: Bool = false

  /// Serials are the sequence numbers of SYNs, so a random start keeps strangers from guessing them.
  package init(serial: UInt32 = 0) { self.serial = serial }

  private var missing: [Probe] { pending.values.filter { hosts[$0.server]?.responses.contains($0.question) == false } }

  package var lacksResponses: Bool { !missing.isEmpty }

  /// The responses that are worth more than a brief wait.
  package var awaited: Set<Probe.Filter> {
    let isFull = round.isMultiple(of: Self.fullRoundCount)
    let worthwhile: [Probe] = missing.filter {
      isFull || hasJustAskedProgram && $0.filter == .ports || hosts[$0.server]?.expectsResponse(to: $0.question) == true
    }
    return errorFilters.union(worthwhile.map(\.filter))
  }

  package mutating func receive(_ response: ProbeResponse, on link: UInt32) {
    switch response {
    case .neighbour(let server, let mac):
      guard hosts[server]?.link.index == link else { return }
      hosts[server]?.mac = mac
      hosts[server]?.responses.insert(.neighbour)
    case .echo(let serial):
      if let probe = pending.removeValue(forKey: serial) { hosts[probe.server]?.responses.insert(probe.question) }
    }
  }

  /// Returns a probe whose SYN needs a reset.
  package mutating func receive(_ response: PortResponse) -> Probe? {
    switch response.kind {
    case .segment(let sequence, let isReset):
      guard let probe: Probe = pending[sequence], probe.question == .syn(response.server) else { return nil }
      pending[sequence] = nil
      if credit(probe, sender: response.mac), hosts[probe.server]?.plan.items[probe.question] != nil {
        let headerByteCount: Int = response.server.address.family == .v4 ? 40 : 60
        hosts[probe.server]?.invitedSizes[probe.question] = response.segmentSize.map { $0 + headerByteCount }
      }
      guard isReset else { return probe }
      hosts[probe.server]?.resets.insert(probe.question)
    case .datagram:
      let exchange: Exchange = Exchange(server: response.server, client: response.client)
      if let sent = datagrams.removeValue(forKey: exchange) { credit(sent.probe, sender: response.mac) }
    case .unreachable:
      // Only the hardware address names the server behind a VIP, and a stranger beyond the link cannot forge it.
      for (server, host) in hosts
      where host.mac == response.mac && host.link.addresses.contains(where: { $0.address == response.client.address }) {
        hosts[server]?.noteClosed(response.server)
      }
    }
    return nil
  }

  /// A server that lacks the VIP may route the probe to the holder, and then another server responds. An unknown sender counts,
  /// because the ports of a bond can have their own addresses.
  @discardableResult
  private mutating func credit(_ probe: Probe, sender: UInt64) -> Bool {
    guard sender == probe.mac || sender != 0 && !hosts.values.contains(where: { $0.mac == sender }) else {
      return false
    }
    hosts[probe.server]?.responses.insert(probe.question)
    return true
  }

  /// The probes to send now. The caller has passed all waiting responses to `receive`.
  package mutating func advance(
    _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout, states: SettledPools,
    links: [ProbeLink], now: Instant
  ) -> [Probe] {
    if waiting.isEmpty, now >= endsAt {
      endRound(listed: Set(states.servers.values.joined().map(\.endpoint.address)).union(links.flatMap(\.witnesses)))
      beginRound(Self.targets(listeners, pools: pools, layout: layout, states: states, links: links))
      endsAt = now + Self.responseTime
    }
    var probes: [Probe] = []
    while probes.count < Self.probesPerStep, let server: IPAddress = waiting.popLast() {
      probes += ask(server)
      endsAt = now + Self.responseTime
    }
    hasJustAskedProgram = probes.contains { if case .datagram = $0.question { true } else { false } }
    return probes
  }

  private typealias Targets = [IPAddress: (link: ProbeLink, plan: ProbePlan)]

  private static func targets(
    _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout, states: SettledPools,
    links: [ProbeLink]
  ) -> Targets {
    var targets: Targets = [:]
    for (key, binds) in layout.binds(of: listeners) {
      for pool in pools.standIns(behind: key.pool) {
        for status in states.servers[pool.name] ?? [] {
          let address: IPAddress = status.endpoint.address
          guard let server = layout.tables[key]?.servers[ServerID(address)], server.pool == pool.name,
            let link: ProbeLink = links.first(where: { $0.reaches(server) })
          else { continue }
          targets[address, default: (link, ProbePlan())].plan
            .add(binds, for: status, isVoter: server.isVoter, check: pool.check)
          if !server.isVoter, address.family == .v4, (1_280..<usualMTU).contains(link.mtu) {
            targets[address]?.plan.items[.echo(address, size: usualMTU)] = .init(
              control: .echo(address, size: link.mtu))
          }
        }
      }
    }
    targets = targets.filter { !$0.value.plan.items.isEmpty }
    for link in links where targets.values.contains(where: { $0.link.index == link.index }) {
      for voter in link.witnesses where targets[voter] == nil && link.source(for: voter, on: voter) != nil {
        targets[voter] = (link, ProbePlan())
      }
    }
    return targets
  }

  private mutating func beginRound(_ targets: Targets) {
    (waiting, responders, errorFilters) = (Array(targets.keys), [], [])
    for (server, (link, var plan)) in targets {
      plan.items = plan.items.filter { link.source(for: $0.key.address ?? server, on: server) != nil }
      for (question, item) in plan.items {
        if case .openPort(let endpoint) = question {
          errorFilters.insert(.errors(endpoint.address.family))
          continue
        }
        responders.formUnion([question, item.control].compactMap { $0.endpoint?.address })
        if link.logsMartians, question.address != server, question.address?.family == .v4 {
          plan.items[question]?.period = max(item.period, Self.quietRoundCount)
        }
      }
      hosts[server, default: ProbedHost(link: link)].link = link
      hosts[server]?.plan = plan
    }
  }

  private mutating func ask(_ server: IPAddress) -> [Probe] {
    guard let questions: [ProbeQuestion] = hosts[server]?.beginRound(), let host = hosts[server] else { return [] }
    asked.insert(server)
    return questions.compactMap { question in
      guard let source: IPAddress = host.link.source(for: question.address ?? server, on: server) else { return nil }
      serial &+= 1
      let probe: Probe = Probe(
        server: server, question: question, serial: serial, link: host.link, source: source, mac: host.mac,
        payload: host.plan.items[question]?.payload ?? [])
      if case .datagram(let vip) = question { datagrams[Exchange(server: vip, client: probe.client)] = (probe, round) }
      if !errorFilters.contains(probe.filter) { pending[serial] = probe }
      return probe
    }
  }

  private mutating func endRound(listed: Set<IPAddress>) {
    let working = Set(hosts.filter { asked.contains($0.key) && !$0.value.responses.isEmpty }.map(\.value.link.index))
    // A server in maintenance is not asked, but its earlier responses still count afterwards.
    hosts = hosts.filter { listed.contains($0.key) }
    for (server, host) in hosts {
      hosts[server]?.endRound(
        own: server, wasAsked: asked.contains(server), linkWorks: working.contains(host.link.index))
    }
    (asked, pending, round) = ([], [:], round + 1)
    datagrams = datagrams.filter { round - $0.value.round < Self.lateRoundCount }
  }
}

extension ProbeLink {
  func reaches(_ server: DirectTable.Server) -> Bool {
    (server.path == .link(index) || witnesses.contains(server.address))
      && source(for: server.address, on: server.address) != nil
  }
}

extension DirectLayout {
  /// The binds whose packets each table directs.
  func binds(of listeners: [DirectListener]) -> [DirectTable.Key: [DirectListener.Bind]] {
    listeners.flatMap(\.bind).reduce(into: [:]) { found, bind in
      if let key = binds[DirectPort(bind)]?.table { found[key, default: []].append(bind) }
    }
  }
}
