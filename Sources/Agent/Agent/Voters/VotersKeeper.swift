// Keeps the voters agreed on whose votes count (room Quorum has the rules). Where some configuration asks for a majority, every
// agent tells how it stands; the first that sees something to agree on leads a round: lease holders, then in the order of names.
// Its elector hears of each document.

package import Control
internal import Dispatch
package import Kernel
package import Primitives
package import Quorum

/// Unchecked: everything that changes is touched on `queue` only. Writes to the disk happen there too.
package final class VotersKeeper: @unchecked Sendable {
  package struct Settings: Equatable, Sendable {
    package var node: NodeName
    /// Members that vote.
    package var wanted: [NodeName]
    /// The longest that a VIP asks for; nil: none needs a majority.
    package var lease: TimeSpan?

    package init(node: NodeName, wanted: [NodeName], lease: TimeSpan?) {
      self.node = node
      self.wanted = wanted.sorted()
      self.lease = lease
    }

    package init(_ cluster: ElectorConfiguration) {
      self.init(
        node: cluster.node, wanted: cluster.members.filter { $0.role != .observer }.map(\.name),
        lease: cluster.longestLease)
    }
  }

  /// The rest of the agent. Nothing here may wait.
  package struct Surroundings: Sendable {
    /// To one other agent, or to all.
    package var send: @Sendable (VotersMessage, NodeName?) -> Void
    /// The elector goes by it from now on.
    package var adopt: @Sendable (VoterStanding) -> Void
    /// For the log of events.
    package var record: @Sendable (_ kind: String, _ cause: String) -> Void
    /// Whether the new voters know what the old ones kept about services. Asked again until it is so.
    package var isHandedOver: @Sendable (AcceptedDocument) -> Bool
    /// See `VotersStatus.grantors`.
    package var grantors: @Sendable () -> [Voter]?

    package init(
      send: @escaping @Sendable (VotersMessage, NodeName?) -> Void, adopt: @escaping @Sendable (VoterStanding) -> Void,
      record: @escaping @Sendable (_ kind: String, _ cause: String) -> Void,
      isHandedOver: @escaping @Sendable (AcceptedDocument) -> Bool = { _ in true },
      grantors: @escaping @Sendable () -> [Voter]? = { nil }
    ) {
      (self.send, self.adopt, self.record) = (send, adopt, record)
      (self.isHandedOver, self.grantors) = (isHandedOver, grantors)
    }
  }

  private static let stepInterval = TimeSpan.milliseconds(200)
  private static let tellInterval = TimeSpan.seconds(2)
  /// A node that promised a ballot leaves its leader that long. More than the wait for leases of former voters.
  private static let roundTime = LeaseLimits.longestPromise + .seconds(1)
  /// A node without a document waits so long for others that may have one before it founds one.
  private static let listening = TimeSpan.seconds(1)
  /// Between the first and the second node that may lead a round.
  private static let turn = TimeSpan.milliseconds(300)

  private let queue = DispatchQueue(label: "voters")
  private let store: VotersStore
  private let around: Surroundings
  private var settings: Settings
  private var standings: [NodeName: VotersStanding] = [:]
  /// By state folder: the highest ballot that it is known to have promised.
  private var remembered: [UInt64: Ballot] = [:]
  private var round: DocumentRound?
  private var roundEnds = Instant(nanoseconds: 0)
  /// When this node may lead a round: since when there has been something to agree on, and others have had their turn.
  private var promisedUntil = Instant(nanoseconds: 0)
  private var wantedSince: Instant?
  private var toldAt = Instant(nanoseconds: 0)
  private var told: VotersStanding?
  private var highest = Ballot.none
  private var isRunning = false
  /// A next step is scheduled. A cluster without leases takes no steps.
  private var isStepping = false
  private var foundsFrom = Instant.distantFuture
  private var complaint: String?

  /// Has the elector know what the disk says: call before it is started. Throws where the disk cannot be written.
  package init(_ settings: Settings, directory: String, _ around: Surroundings) throws(SystemError) {
    store = try VotersStore(directory: directory)
    self.settings = settings
    self.around = around
    if let lease = settings.lease { try raise(to: lease) }
    tellElector()
    followRecovery()
  }

  package var warnings: [String] { queue.sync { [store.warning, complaint].compactMap { $0 } } }

  /// The document, while a recovery is unfinished. It does not wait for the disk.
  package var recovered: VotersDocument? { store.state.recovered }

  /// Until a change is settled, a majority of the earlier list is needed too.
  package var formerVoters: [NodeName] {
    queue.sync {
      guard let document = store.state.acceptor.accepted?.document else { return [] }
      return Set((document.old + document.new).map(\.name)).subtracting(settings.wanted).sorted()
    }
  }

  /// The loss of another voter's state now could leave the earlier list without a majority for good.
  var isChanging: Bool {
    queue.sync {
      guard settings.lease != nil, let document = store.state.acceptor.accepted?.document else { return false }
      let present = Set(settings.wanted.filter { $0 == settings.node || standings[$0] != nil })
      return !document.isSettled || !present.isSubset(of: document.new.map(\.name))
    }
  }

  package func start() {
    queue.async { [self] in
      isRunning = true
      foundsFrom = Clock.monotonic + Self.listening
      step()
    }
  }
  package func stop() { queue.async { [self] in isRunning = false } }

  package func take(_ next: Settings) {
    queue.async { [self] in
      settings = next
      standings = standings.filter { next.wanted.contains($0.key) }
      attempt { if let lease = next.lease { try raise(to: lease) } }
      followRecovery()
      tellOthers()
      if !isStepping { step() }
    }
  }

  package func connected(_ peer: NodeName) { queue.async { [self] in toldAt = Instant(nanoseconds: 0) } }
  package func disconnected(_ peer: NodeName) { queue.async { [self] in standings[peer] = nil } }
  package func receive(_ message: VotersMessage, from peer: NodeName) {
    queue.async { [self] in
      attempt { try handle(message, from: peer) }
      if !isStepping { step() }
    }
  }

  // MARK: On the queue

  /// A message gets no answer if the disk refuses the change.
  private func attempt(_ body: () throws -> Void) {
    do {
      try body()
      complaint = nil
    } catch {
      complaint = "this node cannot vote: \(error)"
    }
  }

  private var isNeeded: Bool {
    settings.lease != nil || store.state.acceptor.accepted != nil || standings.values.contains { $0.lease != nil }
  }

  private func step() {
    isStepping = isRunning && isNeeded
    guard isStepping else { return }
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(Self.stepInterval.nanoseconds))) { [self] in step() }
    let now = Clock.monotonic
    if told != standing || now - toldAt >= Self.tellInterval { tellOthers() }
    attempt { try lead(now) }
  }

  private var standing: VotersStanding {
    .init(
      answer: answer, promised: store.state.acceptor.promised, lease: settings.lease, grantors: around.grantors(),
      finishedEra: store.state.finishedEra)
  }
  private var grantors: [[Voter]] { ([standing] + standings.values).compactMap(\.grantors) }
  private var answer: DocumentAnswer {
    let state = store.state
    return DocumentAnswer(
      voter: Voter(name: settings.node, folder: state.folder), accepted: state.acceptor.accepted,
      wanted: settings.wanted)
  }

  private func tellOthers() {
    let standing = standing
    told = standing
    toldAt = Clock.monotonic
    around.send(.standing(standing), nil)
  }

  private func tellElector() {
    let state = store.state
    guard let accepted = state.acceptor.accepted else { return }
    around.adopt(VoterStanding(folder: state.folder, longest: state.longestLease, accepted: accepted))
  }

  /// A recovery stays unfinished while the disk refuses its end.
  private func followRecovery(finishedElsewhere: UInt32? = nil) {
    var era: UInt32 = finishedElsewhere ?? 0
    if let accepted = store.state.acceptor.accepted, accepted.document.isSettled,
      accepted.document.new.map(\.name) == settings.wanted
    {
      era = max(era, accepted.ballot.era)
    }
    if era > store.state.finishedEra ?? 0 { try? store.update { $0.finishedEra = era } }
  }

  /// From here on this voter may grant leases that are as long. The disk knows it first, for the quiet time of the next life.
  private func raise(to lease: TimeSpan) throws(SystemError) {
    guard lease > store.state.longestLease, lease <= LeaseLimits.longest else { return }
    try store.update { $0.longestLease = lease }
    tellElector()
  }

  private func handle(_ message: VotersMessage, from peer: NodeName) throws(SystemError) {
    let now = Clock.monotonic
    switch message {
    case .standing(let standing): try hear(standing, from: peer)
    case .prepare(let ballot):
      guard ballot > store.state.acceptor.promised else {
        around.send(.refused(promised: store.state.acceptor.promised), peer)
        return
      }
      try store.update { _ = $0.acceptor.prepare(ballot) }
      round = nil
      promisedUntil = now + Self.roundTime
      around.send(.answer(ballot, answer), peer)
    case .answer(let ballot, let answer):
      guard answer.voter.name == peer, ballot == round?.ballot, !isOutlived(answer.voter.folder, at: ballot) else {
        return
      }
      round?.handle(answer)
      try decide(now)
    case .refused(let promised): highest = max(highest, promised)
    case .accept(let proposal): try accept(proposal)
    case .outlived(let folder):
      guard folder == store.state.folder else { return }
      // As after a wiped disk: the others take the new folder into the document.
      try store.update { $0 = VotersState(folder: .random(in: 1 ... .max), longestLease: $0.longestLease) }
      around.record(
        "warning",
        "\(peer) reports that this node's state directory is stale (from a backup?): rejoining as a new voter")
      tellOthers()
    }
  }

  private func hear(_ standing: VotersStanding, from peer: NodeName) throws(SystemError) {
    let voter = standing.answer.voter
    guard voter.name == peer else { return }
    if standing.promised < remembered[voter.folder] ?? .none {
      standings[peer] = nil
      around.send(.outlived(folder: voter.folder), peer)
      return
    }
    remembered[voter.folder] = standing.promised
    if standings[peer] == nil { toldAt = Instant(nanoseconds: 0) }
    standings[peer] = standing
    highest = max(highest, standing.promised)
    if let lease = standing.lease { try raise(to: lease) }
    if let accepted = standing.answer.accepted { try accept(accepted) }
    followRecovery(finishedElsewhere: standing.finishedEra)
  }

  /// An answer must rest on what the folder promised before.
  private func isOutlived(_ folder: UInt64, at ballot: Ballot) -> Bool {
    let before = remembered[folder] ?? .none
    remembered[folder] = max(before, ballot)
    return before > ballot
  }

  private func accept(_ proposal: AcceptedDocument) throws(SystemError) {
    let acceptor = store.state.acceptor
    guard proposal.ballot > acceptor.accepted?.ballot ?? .none, proposal.ballot >= acceptor.promised else { return }
    try store.update { _ = $0.acceptor.accept(proposal) }
    if acceptor.accepted?.document != proposal.document {
      around.record("voters", proposal.document.words)
    }
    tellElector()
    followRecovery()
    tellOthers()
  }

  // MARK: Rounds

  /// Begins a round where one would get on, or goes on with it.
  private func lead(_ now: Instant) throws(SystemError) {
    if round != nil {
      try decide(now)
      if now >= roundEnds { round = nil }
      return
    }
    guard store.state.acceptor.accepted != nil || now >= foundsFrom, hasProspects(now) else {
      wantedSince = nil
      return
    }
    let since = wantedSince ?? now
    wantedSince = since
    // Voters refuse a holder whose document is older than theirs. The leader stores it first, so a slow disk costs it no lease.
    let place = { (one: VotersStanding) in (one.grantors == nil ? 1 : 0, one.answer.voter.name) }
    let before = standings.values.count { place($0) < place(standing) }
    guard now >= promisedUntil, now >= since + Self.turn * Int64(before) else { return }
    let folder = store.state.folder
    let above = highest
    var ballot = Ballot.none
    try store.update { ballot = $0.acceptor.begin(proposer: folder, above: above) }
    round = DocumentRound(ballot: ballot)
    roundEnds = now + Self.roundTime
    wantedSince = now + Self.roundTime
    round?.handle(answer)
    around.send(.prepare(ballot), nil)
    // A voter may be alone.
    try decide(now)
  }

  /// The others' last reports serve as answers here, so that nothing is promised in vain.
  private func hasProspects(_ now: Instant) -> Bool {
    var trial = DocumentRound(ballot: Ballot(era: .max))
    trial.handle(answer)
    for name in standings.keys.sorted() { if let standing = standings[name] { trial.handle(standing.answer) } }
    switch trial.decide(now: now, grantors: grantors) {
    case .wait, .settled: return false
    case .waitUntil, .propose: return true
    }
  }

  private func decide(_ now: Instant) throws(SystemError) {
    guard let decision = round?.decide(now: now, grantors: grantors) else { return }
    switch decision {
    // The answer of a node that is to be taken in may still come.
    case .wait, .waitUntil, .settled: return
    case .propose(let proposal):
      round = nil
      if let accepted = store.state.acceptor.accepted, !accepted.document.isSettled, proposal.document.isSettled,
        !around.isHandedOver(accepted)
      {
        wantedSince = now
        return
      }
      // The next round finds out whether it was chosen.
      wantedSince = nil
      try accept(proposal)
      around.send(.accept(proposal), nil)
    }
  }
}

extension VotersDocument {
  /// For the log: `n1, n2, n3 vote`.
  var words: String {
    let names = { (list: [Voter]) in list.map(\.name.text).joined(separator: ", ") }
    return isSettled ? "the voters are \(names(new))" : "the voters are changing from \(names(old)) to \(names(new))"
  }
}
