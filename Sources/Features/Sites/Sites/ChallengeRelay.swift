// Spreads the TXT values of ACME challenges to every node of every site. The ordering node repeats its request, and each repetition
// runs through the speakers to all members. So losses, restarts and moved VIPs heal by themselves, and a value needs no clean-up.

package import Primitives

package struct ChallengeRelay: Sendable {
  package enum Destination: Hashable, Sendable {
    case site(SiteID)
    case member(NodeName)
  }

  package typealias Sending = (message: ChallengeMessage, to: Destination)

  /// A node's surroundings at one moment.
  package struct View: Sendable {
    package var node: NodeName
    package var site: SiteID
    /// Without the witness.
    package var otherSites: [SiteID]
    package var speaker: NodeName?
    /// The other running members that may get the site's address.
    package var members: [NodeName]

    package init(node: NodeName, site: SiteID, otherSites: [SiteID], speaker: NodeName?, members: [NodeName]) {
      (self.node, self.site, self.otherSites) = (node, site, otherSites)
      (self.speaker, self.members) = (speaker, members)
    }

    fileprivate func message(_ kind: ChallengeMessage.Kind, _ value: String, of site: SiteID? = nil) -> ChallengeMessage
    {
      ChallengeMessage(kind, site: site ?? self.site, sender: node, value: value)
    }
  }

  private struct Held {
    let since: Instant
    var renewedAt: Instant
    var confirmedAt: [Destination: Instant] = [:]

    func isConfirmed(by other: Destination, _ now: Instant) -> Bool {
      confirmedAt[other].map { now - $0 < ChallengeRelay.confirmationLife } ?? false
    }
  }

  /// A value is dropped this long after its last repetition.
  package static let lifetime = TimeSpan.seconds(10)
  /// So many fit one DNS response. Further values wait unconfirmed.
  package static let mostValues = 64
  private static let interval = TimeSpan.milliseconds(200)
  /// A node confirms a value after this time, in which its balancer gets it.
  private static let settling = TimeSpan.milliseconds(300)
  private static let confirmationLife = TimeSpan.seconds(2)

  private var held: [String: Held] = [:]
  private var repeatAt = Instant(nanoseconds: 0)

  package init() {}

  /// For this node's name server.
  package var values: [String] { held.keys.sorted() }

  /// Call it several times a second. `wanted` are the values of this node's own orders.
  package mutating func step(wanted: [String], _ view: View, now: Instant) -> [Sending] {
    held = held.filter { now - $1.renewedAt < Self.lifetime }
    guard now >= repeatAt, let speaker = view.speaker else { return [] }
    repeatAt = now + Self.interval
    return wanted.flatMap { value -> [Sending] in
      guard hold(value, now) else { return [] }
      return speaker == view.node
        ? offers(value, view, to: view.otherSites) : [(view.message(.request, value), .member(speaker))]
    }
  }

  package mutating func receive(_ message: ChallengeMessage, _ view: View, now: Instant) -> [Sending] {
    let (value, isLocal, isSpeaker) = (message.value, message.site == view.site, view.speaker == view.node)
    guard isLocal || view.otherSites.contains(message.site) else { return [] }
    switch message.kind {
    case .request:
      guard isLocal, isSpeaker, hold(value, now) else { return [] }
      let confirmations: [Sending] = sitesHolding(value, view, now: now).map {
        (view.message(.siteHolds, value, of: $0), .member(message.sender))
      }
      return offers(value, view, to: view.otherSites) + confirmations
    case .offer where isLocal:
      guard hold(value, now), isSettled(value, now) else { return [] }
      return [(view.message(.nodeHolds, value), .member(message.sender))]
    case .offer:
      guard isSpeaker, hold(value, now) else { return [] }
      var sendings = offers(value, view, to: [])
      if isHeldByAll(value, view, now) { sendings.append((view.message(.siteHolds, value), .site(message.site))) }
      return sendings
    case .nodeHolds:
      if isLocal, view.members.contains(message.sender) { held[value]?.confirmedAt[.member(message.sender)] = now }
    case .siteHolds: held[value]?.confirmedAt[.site(message.site)] = now
    }
    return []
  }

  /// The sites in which every running node has the value.
  package func sitesHolding(_ value: String, _ view: View, now: Instant) -> [SiteID] {
    ([view.site] + view.otherSites).filter {
      $0 == view.site && view.speaker == view.node
        ? isHeldByAll(value, view, now) : held[value]?.isConfirmed(by: .site($0), now) == true
    }
  }

  private mutating func hold(_ value: String, _ now: Instant) -> Bool {
    guard held[value] != nil || held.count < Self.mostValues else { return false }
    held[value, default: Held(since: now, renewedAt: now)].renewedAt = now
    return true
  }

  private func isSettled(_ value: String, _ now: Instant) -> Bool {
    held[value].map { now - $0.since >= Self.settling } ?? false
  }

  private func isHeldByAll(_ value: String, _ view: View, _ now: Instant) -> Bool {
    isSettled(value, now) && view.members.allSatisfy { held[value]?.isConfirmed(by: .member($0), now) == true }
  }

  private func offers(_ value: String, _ view: View, to sites: [SiteID]) -> [Sending] {
    (sites.map(Destination.site) + view.members.map(Destination.member)).map { (view.message(.offer, value), $0) }
  }
}
