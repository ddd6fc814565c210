// The configuration and the set of voters may change while a service runs.

internal import Primitives

extension ServiceNode {
  /// Goes on by this setup; say `tick` afterwards.
  package mutating func take(_ next: ServiceSetup) {
    let hasOtherVoters = next.voters != setup.voters
    setup = next
    // Votes are of folders, which names do not tell.
    if hasOtherVoters { phase.forgetVotes(besides: me) }
  }

  /// The term in which hooks act: this node's own while it leads, else the newest that it has sealed.
  package var knownTerm: Term? {
    if case .leading(let leadership) = phase { return leadership.registered.record.term }
    return voter.promised
  }

  mutating func replaceSecret(by secret: String, _ now: Instant) {
    guard !isPaused, case .leading(var leadership) = phase, leadership.replaceSecret(by: secret) else { return }
    phase = .leading(leadership)
    propose(now)
  }

  /// With which copies sign in at the leader. A leader changes the database only after a majority has the new one.
  package var secret: String {
    if case .leading(let leadership) = phase, !leadership.record.secret.isEmpty { return leadership.record.secret }
    let known = [voter.accepted?.record.secret, chosen?.record.secret].compactMap { $0 }.first { !$0.isEmpty }
    return known ?? setup.secret
  }

  /// Hooks act for a planned handover: what the copies lack can still be sent.
  package var isHandingOver: Bool {
    if case .leading(let leadership) = phase { return leadership.handover != nil }
    return false
  }
}
