// The report as JSON, which hooks print and the agent reads, and as agents tell it each other. Of a hook the exit status says
// whether the copy is fit.

internal import Primitives

extension CopyReport: Codable {
  private enum Key: String, CodingKey {
    case role, identity, position, applied, history, start, copies, streaming, reason, fit, pid, alone
    case committed, required, detached, delayed, ahead, transfer, unreachable
    case needsTransfer = "needs_transfer"
    case replayDelay = "replay_delay"
    case rolledBack = "rolled_back"
    case userData = "user_data"
    case ownWrites = "own_writes"
  }
  private struct Part: Codable {
    /// Empty: nobody marked it.
    var term: String
    var start: UInt64
  }

  package func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: Key.self)
    try container.encode(role.rawValue, forKey: .role)
    try container.encodeIfPresent(history?.identity, forKey: .identity)
    // Null says "unknown", which is not the same as "nothing".
    try container.encode(history.map { [$0.end] }, forKey: .position)
    try container.encodeIfPresent(history?.applied, forKey: .applied)
    let parts = history?.stretches.map { Part(term: $0.term?.description ?? "", start: $0.start) }
    try container.encodeIfPresent(parts, forKey: .history)
    try container.encode(holdsUserData, forKey: .userData)
    try container.encode(start, forKey: .start)
    if role == .leader {
      try container.encode(Dictionary(uniqueKeysWithValues: flushed.map { ($0.key.text, $0.value) }), forKey: .copies)
    }
    if role == .follower { try container.encode(isStreaming, forKey: .streaming) }
    try container.encodeIfPresent(process, forKey: .pid)
    if commitsAlone { try container.encode(true, forKey: .alone) }
    try container.encodeIfPresent(committed, forKey: .committed)
    try container.encodeIfPresent(required, forKey: .required)
    if !unreachable.isEmpty { try container.encode(unreachable.sorted(), forKey: .unreachable) }
    try container.encodeIfPresent(transfer, forKey: .transfer)
    try container.encodeIfPresent(hasOwnWrites, forKey: .ownWrites)
    for (key, flag) in Self.flags where self[keyPath: flag] { try container.encode(true, forKey: key) }
    if !isFit { try container.encode(false, forKey: .fit) }
    if !reason.isEmpty { try container.encode(reason, forKey: .reason) }
  }

  package init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: Key.self)
    let name = try container.decode(String.self, forKey: .role)
    guard let role = Role(rawValue: name) else {
      throw DecodingError.dataCorruptedError(
        forKey: .role, in: container,
        debugDescription: "'role' must be leader, follower, stopped or none, not '\(name)'")
    }
    var flushed: [NodeName: UInt64] = [:]
    for (name, end) in try container.decodeIfPresent([String: UInt64].self, forKey: .copies) ?? [:] {
      if let node = NodeName(name) { flushed[node] = end }
    }
    var history: History?
    if let end = try Self.position(in: container) {
      history = History(
        identity: try container.decodeIfPresent(String.self, forKey: .identity) ?? "",
        stretches: try Self.stretches(in: container), end: end,
        applied: try container.decodeIfPresent(UInt64.self, forKey: .applied))
    }
    self.init(
      role: role, history: history, holdsUserData: try container.decodeIfPresent(Bool.self, forKey: .userData) ?? true,
      isFit: try container.decodeIfPresent(Bool.self, forKey: .fit) ?? true,
      start: try container.decodeIfPresent(String.self, forKey: .start) ?? "", flushed: flushed,
      isStreaming: try container.decodeIfPresent(Bool.self, forKey: .streaming) ?? false,
      reason: try container.decodeIfPresent(String.self, forKey: .reason) ?? "",
      process: try container.decodeIfPresent(Int32.self, forKey: .pid))
    commitsAlone = try container.decodeIfPresent(Bool.self, forKey: .alone) ?? false
    committed = try container.decodeIfPresent(UInt64.self, forKey: .committed)
    required = try container.decodeIfPresent(UInt64.self, forKey: .required)
    unreachable = try container.decodeIfPresent(Set<NodeName>.self, forKey: .unreachable) ?? []
    transfer = try container.decodeIfPresent(String.self, forKey: .transfer)
    hasOwnWrites = try container.decodeIfPresent(Bool.self, forKey: .ownWrites)
    for (key, flag) in Self.flags {
      self[keyPath: flag] = try container.decodeIfPresent(Bool.self, forKey: key) ?? false
    }
  }

  private static var flags: [(Key, WritableKeyPath<CopyReport, Bool>)] {
    [
      (.detached, \.isDetached), (.delayed, \.isDelayed), (.ahead, \.isAhead), (.rolledBack, \.isRolledBack),
      (.needsTransfer, \.needsTransfer), (.replayDelay, \.hasReplayDelay),
    ]
  }

  /// A number alone will do.
  private static func position(in container: KeyedDecodingContainer<Key>) throws -> UInt64? {
    if let end = try? container.decode(UInt64.self, forKey: .position) { return end }
    return try container.decodeIfPresent([UInt64].self, forKey: .position)?.last
  }

  /// Also as `5.n1@0 7.n2@4711`, which a script can keep as it is.
  private static func stretches(in container: KeyedDecodingContainer<Key>) throws -> [Stretch] {
    guard let text = try? container.decode(String.self, forKey: .history) else {
      let parts = try container.decodeIfPresent([Part].self, forKey: .history) ?? []
      return parts.isEmpty
        ? [Stretch(term: nil, start: 0)] : parts.map { Stretch(term: Term($0.term), start: $0.start) }
    }
    let stretches = try text.split(separator: " ").map { word in
      let parts = word.split(separator: "@")
      guard parts.count == 2, let start = UInt64(parts[1]), parts[0] == "-" || Term(parts[0]) != nil else {
        throw DecodingError.dataCorruptedError(
          forKey: .history, in: container,
          debugDescription: "'\(word)' in 'history' is not TERM@POSITION, such as 5.n1@0")
      }
      return Stretch(term: Term(parts[0]), start: start)
    }
    // Data before the first known stretch is older than the first leader.
    return stretches.first?.start == 0 ? stretches : [Stretch(term: nil, start: 0)] + stretches
  }
}
