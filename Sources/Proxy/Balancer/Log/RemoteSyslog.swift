// The way to the syslog server of another host. Its name is looked up again from time to time, on the log's thread.

internal import Kernel
internal import Primitives

struct RemoteSyslog {
  private static let renewal = TimeSpan.seconds(60)
  private static let retry = TimeSpan.seconds(5)

  let host: String
  let port: UInt16
  /// UDP tells of a refusal only at the next line, so `status` shows it for a while.
  var refusedAt: Instant?
  private var due = Instant(nanoseconds: 0)
  private var fault: String?
  private var hasSocket = false

  init(host: String, port: UInt16) {
    self.host = host
    self.port = port
  }

  /// Returns a socket that replaces the present one. After a failure the present one stays in use.
  mutating func connectIfDue(now: Instant) -> Int32? {
    guard now >= due else { return nil }
    let address = IPAddress(host) ?? (try? NameLookup.addresses(of: host).get())?.addresses.first
    let raw = address.map { LogTarget.connectSyslog(SocketAddress(Endpoint(address: $0, port: port))) } ?? -1
    fault = raw >= 0 ? nil : address == nil ? "the name \(host) has no usable address" : "there is no route to \(host)"
    hasSocket = hasSocket || raw >= 0
    // A look-up holds the log up, so a working socket is not renewed sooner after a failure.
    due = Clock.monotonic + (hasSocket ? Self.renewal : Self.retry)
    return raw >= 0 ? raw : nil
  }

  func failure(now: Instant) -> String? {
    fault ?? refusedAt.flatMap { now < $0 + Self.renewal ? "\(host) refuses datagrams on UDP port \(port)" : nil }
  }
}
