// The things that one hook leaves for the next. A new connection takes ten times as long as the questions that are asked over it.

internal import Kernel
internal import Primitives

final class Session {
  /// A kept connection says nothing about the postmaster, so a new one replaces it now and then.
  private static let lifetime = TimeSpan.seconds(5)
  /// A server that refuses a connection sooner is full, and does not hang.
  private static let promptRefusal = TimeSpan.seconds(1)

  private var kept: (connection: Connection, postmaster: Int32, renewAt: Instant)?
  /// Another member's server has accepted this password, so the data has it.
  var provenSecret: String?
  /// Until then clients may be waiting for this node, and housekeeping waits.
  var hurriesUntil = Instant(nanoseconds: .min)

  var isInHurry: Bool { Clock.monotonic < hurriesUntil }

  func connection(to postmaster: Int32, open: () throws(HookEnd) -> Connection) throws(HookEnd) -> Connection {
    let now = Clock.monotonic
    if kept?.postmaster != postmaster || (try? kept?.connection.ask("select")) == nil { kept = nil }
    if let kept, now < kept.renewAt || isInHurry { return kept.connection }
    let connection: Connection
    do { connection = try open() } catch {
      guard let old = kept.take(), Clock.monotonic < now + Self.promptRefusal else { throw error }
      connection = old.connection
    }
    kept = (connection, postmaster, now + Self.lifetime)
    return connection
  }
}
