// The shell round `ChallengeRelay`. ACME's threads add and remove values, and the thread of the link spreads them.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Sites
internal import Synchronization

final class ChallengeLink: Sendable {
  private struct State {
    var relay = ChallengeRelay()
    /// This node's values, each with the sites that have confirmed it.
    var wanted: [String: [SiteID]] = [:]
  }

  private let state = Mutex(State())
  private let peers: PeerChannel?

  init(peers: PeerChannel?) { self.peers = peers }

  /// For the balancer; nil without values.
  var order: NameOrder? {
    let values = state.withLock { $0.relay.values }
    guard !values.isEmpty else { return nil }
    var order = NameOrder(name: DNSChallenge.label)
    (order.challenges, order.until) = (values, Clock.boot + ChallengeRelay.lifetime)
    return order
  }

  func step(_ setup: SiteKeeper.Setup, _ node: NodeView) {
    guard state.withLock({ !$0.wanted.isEmpty || !$0.relay.values.isEmpty }) else { return }
    let (view, now) = (view(setup.plan, node), Clock.boot)
    let sendings = state.withLock { state in
      let values = state.wanted.keys.sorted()
      for value in values { state.wanted[value] = state.relay.sitesHolding(value, view, now: now) }
      return state.relay.step(wanted: values, view, now: now)
    }
    send(sendings, setup)
  }

  func receive(_ message: ChallengeMessage, _ setup: SiteKeeper.Setup, _ node: NodeView) {
    let view = view(setup.plan, node)
    send(state.withLock { $0.relay.receive(message, view, now: Clock.boot) }, setup)
  }

  fileprivate subscript(value: String) -> [SiteID]? {
    get { state.withLock { $0.wanted[value] } }
    set { state.withLock { $0.wanted[value] = newValue } }
  }

  private func view(_ plan: SitePlan, _ node: NodeView) -> ChallengeRelay.View {
    let connected = peers?.connected ?? []
    return ChallengeRelay.View(
      node: plan.node, site: plan.terms.own,
      otherSites: plan.dns.sites.filter { $0.name != plan.dns.site }.map { SiteID($0.name) },
      speaker: plan.speaker(in: node), members: plan.voters.filter { $0 != plan.node && connected.contains($0) })
  }

  private func send(_ sendings: [ChallengeRelay.Sending], _ setup: SiteKeeper.Setup) {
    let plan = setup.plan
    for (message, destination) in sendings {
      let (raw, target): (Int32?, Endpoint?) =
        switch destination {
        case .site(let site): (setup.sockets.link, plan.peers[site])
        case .member(let name):
          (setup.sockets.member, plan.members[name].map { Endpoint(address: $0, port: plan.dns.linkPort) })
        }
      if let raw, let target { DatagramSocket.send(plan.sealed(message.bytes), from: raw, to: SocketAddress(target)) }
    }
  }
}

extension SiteKeeper: ChallengeHosting {
  func serveChallenge(_ value: String) { challenges[value] = [] }
  func withdrawChallenge(_ value: String) { challenges[value] = nil }

  func sitesLackingChallenge(_ value: String) -> [(name: String, isReachable: Bool)]? {
    guard let dns = current?.plan.dns else { return nil }
    let holding = challenges[value] ?? []
    let silent = (shown?.sites ?? []).filter { $0.state == .silent }.map(\.name)
    return dns.sites.filter { !holding.contains(SiteID($0.name)) }.map {
      ($0.name, $0.name == dns.site || !silent.contains($0.name))
    }
  }
}
