// The two balancers of the table of ejection. Afloat's runs the shipped rules in rounds, as its main thread does.

import Health
import Primitives

/// `observe layer7 error-limit 5 on-error mark-down rise 15`, with a check every 2 s that always passes.
struct SimulatedHAProxy: SimulatedBalancer {
  let retries = false
  private var (errors, returns, now) = ([0, 0], [0, 0], 0)

  func isOut(_ server: Int) -> Bool { now < returns[server] }
  mutating func advance(to now: Int, _: (Int, Page) -> Response) { self.now = now }
  func sent(to server: Int, at now: Int) {}
  func abandoned(at server: Int, address: Int, now: Int) {}

  mutating func ended(_ kind: Response.Kind, of page: Page, at server: Int, address: Int, isGone: Bool, now: Int) {
    errors[server] = kind == .good || isOut(server) ? 0 : errors[server] + 1
    if errors[server] == 5 { (errors[server], returns[server]) = (0, now + 30_000) }
  }
}

struct SimulatedAfloat: SimulatedBalancer {
  private struct Server {
    var (seen, failed): (UInt64, UInt64) = (0, 0)
    var sampledRounds = 0
    var counts = PoolJudge.Counts()
    var requests: UInt64 = 0
    var (silence, surplus) = (Silence(), FailureSurplus())
    var (isOut, isUnresponsive) = (false, false)
    var probe: (end: Int, result: ServerComparison.Result)?
  }

  let retries = true
  private(set) var controlCount = 0
  /// The status has been other than OK, and still is.
  private(set) var (hasWarned, warns) = (false, false)
  private let (kind, settings): (Cell.Pool, PassiveSettings)
  /// A canary has a pool for each server.
  private var pools = [PoolJudge(), PoolJudge()]
  private var sides = EjectionGroup()
  private var servers = [Server(), Server()]
  private var (lastRound, isHurried, isDue) = (0, false, false)

  init(_ kind: Cell.Pool, requiresProof: Bool = true) {
    var settings = PassiveSettings()
    settings.requiresProof = requiresProof
    (self.kind, self.settings) = (kind, settings)
  }

  func isOut(_ server: Int) -> Bool { servers[server].isOut }

  mutating func sent(to server: Int, at now: Int) {
    servers[server].requests += 1
    servers[server].counts.requests += 1
  }

  mutating func ended(_ kind: Response.Kind, of page: Page, at server: Int, address: Int, isGone: Bool, now: Int) {
    if isGone { return }
    let bit: UInt64 = 1 << UInt64(address)
    if servers[server].seen & bit == 0 || servers[server].sampledRounds & 3 == 3 {
      servers[server].seen |= bit
      servers[server].failed = servers[server].failed & ~bit | (kind == .good ? 0 : bit)
    }
    if kind == .good { return }
    if servers[server].counts.failures == 0 { offer(at: server, now) }
    servers[server].counts.failures += 1
    servers[server].counts.failedClients |= bit
    isHurried = true
  }

  mutating func abandoned(at server: Int, address: Int, now: Int) {
    if servers[server].isUnresponsive {
      return ended(.none, of: .control, at: server, address: address, isGone: false, now: now)
    }
    if servers[server].counts.abandoned == 0 { offer(at: server, now) }
    servers[server].counts.abandoned += 1
    servers[server].counts.abandoningClients |= 1 << UInt64(address)
  }

  mutating func advance(to now: Int, _ respond: (Int, Page) -> Response) {
    var time = lastRound
    while true {
      let round = lastRound + (isHurried ? 50 : 1_000)
      let next = min(round, servers[0].probe?.end ?? .max, servers[1].probe?.end ?? .max)
      if next > now { break }
      time = max(time, next)
      if next == round { judge(time) }
      compare(time, respond)
    }
    if isDue { compare(now, respond) }
  }

  private static func instant(_ time: Int) -> Instant { Instant(nanoseconds: Int64(time) * 1_000_000) }
  private func pool(of server: Int) -> Int { kind == .canary ? server : 0 }

  private mutating func offer(at server: Int, _ now: Int) {
    pools[pool(of: server)].comparisons[UInt64(server), default: ServerComparison(now: Self.instant(now))]
      .offer(ControlRequest())
    isDue = true
  }

  private mutating func compare(_ time: Int, _ respond: (Int, Page) -> Response) {
    isDue = false
    for server in 0..<2 {
      guard var comparison = pools[pool(of: server)].comparisons[UInt64(server)] else { continue }
      let (now, before) = (Self.instant(time), comparison.proof)
      if let probe = servers[server].probe, time >= probe.end {
        comparison.handle(probe.result, settings: settings, now: now)
        servers[server].probe = nil
      }
      let peers: [ServerComparison.Target] = servers[1 - server].isOut ? [] : [kind == .canary ? .side : .peer]
      if servers[server].probe == nil,
        let probe = comparison.nextProbe(peers: peers, responseTimeout: .seconds(10), now: now)
      {
        let (response, limit) = (
          respond(probe.target == .suspect ? server : 1 - server, .control), Int(probe.timeout.milliseconds)
        )
        servers[server].probe = (
          time + min(response.time, limit), response.time > limit ? .silent : response.kind == .good ? .served : .failed
        )
        controlCount += 1
      }
      pools[pool(of: server)].comparisons[UInt64(server)] = comparison
      if comparison.proof != before { judge(time) }
    }
  }

  private mutating func takeTraffic(of index: Int, _ now: Instant) -> PoolJudge.Server {
    var server = servers[index]
    let sample = ResponseSample(seen: server.seen, failed: server.failed)
    var counts = exchange(&server.counts, with: PoolJudge.Counts())
    counts.failsMost = server.surplus.observe(
      counts, hasSuccess: sample.passed != 0, needed: settings.failures, now: now)
    server.silence.observe(
      requests: server.requests, hasSuccess: sample.passed != 0, settings: settings, into: &counts, now: now)
    (server.sampledRounds, server.seen) = (server.sampledRounds + (sample.seen == 0 ? 0 : 1), 0)
    servers[index] = server
    var member = EjectionGroup.Member(
      identity: UInt64(index), role: .serving, weight: 1, settings: settings, sample: sample)
    member.isBackup = kind == .backup && index == 1
    return PoolJudge.Server(member: member, counts: counts)
  }

  private mutating func judge(_ time: Int) {
    (lastRound, isHurried) = (time, false)
    let now = Self.instant(time)
    let traffic = [takeTraffic(of: 0, now), takeTraffic(of: 1, now)]
    for place in 0...pool(of: 1) {
      let own = kind == .canary ? [traffic[place]] : traffic
      pools[place].judge(own, window: settings.errorWindow, now: now)
      let flags = pools[place].group.unresponsive(own.map(\.member), hasAffinity: kind == .cookie || kind == .source)
      for (server, flag) in zip(own, flags) { servers[Int(server.member.identity)].isUnresponsive = flag }
    }
    if kind == .canary {
      let members = traffic.enumerated().map { side, server in
        var member = server.member
        (member.weight, member.settings, member.proof) = (
          [1, 3][side], settings.forSide, pools[side].proof(ofSide: [UInt64(side)])
        )
        return member
      }
      sides.judge(members, window: settings.errorWindow, now: now)
    }
    for server in 0..<2 {
      servers[server].isOut = (kind == .canary ? sides : pools[0].group).isEjected(UInt64(server))
      if pools[pool(of: server)].comparisons[UInt64(server)]?.needsRequest(now: now) == true {
        offer(at: server, time)
      }
    }
    warns =
      !sides.findings.isEmpty
      || pools.contains { $0.errors.share != nil || $0.lasting.share != nil || !$0.group.findings.isEmpty }
    hasWarned = hasWarned || warns
  }
}
