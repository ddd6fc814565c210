// Checks of databases that need no password: the opening of each protocol, and the verdict on the server's reply.

package import Control
package import Health

package struct DatabaseGreeting {
  private static let mostPackets = 16
  private let database: HealthCheckConfiguration.Database
  private let user: String?

  package init(_ database: HealthCheckConfiguration.Database, user: String?) {
    (self.database, self.user) = (database, user)
  }

  package var message: [UInt8] {
    switch database {
    case .redis: return Array("*1\r\n$4\r\nPING\r\n".utf8)
    case .postgresql:
      // A StartupMessage of protocol 3.0.
      let body: [UInt8] = [0, 3, 0, 0] + Array("user\0\(user ?? "postgres")\0\0".utf8)
      return [0, 0, 0, UInt8(clamping: body.count + 4)] + body
    case .mysql:
      // MySQL blocks a host that often leaves without a login, so even a check without a user attempts one.
      var login: [UInt8] = [0, 0x82, 0x08, 0, 0, 0, 0, 1, 33]
      login += [UInt8](repeating: 0, count: 23) + Array("\(user ?? "afloat")\0\0mysql_native_password\0".utf8)
      return [UInt8(clamping: login.count), 0, 0, 1] + login
    }
  }

  /// The messages that follow `message`, as far as the reply has come. An abandoned login would count against this host.
  package func laterMessages(after reply: [UInt8]) -> [[UInt8]] {
    guard database == .mysql else { return [] }
    return Self.packets(in: reply[...]).dropFirst().compactMap { packet in
      switch packet.body.first {
      case 0: [1, 0, 0, 0, 1]  // COM_QUIT
      case 0xff: nil
      default: [0, 0, 0, packet.number &+ 1]  // Another method gets the empty password too.
      }
    }
  }

  /// Nil while more of the reply is needed. `took` is the check's time in words.
  package func outcome(of reply: [UInt8], ended: Bool, took: String) -> CheckOutcome? {
    let passed = CheckOutcome.success("answered in \(took)")
    let found =
      switch database {
      case .redis: redis(reply[...], passed)
      case .postgresql: postgresql(reply[...], passed)
      case .mysql: mysql(reply[...], passed)
      }
    return found ?? (ended ? .failure("the connection was closed before a \(database.rawValue) greeting") : nil)
  }

  private var stranger: CheckOutcome { .failure("the server does not speak the \(database.rawValue) protocol") }

  private func refusal(_ text: ArraySlice<UInt8>) -> CheckOutcome {
    .failure("\(database.rawValue) says: \(Excerpt.of(text))")
  }

  private func redis(_ reply: ArraySlice<UInt8>, _ passed: CheckOutcome) -> CheckOutcome? {
    guard let end = reply.firstIndex(of: 10) else { return nil }
    if reply.starts(with: "+PONG\r\n".utf8) { return passed }
    return reply.first == UInt8(ascii: "-") ? refusal(reply[1..<end]) : stranger
  }

  private func postgresql(_ reply: ArraySlice<UInt8>, _ passed: CheckOutcome) -> CheckOutcome? {
    guard reply.count >= 9 else { return nil }
    // The method `trust` may find later that the role cannot log in. The server works nonetheless.
    if reply.starts(with: "R\0\0".utf8) { return passed }
    guard reply.starts(with: "E\0\0".utf8) else { return stranger }
    guard reply.count > Int(reply[3]) << 8 | Int(reply[4]) else { return nil }
    let fields = reply[5...].split(separator: 0)
    // Without a user of its own, a refusal by pg_hba.conf still shows that the server accepts connections.
    if user == nil, fields.contains(where: { $0.starts(with: "C28".utf8) }) { return passed }
    return refusal(fields.first { $0.first == UInt8(ascii: "M") }?.dropFirst() ?? [])
  }

  private func mysql(_ reply: ArraySlice<UInt8>, _ passed: CheckOutcome) -> CheckOutcome? {
    if reply.count >= 4, reply[2] != 0 || reply[3] != 0 { return stranger }
    let bodies = Self.packets(in: reply).map(\.body)
    guard let greeting = bodies.first else { return nil }
    if greeting.first == 0xff { return refusal(greeting.dropFirst(3)) }
    guard greeting.first == 10 else { return stranger }
    guard let result = bodies.first(where: { $0.first == 0 || $0.first == 0xff }) else { return nil }
    // The error's number comes first, and then perhaps "#" with the SQL state.
    let text = result.dropFirst(result.dropFirst(3).first == UInt8(ascii: "#") ? 9 : 3)
    return user != nil && result.first == 0xff ? refusal(text) : passed
  }

  /// The complete packets of MySQL's protocol.
  private static func packets(in reply: ArraySlice<UInt8>) -> [(number: UInt8, body: ArraySlice<UInt8>)] {
    var rest = reply
    var packets: [(number: UInt8, body: ArraySlice<UInt8>)] = []
    while packets.count < mostPackets {
      let count = rest.prefix(3).reversed().reduce(0) { $0 << 8 | Int($1) }
      guard rest.count >= 4 + count else { break }
      packets.append((rest[rest.startIndex + 3], rest.dropFirst(4).prefix(count)))
      rest = rest.dropFirst(4 + count)
    }
    return packets
  }
}
