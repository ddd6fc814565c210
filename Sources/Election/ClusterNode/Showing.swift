// The node as `status` shows it, copied into storage that the caller keeps.

import Election
import Membership
import Primitives

extension NodeCore {
  func snapshot(into status: inout StatusSnapshot, now: Instant) {
    status.takenAt = now
    status.worstStall = stall.worst
    status.detectionTime = detectionTime
    status.configuredDetectionTime = members.configuredDetection
    status.lateness = ownLateness.value(now: now)
    status.nextSequence = nextSequence
    status.voters = votersView(now: now)
    status.looksForHolders = looksForHolders
    status.isCutOff = isCutOff
    for slot in 0..<MemberIndex.limit { status.members[slot] = memberView(MemberIndex(slot), now: now) }
    for hearer in 0..<memberCount {
      for other in 0..<memberCount {
        let link = linkView(MemberIndex(hearer), MemberIndex(other))
        status.links[hearer * MemberIndex.limit + other] = link
      }
      for path in 0..<members.pathCount {
        let view = pathView(MemberIndex(hearer), path)
        status.paths[hearer * Arrival.pathLimit + path] = view
      }
    }
    // Slots that a reload has emptied are cleared once.
    let filledCount: Int = exchange(&status.filledVIPCount, with: vipCount)
    for slot in 0..<max(vipCount, filledCount) { status.vips[slot] = vipView(VIPIndex(slot), now: now) }
    for slot in 0..<vipCount {
      for member in 0..<memberCount {
        let isThere = member == selfIndex.value || members.isAlive(MemberIndex(member))
        let grades = isThere ? candidacies[VIPIndex(slot), MemberIndex(member)].grades : nil
        status.grades[slot * MemberIndex.limit + member] = grades?.packed ?? 0
        status.priorities[slot * MemberIndex.limit + member] = candidacies[VIPIndex(slot), MemberIndex(member)].priority
      }
    }
  }

  private func vipView(_ vip: VIPIndex, now: Instant) -> VIPView {
    let record = vips[vip.value]
    var view = VIPView()
    guard record.isConfigured else { return view }
    view.isConfigured = true
    view.ineligible = ineligibility(vip, now: now) ?? (candidacies[vip, selfIndex].isBeaten ? .beaten : nil)
    view.position = record.isClaimed ? .holder : (view.ineligible == nil ? .candidate : .idle)
    view.holder = record.isClaimed ? selfIndex : record.holderSeen
    if view.holder == nil, let unheard = VIPClaim.heldUnheard(vip, members, candidacies, now) {
      view.holder = unheard.holder
      view.toldBy = unheard.witness
    }
    view.rivals = rivals(of: vip, besides: view.holder, now: now)
    for slot in 0..<memberCount {
      let member = MemberIndex(slot)
      let isThere = member == selfIndex ? view.ineligible == nil : members.isAlive(member)
      if isThere, member == selfIndex || candidacies[vip, member].eligible, !candidacies[vip, member].isBeaten {
        view.eligibleMembers |= 1 << UInt64(slot)
      }
      // Also of one that is gone: its clients may have lost theirs.
      if member != selfIndex, !candidacies[vip, member].hasAddresses(record.addresses) {
        view.otherAddresses |= 1 << UInt64(slot)
      }
    }
    view.holderRelays = view.holder.map { candidacies[vip, $0].passesUnknown } ?? false
    view.since = record.since
    view.failedUntil = record.failedUntil
    view.addressFailures = record.addressFailures
    view.cause = record.cause
    switch record.phase {
    case .quietening, .removing: view.handoverUnderWay = true
    case .idle, .acquiring, .holding: break
    }
    return view
  }

  private func linkView(_ hearer: MemberIndex, _ other: MemberIndex) -> LinkView {
    guard hearer == selfIndex else { return members.isAlive(hearer) ? links[hearer, other] : LinkView() }
    var view = LinkView()
    view.heardAt = members[other].heardAt
    view.loss = members[other].window.loss ?? 0
    view.roundTrip = members[other].roundTrip
    return view
  }

  private func pathView(_ member: MemberIndex, _ path: Int) -> PathView {
    var view = PathView()
    view.heardAt = members.lastHeard(member, path: path)
    view.multicastAt = members.lastMulticast(member, path: path)
    return view
  }

  private func memberView(_ member: MemberIndex, now: Instant) -> MemberView {
    let peer = members[member]
    var view = MemberView()
    guard peer.isConfigured else { return view }
    view.isConfigured = true
    view.folder = voting.folders[member.value]
    if member == selfIndex {
      view.isSelf = true
      view.state = listening ? .starting : .alive
      view.draining = draining
      view.hearsUs = true
      view.lastHeard = now
      view.configurationDigest = configuration.digest
      view.intentsDigest = intentsDigest
      view.level = .current
      view.detectionTime = detectionTime
      return view
    }
    if let since = unlistedSince(by: member, now: now) {
      view.disbelief = .unlisted
      view.disbelievedSince = since
    } else if let stranger = stranger(member, now: now) {
      view.disbelief = stranger.disbelief
      view.disbelievedSince = stranger.since
    }
    view.otherKeyID = otherKey(of: member, now: now)
    view.hasOurKey = peer.hasOurKey
    switch peer.life {
    case .unheard: return view
    case .dead: view.state = .dead
    case .alive: view.state = members.isSuspect(member, now: now) ? .suspect : (peer.starting ? .starting : .alive)
    }
    view.hasStarted = peer.hasStarted
    view.draining = peer.draining
    view.hearsUs = members.hearsUs(member, now: now)
    view.roundTrip = peer.roundTrip
    view.lossIn = peer.window.loss
    view.lossOut = peer.lossOut
    view.lastHeard = peer.heardAt
    view.configurationDigest = peer.configurationDigest
    view.intentsDigest = peer.intentsDigest
    view.level = peer.level
    view.detectionTime = peer.detection
    view.patience = peer.patience
    return view
  }
}
