// Collects the fields of one header block and writes them as lines of HTTP/1.1, which then pass the strict parser like any others.
// libnghttp2 has checked names and values before. No byte that could end a line gets through here even if it had not.

internal import HTTP1

struct HeadAssembly {
  enum Verdict { case taken, malformed, bomb }

  /// Fields beyond the limit are dropped. With this many dropped bytes even decoding them costs too much.
  private static let largestSurplusByteCount = 256 * 1024

  /// The usual bytes of a request's head beside its fields: the version, "host", "cookie" and the framing.
  private static let addedByteCount = 64

  /// Places in `values`.
  private struct Pseudo {
    var method = 0..<0
    var path = 0..<0
    var authority = 0..<0
    var status = 0..<0
  }

  /// The meaning of the fields so far.
  struct Facts {
    var byteCount = 0
    /// -1: none is declared.
    var length: Int64 = -1
    var announcesTrailers = false
    var isCall = false
    var hasPriority = false
    var namesWebSocket = false
  }

  private var pseudo = Pseudo()
  private var values = ByteQueue()
  private var lines = ByteQueue()
  private var cookies = ByteQueue()
  private(set) var facts = Facts()
  let limit: Int

  init(limit: Int) { self.limit = limit }

  var isTooLarge: Bool { values.count + lines.count + cookies.count > limit }
  var method: Text { values.text.part(pseudo.method) }
  var status: Int { Int(values.text.part(pseudo.status).decimal) }
  var isWebSocket: Bool { facts.namesWebSocket && method.spells("connect") }

  mutating func clear(_ hub: HTTP2Hub) {
    values.clear(hub)
    lines.clear(hub)
    cookies.clear(hub)
    (pseudo, facts) = (Pseudo(), Facts())
  }

  mutating func free(_ hub: HTTP2Hub) {
    values.free(hub)
    lines.free(hub)
    cookies.free(hub)
    pseudo = Pseudo()
  }

  /// The field that passes `limit` is still kept, so that the parser finds the head too large. So are later pseudo-fields,
  /// which make the request line.
  mutating func take(name: Text, value: Text, _ hub: HTTP2Hub) -> Verdict {
    facts.byteCount += name.count + value.count + 4
    if facts.byteCount > limit + Self.largestSurplusByteCount { return .bomb }
    if isTooLarge && name.first != 58 { return .taken }
    guard !name.isEmpty, value.place(of: 13) == nil, value.place(of: 10) == nil else { return .malformed }
    if name[0] == 58 { return takePseudo(name, value, hub) }
    guard name.allSatisfy({ $0 > 32 && $0 != 58 }) else { return .malformed }
    let value = value.trimmed
    switch name.count {
    case 4 where name.spells("host"):
      // Another host stays, and the parser refuses the request for having two.
      let authority = values.text.part(pseudo.authority)
      if !authority.isEmpty && authority.elementsEqual(value, by: { $0.lowercased == $1.lowercased }) { return .taken }
    case 6 where name.spells("cookie"):
      if !cookies.isEmpty && !value.isEmpty { cookies.append("; ", hub) }
      cookies.append(value, hub)
      return .taken
    case 7 where name.spells("trailer"): facts.announcesTrailers = true
    case 8 where name.spells("priority"): facts.hasPriority = true
    case 12 where name.spells("content-type"):
      // gRPC-Web has its trailers in the body.
      facts.isCall = value.begins("application/grpc") && !value.begins("application/grpc-")
    case 14 where name.spells("content-length"):
      facts.length = value.decimal
      return .taken
    case 17 where name.spells("sec-websocket-key") && facts.namesWebSocket:
      return value.count <= 24 ? .taken : .malformed
    default: break
    }
    lines.append(name, hub)
    lines.append(": ", hub)
    lines.append(value, hub)
    lines.append("\r\n", hub)
    return .taken
  }

  private mutating func takePseudo(_ name: Text, _ value: Text, _ hub: HTTP2Hub) -> Verdict {
    guard value.place(of: 32) == nil else { return .malformed }
    let range = values.count..<values.count + value.count
    if name.spells(":method") {
      pseudo.method = range
    } else if name.spells(":path") {
      guard value.first == 47 || value.spells("*") else { return .malformed }
      pseudo.path = range
    } else if name.spells(":authority") {
      pseudo.authority = range
    } else if name.spells(":status") {
      pseudo.status = range
    } else {
      if name.spells(":protocol") { facts.namesWebSocket = value.spells("websocket") }
      return .taken
    }
    values.append(value, hub)
    return .taken
  }

  // MARK: Writing. The framing and the empty line follow later, when the stream knows more.

  func writeRequest(to text: inout ByteQueue, _ hub: HTTP2Hub) {
    let authority = values.text.part(pseudo.authority)
    // A browser's head would otherwise outgrow two blocks.
    text.reserve(values.count &+ lines.count &+ cookies.count &+ Self.addedByteCount, hub)
    text.append(isWebSocket ? Text("GET") : method, hub)
    text.append(" ", hub)
    text.append(pseudo.path.isEmpty ? authority : values.text.part(pseudo.path), hub)
    text.append(" HTTP/1.1\r\n", hub)
    if !authority.isEmpty {
      text.append("host: ", hub)
      text.append(authority, hub)
      text.append("\r\n", hub)
    }
    writeFields(to: &text, hub)
    if isWebSocket { Self.writeUpgrade(to: &text, hub) }
  }

  /// For the log of a request that is refused. The method or the target may be missing.
  func writeRequestLine(to text: inout ByteQueue, _ hub: HTTP2Hub) {
    if values.isEmpty { return }
    text.append(method, hub)
    text.append(" ", hub)
    text.append(values.text.part(pseudo.path), hub)
    text.append(" HTTP/1.1\r\n", hub)
  }

  func writeResponse(to text: inout ByteQueue, _ hub: HTTP2Hub) {
    text.append("HTTP/1.1 ", hub)
    text.append(values.text.part(pseudo.status), hub)
    text.append(" ", hub)
    if status >= 200 { text.append(LocalResponse.phrase(status), hub) }
    text.append("\r\n", hub)
    writeFields(to: &text, hub)
  }

  func writeFields(to text: inout ByteQueue, _ hub: HTTP2Hub) {
    text.append(lines.text, hub)
    if cookies.isEmpty { return }
    text.append("cookie: ", hub)
    text.append(cookies.text, hub)
    text.append("\r\n", hub)
  }

  /// RFC 8441 has no key, and servers of HTTP/1.1 need one: sixteen random bytes in base64.
  private static func writeUpgrade(to text: inout ByteQueue, _ hub: HTTP2Hub) {
    let letters = Text("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/")
    text.append("connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: ", hub)
    var bits: UInt64 = 0
    for place in 0..<22 {
      if place % 8 == 0 { bits = .random(in: 0 ... .max) }
      // The last letter holds two bits.
      let digit = Int(bits & (place == 21 ? 48 : 63))
      text.append(letters.part(digit..<digit + 1), hub)
      bits >>= 6
    }
    text.append("==\r\n", hub)
  }
}
