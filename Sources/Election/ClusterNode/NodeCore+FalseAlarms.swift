// A silent holder may only be paused. With a `pauseTolerance`, its successor serves new clients at once, but forwards unknown
// segments to it. If the old holder wakes up in time, it keeps its connections and gets the VIP back by a planned handover.

internal import Election
internal import Membership
internal import Primitives

struct FalseAlarm: Sendable {
  /// See `ClusterConfiguration.VIP.pauseTolerance`.
  var tolerance: TimeSpan = .zero
  /// This node has taken the VIP from that member, and would return it until then.
  var displaced: (member: MemberIndex, until: Instant)?
  /// That member was awake when this node let the VIP go, so it tells of its connections itself.
  var hasWoken: Bool = false
  /// This node has dropped the VIP. After this time it keeps its connections only if the holder forwards their segments.
  var keepsUntil: Instant?
  var checkAt: Instant = .distantFuture

  /// A member that has woken up listens for a while before it is eligible again.
  var window: TimeSpan { tolerance * 2 }
}

extension NodeCore {
  /// Its silence is still short, and it has not resigned.
  func mayHaveConnections(_ member: MemberIndex, of vip: VIPIndex, now: Instant) -> Bool {
    let tolerance: TimeSpan = vips[vip.value].alarm.tolerance
    return members.isAlive(member)
      || tolerance > .zero && members[member].boot != .none && now < members[member].evidenceAt + tolerance
  }

  /// A silent member or a second holder may have connections, although it has no place in the chain.
  func keeperInFalseAlarm(_ vip: VIPIndex, now: Instant) -> MemberIndex? {
    let (alarm, isClaimed): (FalseAlarm, Bool) = (vips[vip.value].alarm, vips[vip.value].isClaimed)
    if let member: MemberIndex = alarm.displaced?.member, !alarm.hasWoken,
      mayHaveConnections(member, of: vip, now: now), isClaimed || candidacies[vip, member].position != .holder
    {
      return member
    }
    guard alarm.tolerance > .zero, isClaimed, let next: MemberIndex = vips[vip.value].chain.next else { return nil }
    return members.isAlive(next) && candidacies[vip, next].position == .holder ? next : nil
  }

  /// Comes before `headChain`. Returns the time in which the gain may be undone.
  mutating func noteTakeover(_ vip: VIPIndex, cause: TransitionCause, now: Instant) -> TimeSpan? {
    var alarm: FalseAlarm = vips[vip.value].alarm
    alarm.keepsUntil = nil
    if alarm.tolerance > .zero, case .holderDead(let member) = cause, candidacies[vip, member].passesUnknown {
      (alarm.displaced, alarm.hasWoken) = ((member, now + alarm.window), false)
    } else if cause.isPlanned, alarm.hasWoken {
      alarm.displaced = nil
    }
    vips[vip.value].alarm = alarm
    return alarm.displaced.map { $0.until - now }
  }

  /// Call when this node drops the VIP. True if its connections stay.
  mutating func survivesDrop(_ vip: VIPIndex, cause: TransitionCause, now: Instant) -> Bool {
    let alarm: FalseAlarm = vips[vip.value].alarm
    guard alarm.tolerance > .zero, !leaving else { return false }
    switch cause {
    case .yielded(let rival), .yieldedUnheard(let rival):
      if rival == alarm.displaced?.member { vips[vip.value].alarm.hasWoken = true }
    case .stalled: break
    default: return false
    }
    vips[vip.value].alarm.keepsUntil = now + alarm.window
    joinChain(vip)
    return true
  }

  /// The time in which a loss may be undone. It ends before the successor's does, so the final holder never skips its hook alone.
  func timeToRegain(_ vip: VIPIndex, now: Instant) -> TimeSpan? {
    let tolerance: TimeSpan = vips[vip.value].alarm.tolerance
    return holderForwards(vip) && now - (lastSendAt ?? now) < tolerance ? tolerance : nil
  }

  private func holderForwards(_ vip: VIPIndex) -> Bool {
    VIPClaim.holder(vip, members, candidacies).map { candidacies[vip, $0].forwards } ?? false
  }

  /// True if the VIP goes back to the displaced member.
  mutating func returnIfFalseAlarm(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) -> Bool {
    guard let (member, until) = vips[vip.value].alarm.displaced, now < until, vips[vip.value].phase == .holding,
      doubt == nil, vips[vip.value].claim.contestedSince == nil
    else { return false }
    let told: Candidacy = candidacies[vip, member]
    guard told.keptSerial != 0, told.mayBeNamed, !told.isBeaten, told.hasAddresses(vips[vip.value].addresses),
      members.isHeardBothWays(member, now: now)
    else { return false }
    vips[vip.value].alarm.hasWoken = true
    beginHandover(vip, Handover(to: member, cause: .failback(member)), quieten: true, now: now, effects: &effects)
    return true
  }

  /// Comes before `followChain`.
  mutating func expireFalseAlarm(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    let slot: Int = vip.value
    if now >= vips[slot].alarm.displaced?.until ?? .distantFuture { vips[slot].alarm.displaced = nil }
    guard now >= vips[slot].alarm.keepsUntil ?? .distantFuture, VIPClaim.holder(vip, members, candidacies) != nil
    else { return }
    vips[slot].alarm.keepsUntil = nil
    guard vips[slot].chain.serial != 0, !holderForwards(vip) else { return }
    vips[slot].releasesPending += 1
    effects.append(.release(vip, cause: .stalled))
  }

  /// Comes after `followChain`. No datagram tells of the end of a wait, so the VIP is checked at each heartbeat.
  mutating func scheduleFalseAlarm(_ slot: Int, now: Instant) {
    let awaitsKeeper: Bool = vips[slot].chain.next.map { !members.isAlive($0) } ?? false
    let waits: Bool = awaitsKeeper || vips[slot].alarm.displaced != nil || vips[slot].alarm.keepsUntil != nil
    vips[slot].alarm.checkAt = waits ? now + interval : .distantFuture
  }
}
