// Asks the servers on the link, in rounds, whether they are alive, have the VIP, and share this node's MTU.
// Silence counts only beside a response to a control question, so filters, stalls and this node's isolation prove nothing.

package import Control
package import Primitives
package import Wire

package struct ProbeLink: Sendable {
  package let index: UInt32
  let mac: UInt64
  let mtu: Int
  /// This node's own, without VIPs.
  let addresses: [AddressPrefix]
  /// The kernel logs each response from an IPv4 VIP.
  let logsMartians: Bool
  /// The other voters. Their responses show that the link works when no server responds.
  package var witnesses: [IPAddress] = []

  package init(index: UInt32, mac: UInt64, mtu: Int, addresses: [AddressPrefix], logsMartians: Bool) {
    (self.index, self.mac, self.mtu, self.addresses, self.logsMartians) = (index, mac, mtu, addresses, logsMartians)
  }
}

package struct ServerProbes: Sendable {
  package enum Question: Hashable, Sendable {
    case neighbour
    /// With a size, the request has two fragments, and the server's MTU decides about those of the response.
    case echo(IPAddress, size: Int? = nil)
  }

  package struct Probe: Sendable {
    package let server: IPAddress
    package let question: Question
    package let serial: UInt32
    package let link: ProbeLink
    let source: IPAddress
    /// Nil asks the whole link.
    let mac: UInt64?

    package var kind: ProbeFrames.Kind {
      guard case .echo(let target, _) = question else { return server.family == .v4 ? .arp : .discovery }
      return target.family == .v4 ? .echo4 : .echo6
    }

    package func frames(by frames: ProbeFrames) -> [[UInt8]] {
      guard case .echo(let target, let size) = question else {
        return [frames.solicitation(.init(from: source, at: link.mac, to: server, at: mac))]
      }
      // With a hop limit of 1, a server that lacks the VIP cannot route the echo to the holder.
      return frames.echo(
        .init(from: source, at: link.mac, to: target, at: mac), serial: serial, size: size, isFragmented: size != nil,
        hopLimit: 1)
    }
  }

  struct Evidence: Sendable {
    private static let roundCount = 5

    private(set) var hasResponded = false
    /// In the last round that asked.
    var responds = false
    private var missCount = 0
    private var blindCount = 0

    var fails: Bool { missCount >= Self.roundCount }
    /// The control question gets no responses.
    var isBlind: Bool { blindCount >= Self.roundCount }
    var isUnconfirmed: Bool { isBlind && !hasResponded }
    /// One more loss would change no verdict.
    var expectsSilence: Bool { !responds && (fails || isBlind) }

    mutating func note(response: Bool, control: Bool) {
      (responds, hasResponded) = (response, hasResponded || response)
      blindCount = control ? 0 : blindCount + 1
      if response || isBlind { missCount = 0 } else if control { missCount += 1 }
    }
  }

  struct Host: Sendable {
    var link: UInt32 = 0
    var mac: UInt64?
    var evidence: [Question: Evidence] = [:]
    /// This round's echoes, each with its control question.
    var controls: [Question: Question] = [:]
    var responses: Set<Question> = []

    func expectsResponse(to question: Question) -> Bool {
      if question == .neighbour || controls[question] != nil { return evidence[question]?.expectsSilence != true }
      return controls.contains { $0.value == question && evidence[$0.key]?.isBlind != true }
    }
  }

  static let usualMTU = 1_500
  private static let responseTime = TimeSpan.seconds(1)
  /// Further servers wait for the next step, so that the responses fit the sockets' buffers.
  private static let probesPerStep = 48
  /// Where responses are logged, a confirmed VIP is asked for only once in so many rounds.
  private static let quietRoundCount = 60
  /// One in so many rounds waits for unexpected responses too, so a slow server can recover.
  private static let fullRoundCount = 30

  private(set) var hosts: [IPAddress: Host] = [:]
  private var waiting: [(server: IPAddress, link: ProbeLink, vips: Set<IPAddress>)] = []
  private var asked: Set<IPAddress> = []
  private var pending: [UInt32: Probe] = [:]
  private var endsAt = Instant(nanoseconds: 0)
  private var serial: UInt32 = 0
  private var round = 0

  package init() {}

  private var missing: [Probe] { pending.values.filter { hosts[$0.server]?.responses.contains($0.question) == false } }

  package var lacksResponses: Bool { !missing.isEmpty }

  /// The responses that are worth more than a brief wait.
  package var awaited: Set<ProbeFrames.Kind> {
    let isFull = round.isMultiple(of: Self.fullRoundCount)
    return Set(missing.filter { isFull || hosts[$0.server]?.expectsResponse(to: $0.question) == true }.map(\.kind))
  }

  package mutating func receive(_ response: ProbeResponse, on link: UInt32) {
    switch response {
    case .neighbour(let server, let mac):
      guard hosts[server]?.link == link else { return }
      hosts[server]?.mac = mac
      hosts[server]?.responses.insert(.neighbour)
    case .echo(let serial):
      if let probe = pending.removeValue(forKey: serial) { hosts[probe.server]?.responses.insert(probe.question) }
    }
  }

  /// The probes to send now. The caller has passed all waiting responses to `receive`.
  package mutating func advance(
    _ listeners: [DirectListener], layout: DirectLayout, states: SettledPools, links: [ProbeLink], now: Instant
  ) -> [Probe] {
    if waiting.isEmpty, now >= endsAt {
      endRound(listed: Set(states.servers.values.joined().map(\.endpoint.address)).union(links.flatMap(\.witnesses)))
      var targets: [IPAddress: (link: ProbeLink, vips: Set<IPAddress>)] = [:]
      for (key, vips) in layout.vips(of: listeners.flatMap(\.bind)) {
        for (_, server) in layout.tables[key]?.servers ?? [:] {
          guard let link = links.first(where: { server.path == .link($0.index) }) else { continue }
          targets[server.address, default: (link, [])].vips.formUnion(vips)
        }
      }
      for link in links where targets.values.contains(where: { $0.link.index == link.index }) {
        for voter in link.witnesses where link.addresses.contains(where: { $0.contains(voter) }) {
          targets[voter] = (link, [])
        }
      }
      (waiting, endsAt) = (targets.map { ($0.key, $0.value.link, $0.value.vips) }, now + Self.responseTime)
    }
    var probes: [Probe] = []
    while probes.count < Self.probesPerStep, let (server, link, vips) = waiting.popLast() {
      probes += ask(server, on: link, vips: vips)
      endsAt = now + Self.responseTime
    }
    return probes
  }

  private mutating func ask(_ server: IPAddress, on link: ProbeLink, vips: Set<IPAddress>) -> [Probe] {
    guard let own = link.addresses.first(where: { $0.contains(server) })?.address else { return [] }
    var host = hosts[server] ?? Host()
    var controls: [Question: Question] = [:]
    let ownIPv4 = own.family == .v4 ? own : link.addresses.first { $0.address.family == .v4 }?.address
    for vip in vips where vip.family == own.family || ownIPv4 != nil { controls[.echo(vip)] = .echo(server) }
    if !vips.isEmpty, server.family == .v4, (1_280..<Self.usualMTU).contains(link.mtu) {
      controls[.echo(server, size: Self.usualMTU)] = .echo(server, size: link.mtu)
    }
    host.evidence = host.evidence.filter { $0.key == .neighbour || controls[$0.key] != nil }
    if link.logsMartians, !round.isMultiple(of: Self.quietRoundCount) {
      for vip in vips where vip.family == .v4 && host.evidence[.echo(vip)]?.responds == true {
        controls[.echo(vip)] = nil
      }
    }
    (host.link, host.controls, host.responses) = (link.index, host.mac == nil ? [:] : controls, [])
    hosts[server] = host
    asked.insert(server)
    // The controls go last, so a server's rate limit drops them first.
    let questions: [Question] = [.neighbour] + Array(host.controls.keys) + Array(Set(host.controls.values))
    return questions.map { question in
      serial &+= 1
      var source = own
      if case .echo(let target, _) = question, target.family == .v4 { source = ownIPv4 ?? own }
      let probe = Probe(server: server, question: question, serial: serial, link: link, source: source, mac: host.mac)
      pending[serial] = probe
      return probe
    }
  }

  private mutating func endRound(listed: Set<IPAddress>) {
    let working = Set(hosts.filter { asked.contains($0.key) && !$0.value.responses.isEmpty }.map(\.value.link))
    // A server in maintenance is not asked, but its earlier responses still count afterwards.
    hosts = hosts.filter { listed.contains($0.key) }
    for (server, var host) in hosts {
      let (wasAsked, responses) = (asked.contains(server), host.responses)
      if wasAsked, !responses.isEmpty {
        host.evidence[.neighbour, default: Evidence()].note(response: true, control: true)
        for (question, control) in host.controls {
          host.evidence[question, default: Evidence()]
            .note(response: responses.contains(question), control: responses.contains(control))
        }
      } else {
        host.mac = nil
        for question in Set(host.evidence.keys).union([.neighbour]) {
          let control = question == .neighbour && wasAsked && working.contains(host.link)
          host.evidence[question, default: Evidence()].note(response: false, control: control)
        }
      }
      hosts[server] = host
    }
    (asked, pending, round) = ([], [:], round + 1)
  }
}

extension DirectLayout {
  /// The addresses whose packets each table directs.
  func vips(of configured: [DirectListener.Bind]) -> [DirectTable.Key: Set<IPAddress>] {
    configured.reduce(into: [:]) { vips, bind in
      if let key = binds[DirectPort(bind)]?.table { vips[key, default: []].insert(bind.endpoint.address) }
    }
  }
}
