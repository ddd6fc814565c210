// The comparison of the replica here with another member's server: by the marks, and by the content of the WAL.

internal import Primitives
internal import Services

/// The last two WAL pages before a position, since the last may be nearly empty. Marks cannot tell a term's two histories apart.
struct WALSample: Sendable {
  private let start: UInt64
  private let bytes: [UInt8]
  private let segmentSize: UInt64

  /// Nil if the segment is gone.
  init?(before position: UInt64, in wal: WALDirectory) {
    let (size, pageSize) = (wal.segmentSize, WALDirectory.pageSize)
    let last = (max(position, 1) - 1) / pageSize * pageSize
    guard let segment = wal.segments.last(where: { $0.name.hasSuffix(Segment.number(of: last, size: size)) }) else {
      return nil
    }
    // A switch of segments leaves the remaining pages empty.
    var (written, empty) = (segment.start(size: size), last + pageSize)
    while empty - written > pageSize {
      let middle = written + (empty - written) / pageSize / 2 * pageSize
      if wal.page(at: middle, in: segment, size: size) == nil { empty = middle } else { written = middle }
    }
    guard let page = wal.page(at: written, in: segment, size: size), position > written else { return nil }
    let earlier: [UInt8] = written % size == 0 ? [] : wal.page(at: written - pageSize, in: segment, size: size) ?? []
    (start, bytes, segmentSize) = (
      written - UInt64(earlier.count), earlier + page.prefix(Int(position - written)), size
    )
  }

  /// Nil if the other server lacks the segment, or has created it anew with zeros after somebody removed it.
  func matches(_ remote: Connection) throws(HookEnd) -> Bool? {
    let found = try remote.values(
      """
      select encode(pg_read_binary_file('pg_wal/' || max(name collate "C"), \(start % segmentSize), \(bytes.count), true), 'hex')
      from pg_ls_waldir() where name ~ '^[0-9A-F]{8}\(Segment.number(of: start, size: segmentSize))$'
      having encode(pg_read_binary_file('pg_wal/' || max(name collate "C"), 0, 2, true), 'hex') <> '0000'
      """)
    return found.first.flatMap { Hexadecimal.bytes($0) }.map { $0 == bytes }
  }
}

struct LocalReplica: Sendable {
  enum Relation: Sendable {
    case canFollow
    case foreign
    case diverged
    /// It has complete records that the leader wrote, and has lost.
    case ahead
    /// The leader has removed WAL that the replica lacks.
    case tooOld
  }

  let history: History
  /// Before the end of the last replayed record.
  private let sample: WALSample?
  /// An operator has given up the writes of its terms that the leader lacks.
  private let isLossAccepted: Bool
  /// It has complete records beyond the replayed ones.
  private let isDelayed: Bool
  private let wal: WALDirectory

  init(_ history: History, _ wal: WALDirectory, isDelayed: Bool, lossAccepted: Term?) {
    self.history = history
    self.isDelayed = isDelayed
    self.wal = wal
    isLossAccepted = lossAccepted.map(history.predates) ?? false
    sample = WALSample(before: history.applied, in: wal)
  }

  /// Read `other` after this replica, since a leader goes on writing.
  func relation(to peer: Peer, _ other: ServerState, _ remote: Connection) throws(HookEnd) -> Relation {
    guard history.identity == other.identity else { return .foreign }
    let there = other.history
    guard other.isLeader else {
      // The other server's next timeline may get the number of one here, and PostgreSQL would then stream on top of other data.
      if history.stretches.last != there.stretches.last, there.isPrefix(of: history) {
        throw .tryAgain("\(peer.name) is not the leader yet")
      }
      // A follower there is about to lead, and may have yet to receive or to replay what is here.
      guard history.isPrefix(of: there) || there.isPrefix(of: history) else { return .diverged }
      // A restored primary has the same marks and other content. A receiver would overwrite the evidence of that.
      let shared = history.applied <= other.end ? sample : WALSample(before: other.end, in: wal)
      if try shared?.matches(remote) == false {
        throw .tryAgain(
          "the WAL on \(peer.name) differs from this node's; waiting for \(peer.name) to become the leader, to compare again"
        )
      }
      return .canFollow
    }
    if other.marks.fork(of: history) != nil { return .diverged }
    let isPresentTerm = history.stretches.last == there.stretches.last
    // A restored leader may differ only in the WAL that waits for its replay here.
    let end: UInt64 = isDelayed && isPresentTerm ? history.end : history.applied
    var hasMore: Bool = end > other.end
    if !hasMore, end > history.applied { hasMore = try WALSample(before: end, in: wal)?.matches(remote) == false }
    // A standby from before the first start has no marks, so the content decides alone.
    if try hasMore ? false : sample?.matches(remote) ?? history.isPrefix(of: there) {
      return try RemoteWAL(remote, from: history.end).serves(wal) ? .canFollow : .tooOld
    }
    // The leader itself wrote this term, the marks agree, and the data does not.
    let wasLost = history.stretches.last?.term?.node == peer.name && (isPresentTerm || history.isPrefix(of: there))
    return wasLost && !isLossAccepted ? .ahead : .diverged
  }
}

extension DebianCluster {
  func localReplica(_ report: CopyReport) -> LocalReplica? {
    report.history.map { LocalReplica($0, wal, isDelayed: report.isDelayed, lossAccepted: terms.lossAccepted) }
  }

  /// True until an operator accepts the loss, or another node leads.
  func isAhead(of leader: Peer) -> Bool {
    guard state.aheadOf == leader.name.text, let term = state.aheadTerm.flatMap({ Term($0) }) else { return false }
    return terms.lossAccepted.map { $0 <= term } ?? true
  }

  /// Returns the relation that counts.
  func remember(_ relation: LocalReplica.Relation, of replica: LocalReplica, to leader: Peer) -> LocalReplica.Relation {
    if relation == .ahead, let term = replica.history.stretches.compactMap(\.term).last {
      try? stateFile.update { ($0.aheadOf, $0.aheadTerm) = (leader.name.text, term.description) }
    }
    if relation == .canFollow, replica.history.applied == session.unreplayableAt { return .tooOld }
    return relation != .canFollow && isAhead(of: leader) ? .ahead : relation
  }

  func forgetBeingAhead() { try? stateFile.update { ($0.aheadOf, $0.aheadTerm) = (nil, nil) } }
}
