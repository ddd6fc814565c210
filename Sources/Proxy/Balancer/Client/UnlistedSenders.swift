// The warning about peers that a bind has closed because they are not among its PROXY senders.

internal import Primitives
internal import Synchronization

final class UnlistedSenders: Sendable {
  private struct Closing {
    let peer: IPAddress
    let port: UInt16
    let at: Instant
  }

  /// A warning stays for its whole span, so that peers cannot flood the log with new ones.
  private static let warningSpan: TimeSpan = .seconds(60)

  private let last: Mutex<Closing?> = Mutex(nil)

  /// `first` are up to six bytes that have arrived already. A peer that sends anything but a header is no proxy.
  func note(_ peer: IPAddress, port: UInt16, first: UnsafeBufferPointer<UInt8>, now: Instant) {
    guard "PROXY ".utf8.starts(with: first) || "\r\n\r\n\0\r".utf8.starts(with: first) else { return }
    last.withLock { last in
      if last.map({ now - $0.at >= Self.warningSpan }) ?? true { last = Closing(peer: peer, port: port, at: now) }
    }
  }

  func warning(now: Instant) -> String? {
    guard let last: Closing = last.withLock({ $0 }), now - last.at < Self.warningSpan else { return nil }
    return "port \(last.port) has closed a connection from \(last.peer), which is not among its PROXY senders "
      + "(if that is your proxy, add it to the bind's proxy_from)"
  }
}
