// Decides whether the heartbeat thread sleeps through routine heartbeats, and reads them at its next wake-up.
//
// This delays no decision. Every pass reads the sockets before it judges or sends, and dates each datagram by the kernel's stamp.
// Every other datagram rings a `HeartbeatBell`, which wakes the thread at once.

import Primitives

struct LazyReading {
  /// The kernel rings before it queues the datagram itself. So the sockets must be watched for a while after each ring.
  static let afterBell: TimeSpan = .milliseconds(50)
  /// More datagrams than this in one `floodWindow` are a flood, which could fill a socket between two wake-ups.
  static let floodCount: Int = 200
  static let floodWindow: TimeSpan = .milliseconds(20)
  static let afterFlood: TimeSpan = .seconds(10)

  private var eagerUntil: Instant = Instant(nanoseconds: .min)
  private var windowEnd: Instant = Instant(nanoseconds: .min)
  private var count: Int = 0

  func isAllowed(now: Instant) -> Bool { now >= eagerUntil }

  mutating func noteBell(now: Instant) { eagerUntil = max(eagerUntil, now + Self.afterBell) }

  /// Forged datagrams count too.
  mutating func noteDatagrams(_ received: Int, now: Instant) {
    if now >= windowEnd { (windowEnd, count) = (now + Self.floodWindow, 0) }
    count += received
    if count > Self.floodCount { eagerUntil = now + Self.afterFlood }
  }
}
