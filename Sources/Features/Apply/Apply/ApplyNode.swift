// One member in the agreement on configurations, as a value that the agent and the simulator drive alike.

package import Primitives

package struct ApplyNode: Sendable {
  package struct Surroundings: Equatable, Sendable {
    /// Of the running configuration, or of a recovery.
    package var voters: [NodeName]
    /// The other members whose agents are connected.
    package var reachable: Set<NodeName>
    package var isHolder: Bool
    /// The running file is not that of the installed version.
    package var isEdited: Bool
    /// `voters` come from a recovery, and hold whatever the versions say.
    package var isRecovering: Bool = false
    /// While a recovery ends, a majority of these is needed too.
    package var formerVoters: [NodeName] = []

    package init(voters: [NodeName] = [], reachable: Set<NodeName> = [], isHolder: Bool = false, isEdited: Bool = false)
    {
      (self.voters, self.reachable, self.isHolder, self.isEdited) = (voters, reachable, isHolder, isEdited)
    }
  }

  package enum Event: Sendable {
    /// Comes about once a second, and at least twice a second while `isBusy`.
    case tick(Surroundings)
    case message(ApplyMessage, from: NodeName)
    /// The version is made from `heads`. Each proposal gets one `finish`, and the caller makes one at a time.
    case propose(Version, ApplyTerms)
    case done(ApplyJob.Result)
  }

  package enum Effect: Equatable, Sendable {
    /// Comes first. If it fails, the shell drops the other effects and keeps the node as it was before the event.
    case store(ApplyRecord)
    case send(ApplyMessage, to: NodeName)
    case start(ApplyJob)
    case finish(ApplyOutcome)
  }

  private static let requestInterval = TimeSpan.milliseconds(400)
  private static let stateInterval = TimeSpan.seconds(2)
  /// One event causes this many steps at most; the next tick goes on.
  private static let maximumStepCount = 16

  package let name: NodeName
  private var surroundings = Surroundings()
  private var participant: Participant
  private var run: (coordinator: Coordinator, isAsked: Bool)?
  private var lastStates: [NodeName: ApplyState] = [:]
  private var sentRequests: [NodeName: (request: ApplyRequest, at: Instant)] = [:]
  private var sentState: (state: ApplyState, to: Set<NodeName>, at: Instant)?
  private var recoverAt = Instant.distantFuture
  private var effects: [Effect] = []

  package init(name: NodeName, record: ApplyRecord) {
    self.name = name
    participant = Participant(record: record)
  }

  package var record: ApplyRecord { participant.record }
  package var isInTrial: Bool { participant.isInTrial }

  /// A run, a vote or an installation is under way, so its timers need frequent ticks.
  package func isBusy(now: Instant) -> Bool {
    run != nil || isInTrial || record.accepted != nil || record.committed != nil && !record.isCurrent
      || participant.coordinator(now: now) != nil
  }

  /// The reason why a job has been failing for a while.
  package func lastingObstacle(now: Instant) -> String? {
    now - participant.obstacleSince >= .seconds(30) ? participant.obstacle : nil
  }

  /// The version that has failed here, and that another member has installed. It no longer counts once both run edited files.
  package func missedVersion(now: Instant) -> Version? {
    guard !record.isCurrent, record.failure ?? lastingObstacle(now: now) != nil else { return nil }
    let ahead = states.values.filter { $0.installed == record.committed?.id }
    return ahead.contains { !$0.isEdited || !surroundings.isEdited } ? record.committed : nil
  }

  /// Of the reachable members.
  package var states: [NodeName: ApplyState] { lastStates.filter { surroundings.reachable.contains($0.key) } }

  package var conflicting: [NodeName] {
    states.filter { $0.value.committed?.conflicts(with: record.committed) == true }.keys.sorted()
  }

  /// A majority of the voters is reachable, no vote is open, and all reachable members run one committed version.
  package var isSettled: Bool {
    record.committed != nil && record.isCurrent && record.accepted == nil
      && hasMajority
      && surroundings.reachable.allSatisfy {
        lastStates[$0]?.isCurrent == true && lastStates[$0]?.committed == record.committed
      }
  }

  /// The versions that a new one has to replace.
  package var heads: [Version] {
    ([record.committed] + conflicting.map { lastStates[$0]?.committed }).compactMap(\.self)
  }

  package mutating func handle(_ event: Event, now: Instant) -> [Effect] {
    let before = record
    switch event {
    case .tick(let next): surroundings = next
    case .message(let message, let peer): receive(message, from: peer, now)
    case .propose(let version, let terms): propose(version, terms, now)
    case .done(let result):
      participant.finish(result, now: now)
      if let response = participant.respond() { send(.response(response), to: response.ballot.node, now) }
    }
    recover(now)
    coordinate(now)
    if let job = participant.nextJob(now: now) { effects.append(.start(job)) }
    tellState(now)
    return (record == before ? [] : [.store(record)]) + exchange(&effects, with: [])
  }

  // MARK: Messages

  private mutating func receive(_ message: ApplyMessage, from peer: NodeName, _ now: Instant) {
    switch message {
    case .state(let state):
      lastStates[peer] = state
      participant.learn(state.committed, isRunElsewhere: state.isCurrent)
    case .request(let request):
      guard request.ballot.node == peer else { return }
      send(.response(participant.receive(request, now: now)), to: peer, now)
    case .response(let response): run?.coordinator.receive(response, from: peer, now: now)
    }
  }

  private mutating func send(_ message: ApplyMessage, to peer: NodeName, _ now: Instant) {
    if peer == name { receive(message, from: name, now) } else { effects.append(.send(message, to: peer)) }
  }

  private var state: ApplyState {
    ApplyState(
      committed: record.committed, installed: record.installed, failure: record.failure,
      ballotNumber: record.promised?.number ?? 0, isEdited: surroundings.isEdited, isHolder: surroundings.isHolder)
  }

  private mutating func tellState(_ now: Instant) {
    let (state, peers) = (state, surroundings.reachable)
    if let sent = sentState, sent.state == state, sent.to == peers, now < sent.at + Self.stateInterval { return }
    sentState = (state, peers, now)
    effects += peers.sorted().map { .send(.state(state), to: $0) }
  }

  // MARK: Runs

  /// A member that does not run the committed version goes by that version's list.
  private var voters: [NodeName] {
    (record.isBehind && !surroundings.isRecovering ? record.committed?.voters : nil) ?? surroundings.voters
  }

  private var hasMajority: Bool { voters.hasMajority(in: members) && hasFormerMajority }
  private var hasFormerMajority: Bool {
    surroundings.formerVoters.isEmpty || surroundings.formerVoters.hasMajority(in: members)
  }

  private var members: [NodeName] { surroundings.reachable.union([name]).sorted() }

  private mutating func propose(_ version: Version, _ terms: ApplyTerms, _ now: Instant) {
    let present = voters.filter(members.contains)
    // Two survivors of a recovery must not each commit alone.
    let mayLack = voters.count < 3 && !surroundings.isRecovering
    var refusal = ApplyOutcome(kind: .refused)
    if let other = run == nil ? participant.coordinator(now: now) : name {
      refusal.summary = "another apply is under way, started on \(other)"
    } else if !version.follows(record.committed) {
      refusal.summary = "another configuration change was committed in the meantime (try again)"
    } else if !conflicting.isEmpty, !terms.isForced {
      refusal.summary = "this member and \(conflicting.map(\.text).shortList) have committed different configurations"
      refusal.override = "--force"
    } else if 2 * present.count <= voters.count, !(mayLack && terms.allowsMissing && !present.isEmpty) {
      let missing = voters.filter { !present.contains($0) }.map(\.text).shortList
      refusal.summary = "apply needs \(mayLack ? "all" : "a majority of the") voters, but cannot reach \(missing)"
      refusal.override = mayLack ? "--allow-missing" : nil
    } else if !hasFormerMajority {
      let missing: String = surroundings.formerVoters.filter { !members.contains($0) }.map(\.text).shortList
      refusal.summary = "the voters are changing after a recovery, so apply needs \(missing)"
    } else {
      return begin(version, terms, voters: mayLack ? present : voters, isAsked: true, now)
    }
    effects.append(.finish(refusal))
  }

  /// A vote without an outcome may have had a majority, so somebody has to finish it. Members take turns by name.
  private mutating func recover(_ now: Instant) {
    guard let vote = record.accepted, run == nil, participant.coordinator(now: now) == nil else {
      recoverAt = .distantFuture
      return
    }
    recoverAt = min(recoverAt, now + .seconds(1 + Int64(members.count { $0 < name })))
    guard now >= recoverAt, hasMajority else { return }
    begin(vote.version, ApplyTerms(), voters: voters, isAsked: false, now)
  }

  private mutating func begin(
    _ version: Version, _ terms: ApplyTerms, voters: [NodeName], isAsked: Bool, _ now: Instant
  ) {
    let all = states.merging([name: state]) { $1 }
    let ballot = ApplyRecord.Ballot(number: (all.values.map(\.ballotNumber).max() ?? 0) &+ 1, node: name)
    participant.record.promised = ballot
    let coordinator = Coordinator(
      version, ballot: ballot, base: record.committed, terms: terms,
      voters: [voters] + [surroundings.formerVoters].filter { !$0.isEmpty }, members: members,
      holders: Set(all.filter(\.value.isHolder).keys), isRecovery: !isAsked, now: now)
    run = (coordinator, isAsked)
  }

  private mutating func coordinate(_ now: Instant) {
    for _ in 0..<Self.maximumStepCount {
      guard var coordinator = run?.coordinator else { return }
      let step = coordinator.advance(record.committed, states: lastStates.merging([name: state]) { $1 }, now: now)
      run?.coordinator = coordinator
      participant.learn(step.committed)
      if let outcome = step.outcome {
        if run?.isAsked == true { effects.append(.finish(outcome)) }
        (run, sentRequests) = (nil, [:])
        return
      }
      let due = coordinator.requests.filter { request, member in
        sentRequests[member].map { $0.request != request || now >= $0.at + Self.requestInterval } ?? true
      }
      for (request, member) in due {
        sentRequests[member] = (request, now)
        send(.request(request), to: member, now)
      }
      if due.isEmpty { return }
    }
  }
}

extension [NodeName] {
  func hasMajority(in present: [NodeName]) -> Bool { 2 * count(where: present.contains) > count }
}
