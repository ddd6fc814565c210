// Services of which no node holds a copy, such as units of systemd: any node that can run one may lead. Here leases do count. Besides
// them, the record says where the service may still run, so that it never runs twice.

package import Primitives

extension Candidacy {
  /// - Parameter isTimeOver: whatever ran under an earlier lease has had the time to end.
  package func verdictByLease(
    _ me: NodeName, _ setup: ServiceSetup, isTimeOver: Bool, chosen: NodeName? = nil, faults: ServiceFaults = []
  ) -> Verdict {
    guard setup.voters.isQuorum(votes.keys) else { return .wait(.votes) }
    guard let own = copies[me] else { return .wait(.copies([me], missing: 1)) }
    let record = newest
    if let record, record.leader == me, own.leads(record.term) { return .resume(record) }
    if let node = earlier(record, me, setup, isTimeOver: isTimeOver), !faults.contains(.startsBeside) {
      return .wait(.ending(node))
    }
    // A removed service goes on running without a lease, so only each member's own report counts at a first start.
    let isFirst: Bool = self.record(setup.voters) == nil
    if isFirst, let chosen, chosen != me { return .handOn(to: chosen) }
    let unheard: [NodeName] = setup.databases.filter { copies[$0] == nil }
    let isLeaderUnheard: Bool = chosen == nil && record.map { unheard.contains($0.leader) } ?? false
    // The last leader may have ended because these voters were without the service.
    let returned: [NodeName] = votes.filter { $0.value == nil || removals[$0.key] != nil }.keys.sorted()
    if chosen == nil, !unheard.isEmpty, !faults.contains(.startsUnasked) {
      if isFirst { return .wait(.members(unheard)) }
      if let removers: [NodeName] = undecidedRemoval(setup.voters) { return .wait(.removal(removers)) }
      if isLeaderUnheard, !setup.voters.isQuorum(Set(votes.keys).subtracting(returned)) {
        return .wait(.removal(returned))
      }
    }
    guard own.isFit else {
      let other = setup.databases.first { $0 != me && copies[$0]?.isFit ?? false }
      return other.map { .handOn(to: $0) } ?? .wait(.unfit(own.reason))
    }
    var next: ServiceRecord = ServiceRecord(
      leader: me, term: term, history: .withoutData(), copies: [me], acknowledgements: 0, secret: setup.secret)
    next.firstTerm = isFirst || !returned.isEmpty && !isLeaderUnheard ? term : record?.firstTerm
    return .promote(next)
  }

  /// A node on which the service may still run. One that answers knows better than the clock.
  private func earlier(_ record: ServiceRecord?, _ me: NodeName, _ setup: ServiceSetup, isTimeOver: Bool) -> NodeName? {
    if let running = copies.keys.sorted().first(where: { $0 != me && copies[$0]?.mayRun ?? false }) { return running }
    guard let leader = record?.leader, leader != me, copies[leader] == nil else { return nil }
    // A leader that votes reports as soon as its `demote` has succeeded.
    let isStopping: Bool = votes.keys.contains(leader) && setup.databases.contains(leader)
    return isStopping || !isTimeOver ? leader : nil
  }
}

extension CopyReport {
  /// Of a service without data: one of which a part has ended is `stopped`, and the rest may be at work.
  var mayRun: Bool { role == .leader || role == .stopped }
}
