// One agent's part in the link, as a value. The speaker of a site asks the other sites and decides. Every other member of its
// cluster asks the speaker, and can take over with the same knowledge. All instants are of the boot clock.

package import Primitives

package struct SiteNode: Sendable {
  /// The knowledge of one site. A follower keeps one for its own site too.
  struct Contact {
    var report: SiteReport?
    /// Without a report, the moment at which listening began.
    var heardAt: Instant
    /// The sending time of the newest ask that has been answered.
    var asked = Instant(nanoseconds: .min)
    var roundTrip: TimeSpan?
    var ticket: SiteMessage.Stamp?
  }

  package private(set) var terms: SiteTerms
  package private(set) var isSpeaker = false
  private let boot: UInt64
  private(set) var contacts: [SiteID: Contact] = [:]
  var claims: [NameID: Claim] = [:]
  var voter: SiteVoter
  var split = SplitRecord()
  /// `foreignPromises`, as of the last decision.
  var foreign: Set<ForeignPromise> = []
  var poolLists: [SiteID: [PoolMark: (pools: [UInt32], asked: Instant)]] = [:]
  private var lastStep: Instant
  private var parts: [SiteID: ReportParts] = [:]
  var moves: [NameID: PendingMove] = [:]
  /// By name: its leader, or itself.
  private(set) var leaders: [NameID: SiteTerms.Name] = [:]
  private(set) var followers: [NameID: [SiteTerms.Name]] = [:]
  /// Counts decisions and whole reports. In between, only the passing time changes a standing.
  package internal(set) var revision = 0

  /// `boot` is random and not 0.
  package init(_ terms: SiteTerms, boot: UInt64, now: Instant) {
    self.terms = terms
    self.boot = boot
    voter = SiteVoter(now: now)
    lastStep = now
    configure(terms, now: now)
  }

  package mutating func configure(_ next: SiteTerms, now: Instant) {
    let kept = next.own == terms.own && next.needsMajority != terms.needsMajority ? tenures : [:]
    defer { restore(kept, now: now) }
    if next.own != terms.own || next.needsMajority != terms.needsMajority { (claims, contacts) = ([:], [:]) }
    // A grant that is on its way would be counted with the new length.
    if next.deadAfter != terms.deadAfter { for site in contacts.keys { contacts[site]?.asked = now } }
    terms = next
    let sites = terms.others + [terms.own]
    contacts = Dictionary(uniqueKeysWithValues: sites.map { ($0, contacts[$0] ?? Contact(heardAt: now)) })
    claims = Dictionary(terms.names.map { ($0.id, claims[$0.id] ?? Claim(now: now)) }) { first, _ in first }
    (parts, leaders, followers) = ([:], [:], [:])
    for name in terms.names {
      claims[name.id]?.pools = name.pools.mark
      leaders[name.id] = name.leader.flatMap { leaders[$0] } ?? name
      if let leader = name.leader { followers[leader, default: []].append(name) }
    }
  }

  /// This node's own judgement of a name's requirements.
  package mutating func note(_ health: SiteHealth, of name: NameID) { claims[name]?.measured = health }

  /// The other sites and members get it with the report. No rule depends on it.
  package mutating func notePorts(_ fault: PortFault?, of name: NameID) { claims[name]?.portFault = fault }

  /// The name server has been asked for a name.
  package mutating func noteLookup(now: Instant) { split.noteLookup(now) }

  package mutating func setSpeaker(_ speaks: Bool, now: Instant) {
    guard speaks != isSpeaker else { return }
    wake(now)
    guard speaks else {
      contacts[terms.own] = Contact(report: ownReport(now), heardAt: now, asked: now)
      isSpeaker = false
      return
    }
    let mirror = contacts[terms.own]
    voter.succeed(mirror?.report?.votes ?? [:], as: terms.own, asked: mirror?.asked ?? now, now: now)
    if let mirror, let report = mirror.report, now - mirror.heardAt < terms.deadAfter {
      for name in claims.keys { claims[name]?.adopt(report.names[name] ?? NameReport(), now: now) }
      // The time without a speaker counts against no other site.
      for site in terms.others where presence(of: site, now: now) != .silent { contacts[site]?.heardAt = now }
      split.adopt(isReached: report.isReached, missing: missingSites(now), now: now)
    } else {
      forget(now)
    }
    isSpeaker = true
    decide(now)
  }

  /// Call it every `terms.interval`. A follower's ask is addressed to its own site, and goes to the speaker.
  package mutating func step(now: Instant) -> [SiteMessage] {
    wake(now)
    beginMoves(now)
    decide(now)
    return (isSpeaker ? terms.others : [terms.own]).flatMap { asks($0, now) } + passOnMoves(now)
  }

  /// Returns the messages for the sender of this one.
  package mutating func receive(_ message: SiteMessage, now: Instant) -> [SiteMessage] {
    guard message.to == terms.own, message.stamp.boot != boot, contacts[message.from] != nil else { return [] }
    wake(now)
    let echo = message.echo.flatMap { $0.boot == boot && $0.time <= now && now - $0.time < terms.deadAfter ? $0 : nil }
    switch message.body {
    case .ask(let ask):
      guard isSpeaker else { return [] }
      // Without a fresh echo the ask may be a recording, so it gets no vote.
      return replies(to: message, ask, isFresh: echo != nil, now)
    case .move(let move):
      if isSpeaker, echo != nil { take(move, fromMember: message.from == terms.own, now) }
      return []
    case .pools(let list):
      if let echo { take(list, from: message.from, asked: echo.time, now) }
      return []
    case .reply(var reply):
      guard var asked = echo?.time, isSpeaker != (message.from == terms.own), let known = contacts[reply.about],
        !isSpeaker || reply.about == message.from
      else { return [] }
      if let report = reply.report {
        let part = ReportParts.Part(range: reply.range, report: report, asked: asked, boot: message.stamp.boot)
        if isSpeaker, asked > known.asked, reply.range != .allNames { contacts[reply.about]?.ticket = message.stamp }
        guard let whole = parts[reply.about, default: .init()].add(part, known: known.asked, terms: terms, now: now)
        else { return [] }
        (reply.report, asked) = (whole.report, whole.asked)
      }
      guard isSpeaker else {
        mirror(reply, ticket: message.stamp, asked: asked, now)
        return []
      }
      let hadTicket = presence(of: message.from, now: now).isHeard && contacts[message.from]?.ticket != nil
      take(reply, of: message, asked: asked, now)
      return hadTicket || !terms.needsMajority || contacts[message.from]?.ticket == nil ? [] : asks(message.from, now)
    }
  }

  func message(_ body: SiteMessage.Body, to site: SiteID, _ now: Instant) -> SiteMessage {
    SiteMessage(
      from: terms.own, to: site, stamp: .init(boot: boot, time: now), echo: contacts[site]?.ticket, body: body)
  }

  private func asks(_ site: SiteID, _ now: Instant) -> [SiteMessage] {
    let names = isSpeaker && terms.needsMajority ? terms.names.map(\.id) : []
    return NameRange.allNames.divided(names, size: SiteMessage.maximumListCount).map { range, names in
      let wishes = names.filter { claims[$0]?.wants == true }.map {
        SiteMessage.Wish(name: $0, pools: claims[$0]?.pools ?? PoolMark())
      }
      return message(.ask(.init(lease: terms.deadAfter, range: range, wishes: wishes)), to: site, now)
    }
  }

  private mutating func replies(to message: SiteMessage, _ ask: SiteMessage.Ask, isFresh: Bool, _ now: Instant)
    -> [SiteMessage]
  {
    let granted = ask.wishes.filter {
      isFresh && terms.needsMajority && voter.grant($0.name, $0.pools, to: message.from, lease: ask.lease, now: now)
    }.map(\.name)
    var report = ownReport(now)
    for name in granted { report.votes[name]?.isGrant = true }
    var replies: [SiteMessage.Reply] = []
    if message.from == terms.own {
      replies = terms.others.compactMap { site in
        contacts[site].map { .init(about: site, silence: now - $0.heardAt, roundTrip: $0.roundTrip, report: $0.report) }
      }
    }
    replies.append(.init(about: terms.own, report: report))
    replies = replies.flatMap { datagrams(of: $0, range: ask.range) }
    // A recorded ask with a forged source must not draw a whole report. One part gives a living site its fresh echo.
    let count = isFresh || message.from == terms.own ? replies.count : 1
    let lists = isFresh && ask.range.lowerBound == 0 ? ownPoolLists(for: message.from, now) : []
    return (lists.map(SiteMessage.Body.pools) + replies.prefix(count).map(SiteMessage.Body.reply)).map {
      SiteMessage(
        from: terms.own, to: message.from, stamp: .init(boot: boot, time: now), echo: message.stamp, body: $0)
    }
  }

  private func datagrams(of reply: SiteMessage.Reply, range: NameRange) -> [SiteMessage.Reply] {
    guard let report = reply.report else { return [reply] }
    var reply = reply
    return range.divided(Array(report.names.keys) + report.votes.keys, size: terms.namesPerPart).map { range, names in
      (reply.range, reply.report) = (range, report.only(names))
      return reply
    }
  }

  private mutating func take(_ reply: SiteMessage.Reply, of message: SiteMessage, asked: Instant, _ now: Instant) {
    guard let report = reply.report, let known = contacts[message.from],
      asked > known.asked
    else { return }
    contacts[message.from] = Contact(
      report: report, heardAt: now, asked: asked, roundTrip: message.echo.map { now - $0.time }, ticket: message.stamp)
    let foreign = foreignPromises(in: report.votes)
    for (name, vote) in report.votes where vote.isGrant && vote.site == terms.own {
      guard mayCount(message.from, for: name, despite: foreign, now) else { continue }
      claims[name]?.count(message.from, until: asked + terms.deadAfter)
    }
    decide(now)
  }

  private mutating func mirror(_ reply: SiteMessage.Reply, ticket: SiteMessage.Stamp, asked: Instant, _ now: Instant) {
    guard let known = contacts[reply.about], asked > known.asked else { return }
    contacts[reply.about] = Contact(
      report: reply.report, heardAt: now - reply.silence, asked: asked, roundTrip: reply.roundTrip)
    guard reply.about == terms.own else { return }
    contacts[terms.own]?.ticket = ticket
    revision += 1
    for name in claims.keys {
      claims[name]?.follow(reply.report?.names[name] ?? NameReport(), asked: asked, terms: terms)
    }
  }

  /// After a long stall the other sites have given this one up, and its knowledge of them is old.
  private mutating func wake(_ now: Instant) {
    if now - lastStep >= terms.deadAfter { forget(now) }
    lastStep = now
  }

  private mutating func forget(_ now: Instant) {
    contacts = contacts.mapValues { Contact(heardAt: now, asked: $0.asked) }
    for name in claims.keys {
      claims[name]?.forget(now)
      if terms.needsMajority { claims[name]?.isConfirmed = false }
    }
    split = SplitRecord()
  }

  func ownReport(_ now: Instant) -> SiteReport {
    SiteReport(
      digest: terms.digest, isReached: split.isReached,
      names: claims.mapValues { $0.report(needsLease: terms.needsMajority, now: now) }, votes: voter.votes(now: now))
  }
}
