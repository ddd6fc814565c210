// The failures of one group of clients since its last completed handshake.

internal import Handshakes
internal import Primitives

struct Silence: Sendable {
  /// The members evaluate their rules for this many clients at a time.
  private static let maximumAskedCount: Int = 16
  /// After this time, a client counts even if the members have not evaluated their rules for it.
  private static let longestWait: TimeSpan = .seconds(5)
  /// Further clients are not told apart.
  private static let maximumClientCount: Int = 1_024

  let began: (clock: Double, at: Instant)
  var failedAt: Instant
  private(set) var clients: Set<IPAddress> = []
  private(set) var retrying: Set<IPAddress> = []
  private(set) var attempts: Int = 0
  private var retried: Int = 0
  private(set) var asked: [IPAddress: (port: UInt16, at: Instant)] = [:]
  /// Nil until the silence has lasted.
  var finding: ClientWatch.Finding?

  init(clock: Double, now: Instant) { (began, failedAt) = ((clock, now), now) }

  /// The clients that repeat their segments, unless a flood does so by chance. Late repeats look like new attempts.
  func realCount(atLeast least: Int) -> Int { retrying.count >= least && retried * 4 >= attempts ? retrying.count : 0 }

  mutating func add(_ handshake: Handshake, of client: IPAddress, now: Instant) {
    if clients.count < Self.maximumClientCount { clients.insert(client) }
    if asked[client] == nil, asked.count < Self.maximumAskedCount { asked[client] = (handshake.target.port, now) }
    (failedAt, attempts) = (now, attempts + 1)
    guard handshake.outcome == .retried else { return }
    retried += 1
    if clients.contains(client) { retrying.insert(client) }
  }

  mutating func remove(_ client: IPAddress) {
    clients.remove(client)
    retrying.remove(client)
    asked[client] = nil
  }

  /// The asked clients by the members' rules, without those that still wait for a ruling.
  func sort(by ruling: (IPAddress, UInt16) -> ClientWatch.Ruling, now: Instant) -> (
    counted: Set<IPAddress>, barred: Set<IPAddress>
  ) {
    var (counted, barred): (Set<IPAddress>, Set<IPAddress>) = ([], [])
    for (client, question) in asked {
      switch ruling(client, question.port) {
      case .barred: barred.insert(client)
      case .pending where now - question.at < Self.longestWait: break
      case .pending, .counts: counted.insert(client)
      }
    }
    return (counted, barred)
  }
}
