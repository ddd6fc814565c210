// One run of the agreement, on the member where it began. It is a round of Paxos with the checks and the trial between its two
// phases. Only a version that has passed its trial is ever voted for, so an abort needs no record.

internal import Primitives

struct Coordinator: Sendable {
  /// A trial whose result is still open after its watch gets this much longer.
  static let settlingTime = TimeSpan.seconds(20)
  /// Shorter than `Participant.lease`.
  private static let silence = TimeSpan.seconds(4)
  /// Covers a member that is catching up.
  private static let checkTime = TimeSpan.seconds(45)
  private static let voteTime = TimeSpan.seconds(8)
  private static let installTime = TimeSpan.seconds(20)

  private enum Stage: Equatable {
    case promising, checking
    /// Members without a VIP try the version first.
    case tryingStandbys
    /// The other members load the version. The deferred checks wait for the end of this stage.
    case spreading
    case tryingAll, accepting, installing
    case aborting(ApplyOutcome)
  }

  private let ballot: ApplyRecord.Ballot
  private let base: Version?
  private let terms: ApplyTerms
  /// A majority of each list decides.
  private let voters: [[NodeName]]
  private let members: [NodeName]
  private let holders: Set<NodeName>
  private var version: Version
  /// The run finishes the vote of an earlier one.
  private var isRecovery: Bool
  private var stage = Stage.promising
  private var stageStart: Instant
  /// The time since which all members of this stage run the version.
  private var watchStart: Instant?
  private var responses: [NodeName: ApplyResponse] = [:]
  private var heardAt: [NodeName: Instant] = [:]
  private var findings: [NodeName: ApplyFindings] = [:]
  private var hasTried = false

  init(
    _ version: Version, ballot: ApplyRecord.Ballot, base: Version?, terms: ApplyTerms, voters: [[NodeName]],
    members: [NodeName], holders: Set<NodeName>, isRecovery: Bool, now: Instant
  ) {
    (self.version, self.ballot, self.base, self.terms) = (version, ballot, base, terms)
    (self.voters, self.members, self.holders, self.isRecovery) = (voters, members, holders, isRecovery)
    stageStart = now
    for member in members { heardAt[member] = now }
  }

  var requests: [(ApplyRequest, to: NodeName)] {
    let isSpreading: Bool? = stage == .tryingStandbys || stage == .spreading ? true : nil
    return members.compactMap { member in
      phase(of: member).map {
        (
          ApplyRequest(ballot: ballot, phase: $0, base: base, version: version, terms: terms, isSpreading: isSpreading),
          member
        )
      }
    }
  }

  private func phase(of member: NodeName) -> ApplyRequest.Phase? {
    switch stage {
    case .promising: .promise
    case .checking: .check
    case .tryingStandbys: holders.contains(member) ? .check : .trial
    case .spreading, .tryingAll: .trial
    case .accepting: .accept
    case .installing: nil
    case .aborting: .abort
    }
  }

  mutating func receive(_ response: ApplyResponse, from member: NodeName, now: Instant) {
    guard response.ballot == ballot, members.contains(member), response.phase == phase(of: member) else { return }
    (responses[member], heardAt[member]) = (response, now)
    if stage == .tryingAll, response.isPartial == true, response.result == .done {
      responses[member]?.result = .pending(nil)
    }
    findings[member] = response.findings ?? findings[member]
  }

  /// Takes at most one step. `committed` is set once a majority has accepted, and an outcome ends the run.
  mutating func advance(_ own: Version?, states: [NodeName: ApplyState], now: Instant)
    -> (committed: Version?, outcome: ApplyOutcome?)
  {
    if case .aborting(let outcome) = stage { return (nil, finishAbort(outcome, now)) }
    if stage == .installing { return (nil, finishInstall(states, now)) }
    if let own, !version.follows(own) {
      if own.id == version.id || own.ancestors.contains(version.id) {
        enter(.installing, now)
      } else {
        abort("\(own.author) committed version \(own.serial) in the meantime", now: now)
      }
      return (nil, nil)
    }
    switch stage {
    case .promising: promise(now)
    case .checking: check(now)
    case .tryingStandbys, .spreading, .tryingAll: watch(now)
    default:
      if isMajority(done) {
        enter(.installing, now)
        return (version, nil)
      }
      guard now >= stageStart + Self.voteTime else { break }
      let summary =
        "too few voters have confirmed the change; the members will keep or undo it once a majority is connected"
      return (nil, ApplyOutcome(kind: .unknown, summary: summary, findings: findings))
    }
    return (nil, nil)
  }

  // MARK: Stages

  private mutating func promise(_ now: Instant) {
    if isRecovery {
      guard isMajority(done) else {
        if now >= stageStart + Self.silence { abort("no majority", now: now) }
        return
      }
    } else if abortsOnProblems("at least one member is not ready for a configuration change", now)
      || done.count < members.count
    {
      return
    }
    let votes = responses.values.compactMap(\.accepted).filter { $0.version.follows(base) }
    guard let vote = votes.max(by: { ($0.version.serial, $0.ballot) < ($1.version.serial, $1.ballot) }) else {
      return isRecovery ? abort("no vote is open", now: now) : enter(.checking, now)
    }
    (version, isRecovery) = (vote.version, true)
    enter(.accepting, now)
  }

  private mutating func check(_ now: Instant) {
    if abortsOnProblems("at least one member rejected the configuration", now) { return }
    guard done.count == members.count else {
      if now >= stageStart + Self.checkTime {
        abort("the configuration check timed out on at least one member", doubts, now: now)
      }
      return
    }
    if terms.isCheck { return enter(.aborting(ApplyOutcome(kind: .checked, findings: findings)), now) }
    guard version.watch > .zero else { return enter(.accepting, now) }
    hasTried = true
    guard members.count > 1 else { return enter(.tryingAll, now) }
    enter(!terms.isStaged || holders.isEmpty || holders.isSuperset(of: members) ? .spreading : .tryingStandbys, now)
  }

  private mutating func watch(_ now: Instant) {
    if abortsOnProblems("the trial of the new configuration failed", now) { return }
    let length = stage == .tryingStandbys ? version.watch / 2 : version.watch
    if done.count == members.count {
      if stage == .spreading { return enter(.tryingAll, now) }
      let start = watchStart ?? now
      watchStart = start
      if members.allSatisfy({ heardAt[$0] ?? start >= start + length }) {
        return enter(stage == .tryingAll ? .accepting : .spreading, now)
      }
    }
    if now >= stageStart + length + Self.settlingTime + Self.silence {
      abort("the trial timed out before all members were healthy", doubts, now: now)
    }
  }

  private func finishAbort(_ outcome: ApplyOutcome, _ now: Instant) -> ApplyOutcome? {
    let open = members.filter { responses[$0]?.result != .done }
    // Members that were cut off respond again once their lease has run out.
    guard open.isEmpty || now >= stageStart + (hasTried ? Self.installTime : .seconds(1)) else { return nil }
    var outcome = outcome
    if hasTried {
      outcome.problems += open.map {
        "\($0): \(doubt(of: $0) ?? "it has not confirmed the undo, but will restore the previous configuration by itself")"
      }
    }
    return outcome
  }

  private func finishInstall(_ states: [NodeName: ApplyState], _ now: Instant) -> ApplyOutcome? {
    var problems: [String] = []
    var isOpen = false
    for member in members {
      let state = states[member]
      let knows = state?.committed.map { $0.id == version.id || $0.follows(version) } ?? false
      if knows, !version.members.contains(member) || state?.installed == state?.committed?.id { continue }
      let failure = knows ? state?.failure : nil
      problems.append("\(member): \(failure ?? "it has not confirmed the new version")")
      isOpen = isOpen || failure == nil
    }
    guard !isOpen || now >= stageStart + Self.installTime else { return nil }
    guard !isRecovery else {
      return ApplyOutcome(
        kind: .refused,
        summary:
          "an interrupted apply by \(version.author) had to be finished first, as version \(version.serial) "
          + "(review that version, then run your command again)"
      )
    }
    return ApplyOutcome(kind: .applied, problems: problems, findings: findings)
  }

  // MARK: Responses

  private var done: [NodeName] { members.filter { responses[$0]?.result == .done } }

  private func isMajority(_ names: [NodeName]) -> Bool { voters.allSatisfy { $0.hasMajority(in: names) } }

  private func doubt(of member: NodeName) -> String? {
    if case .pending(let reason)? = responses[member]?.result { reason } else { nil }
  }

  private var doubts: [String] {
    members.filter { !done.contains($0) }.map { "\($0): \(doubt(of: $0) ?? "it is still busy")" }
  }

  private mutating func abortsOnProblems(_ summary: String, _ now: Instant) -> Bool {
    let problems = members.flatMap { member -> [String] in
      if case .failed(let lines)? = responses[member]?.result { return lines.map { "\(member): \($0)" } }
      guard now >= heardAt[member, default: now] + Self.silence else { return [] }
      let needs =
        " (check that it has `cluster.apply: yes`, the same apply.key, and free disk space)"
      return ["\(member): it does not respond\(stage == .promising ? needs : "")"]
    }
    // Each member's own errors are worth a short wait.
    let isComplete = stage != .checking || now >= stageStart + .seconds(2) || doubts.count == failedCount
    guard !problems.isEmpty, isComplete else { return false }
    abort(summary, problems, now: now)
    return true
  }

  private var failedCount: Int { responses.values.count { if case .failed = $0.result { true } else { false } } }

  private mutating func abort(_ summary: String, _ problems: [String] = [], now: Instant) {
    let outcome = ApplyOutcome(
      kind: hasTried ? .undone : .refused, summary: summary, problems: problems, findings: findings)
    enter(.aborting(outcome), now)
  }

  private mutating func enter(_ next: Stage, _ now: Instant) {
    (stage, stageStart, watchStart, responses) = (next, now, nil, [:])
  }
}
