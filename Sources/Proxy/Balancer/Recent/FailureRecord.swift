// One failed or slow request in a fixed number of bytes. The worker copies numbers and names, and the main thread puts them into words.

internal import Control
internal import HTTP1
internal import Primitives

struct FailureRecord {
  /// Texts that find no room are cut. The path comes last, so it is cut first.
  private static let textCapacity: Int = 416
  private static let largestMethodByteCount: Int = 16
  static let largestPathByteCount: Int = 200

  enum Field: UInt8 { case id = 1, listener, route, pool, server, method, path }

  var share: FailureShare
  var address: IPAddress
  var ending: Ending
  var endedAt: Instant
  /// Counts only without the field `id`.
  var requestID: UInt64
  var isHTTP: Bool = true
  /// 0: none was sent.
  var status: UInt16 = 0
  var serverFailures: ServerFailures = ServerFailures()
  // Microseconds, or `notReached`.
  var queue: UInt32 = notReached
  var connect: UInt32 = notReached
  var firstByte: UInt32 = notReached
  var total: UInt64 = 0
  private var textCount: Int = 0
  /// For each text: its `Field`, its length, and its bytes.
  private var texts: InlineArray<416, UInt8> = .init(repeating: 0)

  init(_ share: FailureShare, from address: IPAddress, _ ending: Ending, at endedAt: Instant, requestID: UInt64) {
    (self.share, self.address, self.ending, self.endedAt, self.requestID) = (share, address, ending, endedAt, requestID)
  }

  mutating func add(_ field: Field, _ text: Text) {
    let (start, count): (Int, Int) = (textCount, min(text.count, Int(UInt8.max), Self.textCapacity - textCount - 2))
    guard count > 0, let bytes = text.baseAddress else { return }
    withUnsafeMutableBytes(of: &texts) { room in
      (room[start], room[start + 1]) = (field.rawValue, UInt8(count))
      (room.baseAddress! + start + 2).copyMemory(from: bytes, byteCount: count)
    }
    textCount += 2 + count
  }

  /// Keeps the method and the path from the first bytes of a request, and nothing that may hold a secret.
  mutating func add(request: Text) {
    guard let space: Int = request.firstIndex(of: UInt8(ascii: " ")) else { return }
    add(.method, Text(rebasing: request[..<min(space, Self.largestMethodByteCount)]))
    var start: Int = space + 1
    // An absolute target may have a password before its path, which begins at the third slash.
    var slashes: Int = start < request.count && request[start] == UInt8(ascii: "/") ? 1 : 3
    while start < request.count, !Self.endsPath(request, at: start) {
      if request[start] == UInt8(ascii: "/") { slashes -= 1 }
      if slashes == 0 { break }
      start += 1
    }
    var end: Int = start
    while end < min(request.count, start + Self.largestPathByteCount), !Self.endsPath(request, at: end) { end += 1 }
    add(.path, Text(rebasing: request[start..<end]))
  }

  /// A query, a fragment or a parameter such as `;jsessionid=` begins here, also if a client has encoded its first character.
  private static func endsPath(_ text: Text, at place: Int) -> Bool {
    switch text[place] {
    case UInt8(ascii: " "), UInt8(ascii: "\r"), UInt8(ascii: "\n"), UInt8(ascii: "?"), UInt8(ascii: "#"),
      UInt8(ascii: ";"):
      return true
    case UInt8(ascii: "%") where place + 2 < text.count:
      let (high, low): (UInt8, UInt8) = (text[place + 1], text[place + 2] | 0x20)
      return high == UInt8(ascii: "3") && (low == UInt8(ascii: "f") || low == UInt8(ascii: "b"))
        || high == UInt8(ascii: "2") && low == UInt8(ascii: "3")
    default: return false
    }
  }

  // MARK: In words

  /// Bytes outside printable ASCII are encoded as in a URL, so no reader has to distrust them.
  private func values(of field: Field) -> [String] {
    var (found, place): ([String], Int) = ([], 0)
    while place < textCount {
      let range: Range<Int> = place + 2..<place + 2 + Int(texts[place + 1])
      if texts[place] == field.rawValue { found.append(range.map { Self.printable(texts[$0]) }.joined()) }
      place = range.upperBound
    }
    return found
  }

  private static func printable(_ byte: UInt8) -> String {
    if (32...126).contains(byte) { return String(Unicode.Scalar(byte)) }
    return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
  }

  private var id: String {
    let digits: String = String(requestID, radix: 16)
    return values(of: .id).first ?? String(repeating: "0", count: 16 - digits.count) + digits
  }

  /// `number` is `id` as a hexadecimal number, if it is one.
  func has(id: String, number: UInt64?) -> Bool {
    textCount > 0 && texts[0] == Field.id.rawValue ? self.id == id : requestID == number
  }

  /// `unixOffset` leads from the monotonic clock to the wall clock, in nanoseconds.
  func request(unixOffset: Int64, withAdvice: Bool) -> RecordedRequest {
    func milliseconds(_ span: UInt32) -> Double? { span == notReached ? nil : Double(span) / 1_000 }
    var request: RecordedRequest = RecordedRequest(
      id: id, client: address, listener: values(of: .listener).first ?? "")
    request.unixNanoseconds = endedAt.nanoseconds &+ unixOffset
    (request.kind, request.mode) = (share.isSlow ? .slow : .failed, isHTTP ? .http : .tcp)
    (request.route, request.pool) = (values(of: .route).first, values(of: .pool).first)
    request.servers = values(of: .server).enumerated().map { .init(server: $1, error: serverFailures[$0]?.words) }
    (request.method, request.path) = (values(of: .method).first, values(of: .path).first)
    request.status = status == 0 ? nil : Int(status)
    (request.cause, request.end) = (ending.name, ending.words.description)
    if withAdvice { request.advice = ending.advice(isSlow: share.isSlow) }
    (request.times.queue, request.times.connect) = (milliseconds(queue), milliseconds(connect))
    (request.times.firstByte, request.times.total) = (milliseconds(firstByte), Double(total) / 1_000)
    return request
  }
}

/// The failures of the first eight servers that a request has tried, in four bits each.
struct ServerFailures {
  private var bits: UInt32 = 0

  subscript(place: Int) -> ServerFailure? {
    get { ServerFailure(rawValue: UInt8(bits >> (4 * place) & 15)) }
    set { bits = bits & ~(15 << (4 * place)) | UInt32(newValue?.rawValue ?? 0) << (4 * place) }
  }
}
