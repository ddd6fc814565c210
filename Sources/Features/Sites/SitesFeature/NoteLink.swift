// The shell round `NoteExchange`: compares certificates with the other sites, and learns the addresses that they forward from.

internal import APIModel
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings
internal import Sites

struct NoteLink {
  private var exchange: NoteExchange
  /// The certificates behind the lists; nil after a reload.
  private var rows: [APICertificate]?
  /// Names without a TLS listener are in neither list.
  private var covered: [DNSConfiguration.Name] = []
  private var lacking: [DNSConfiguration.Name] = []
  /// The same for the entries of `acme.names`. A lack of theirs is reported, but makes no site unhealthy.
  private var coveredOrders: [NameID] = []
  private var lackingOrders: [(name: String, id: NameID)] = []
  /// The first question of this speaker.
  private var askingSince: Instant?

  init() {
    var random = SecureRandom()
    exchange = NoteExchange(boot: random.next() | 1)
  }

  mutating func reload() { rows = nil }

  mutating func note(_ certificates: [APICertificate], _ plan: SitePlan) {
    guard certificates != rows else { return }
    (rows, covered, lacking) = (certificates, [], [])
    let valid = certificates.filter { $0.use == .listener && ($0.state == .valid || $0.state == .ending) }
    let served = Dictionary(grouping: valid, by: \.listener).mapValues { Set($0.flatMap(\.names)) }
    let secure = plan.listeners.filter { $0.tls != nil && plan.dns.door(of: $0) != nil }
    for name in plan.dns.names {
      let (listeners, wanted) = (secure.filter(name.isServed), APICertificate.names(covering: name.alias))
      if listeners.contains(where: { served[$0.name]?.isDisjoint(with: wanted) == false }) {
        covered.append(name)
      } else if !listeners.isEmpty {
        lacking.append(name)
      }
    }
    (coveredOrders, lackingOrders) = ([], [])
    for listener in secure {
      for name in listener.tls?.acme?.names ?? [] {
        // The prefix keeps these apart from the DNS names, whose offers also promise a healthy site.
        let id: NameID = NameID("acme \(name)")
        if served[listener.name]?.isDisjoint(with: APICertificate.names(covering: name)) == false {
          coveredOrders.append(id)
        } else if !lacking.contains(where: { $0.alias == name }), !lackingOrders.contains(where: { $0.id == id }) {
          lackingOrders.append((name, id))
        }
      }
    }
  }

  mutating func step(_ setup: SiteKeeper.Setup, isSpeaker: Bool, now: Instant) {
    let plan = setup.plan
    askingSince = isSpeaker ? askingSince ?? now : nil
    let names: [NameID] = lacking.map { NameID($0.fullName) } + lackingOrders.map(\.id)
    guard isSpeaker,
      !names.isEmpty || !plan.dns.detours.isEmpty && plan.listeners.contains(where: { $0.mode == .tcp })
    else { return }
    for note in exchange.questions(lacking: names, plan.terms, now: now) {
      guard let peer = plan.peers[note.to] else { continue }
      DatagramSocket.send(plan.sealed(note.bytes), from: setup.sockets.link, to: SocketAddress(peer))
    }
  }

  mutating func receive(
    _ note: SiteNote, from source: SocketAddress, _ setup: SiteKeeper.Setup, _ fitness: NameFitness?
  ) {
    let (plan, covered, orders) = (setup.plan, covered, coveredOrders)
    // Behind NAT, the other sites never see a member's own address.
    let isPublic = plan.dns.sites.contains { $0.addresses.first == plan.dns.localAddresses.first }
    let reply = exchange.receive(
      note, offers: { covered.filter { fitness?.judge($0).health == .fit }.map { NameID($0.fullName) } + orders },
      forwarder: isPublic ? plan.members[plan.node] : nil, plan.terms, now: Clock.boot)
    if let reply { DatagramSocket.send(plan.sealed(reply.bytes), from: setup.sockets.link, to: source) }
  }

  mutating func awaitRestarts(_ restarts: RestartWatch, _ plan: SitePlan, now: Instant) {
    for name in lacking.map({ NameID($0.fullName) }) {
      for site in restarts.awaitedSites(of: name, now: now) { exchange.prolong(name, of: site, plan.terms, now: now) }
    }
  }

  func forwarders(_ plan: SitePlan) -> [IPAddress] { exchange.forwarders(plan.terms) }

  /// Names the ACME certificates that only another site has.
  func condition(_ plan: SitePlan, now: Instant) -> Condition? {
    let offered: [(name: String, site: SiteID)] = lackingOrders.compactMap { order in
      exchange.site(offering: order.id, plan.terms, now: now).map { (order.name, $0) }
    }
    guard let site: SiteID = offered.first?.site else { return nil }
    let names: [String] = offered.filter { $0.site == site }.map(\.name)
    return Condition(
      .certificatesDiffer, .site(plan.dns.site),
      "site \(plan.dns.site) lacks a valid certificate for \(names.shortList), which site \(plan.name(of: site)) has",
      remedy: "run `afloat certificates` to see why")
  }

  /// By name.
  func obstacles(_ plan: SitePlan, now: Instant) -> [String: NameFitness.Judgement] {
    // A new speaker must not take a name just before the first replies.
    let since = askingSince ?? now
    let isEarly = now - since < plan.dns.deadAfter / 2 && !exchange.hasAllReplies(since: since, plan.terms)
    var found: [String: NameFitness.Judgement] = [:]
    for name in lacking {
      if let site = exchange.site(offering: NameID(name.fullName), plan.terms, now: now) {
        found[name.name] = (
          ImpliedRequirement.certificate.health,
          "it lacks a valid certificate for \(name.alias), which site \(plan.name(of: site)) has; see `afloat certificates`"
        )
      } else if isEarly {
        found[name.name] = (.unknown, "its certificates have not been compared with the other sites yet")
      }
    }
    return found
  }
}
