// Clients and servers of a worker under test. They never block, and move only when the test lets them.

import Glibc
import Kernel
import Primitives

/// One end of a loopback connection.
class Peer {
  /// -1 once it is closed.
  private(set) var raw: Int32
  var input: [UInt8] = []
  var output: ArraySlice<UInt8> = []
  var largestPiece: Int = .max
  private(set) var hasEnded = false
  private(set) var wasReset = false

  init(_ raw: Int32) {
    self.raw = raw
    StreamSocket.sendWithoutDelay(raw)
  }

  deinit { close(abortively: true) }

  var isOpen: Bool { raw >= 0 }
  var text: String { String(decoding: input, as: UTF8.self) }

  /// `firstIndex` takes seconds for large bodies in an unoptimised build.
  func find(_ character: Unicode.Scalar, from start: Int) -> Int? {
    input.withUnsafeBytes { bytes in
      guard let base = bytes.baseAddress else { return nil }
      return memchr(base + start, Int32(character.value), bytes.count - start).map { UnsafeRawPointer($0) - base }
    }
  }

  func queue(_ text: String) { output += Array(text.utf8) }

  func send(atMost limit: Int = .max) {
    guard isOpen, !output.isEmpty else { return }
    let sent = output.withUnsafeBufferPointer { StreamSocket.send(raw, $0.baseAddress!, min(limit, $0.count)) }
    output = output.dropFirst(max(0, sent))
  }

  func receive() {
    guard isOpen, !hasEnded else { return }
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 64 * 1024) { area in
      let count = StreamSocket.receive(raw, area.baseAddress!, area.count)
      if count > 0 { input.append(contentsOf: UnsafeBufferPointer(start: area.baseAddress, count: count)) }
      hasEnded = count <= 0 && count != StreamSocket.wouldBlock
      wasReset = count == StreamSocket.wasReset
    }
  }

  func halfClose() {
    output = []
    if isOpen { StreamSocket.shutdownWriting(raw) }
  }

  func close(abortively: Bool) {
    guard isOpen else { return }
    if abortively { StreamSocket.closeAbortively(raw) } else { StreamSocket.close(raw) }
    raw = -1
  }

  /// Receives, sends a piece, or rarely breaks off.
  func move(_ random: inout SeededRandom) {
    switch random.below(100) {
    case 0: close(abortively: true)
    case 1: close(abortively: false)
    case 2: halfClose()
    case 3..<25: send(atMost: 1 + Int(random.below(80)))
    case 25..<60: send(atMost: largestPiece)
    default: receive()
    }
  }
}

/// A body of filler bytes, with the header that frames it and the end of the head.
func randomFramedBody(_ random: inout SeededRandom) -> String {
  let length = [1, 300, 20_000, 150_000][Int(random.below(4))]
  let filler = String(repeating: "x", count: length)
  return random.chance(1, in: 2)
    ? "Content-Length: \(length)\r\n\r\n\(filler)"
    : "Transfer-Encoding: chunked\r\n\r\n\(String(length, radix: 16))\r\n\(filler)\r\n0\r\n\r\n"
}

/// Pipelines its requests. Each path ends with a number that the server repeats after a "#".
final class RandomClient: Peer {
  let numbers: Range<Int>

  init(_ raw: Int32, firstNumber: Int, _ random: inout SeededRandom) {
    numbers = firstNumber..<firstNumber + 1 + Int(random.below(4))
    super.init(raw)
    // Loopback takes a whole body at once, so only a slow client is still sending when its response ends.
    if random.chance(1, in: 2) { largestPiece = 200 }
    for number in numbers {
      let path = ["app", "app", "app", "scarce", "auth", "own"][Int(random.below(6))]
      let rest = " /\(path)/\(number) HTTP/1.1\r\nHost: example.org\r\n"
      switch random.below(12) {
      case 0: queue("GET\(rest)Connection: upgrade\r\nUpgrade: websocket\r\n\r\n")
      case 1: queue("GET\(rest)Authorization: NTLM TlRMTVNTUAAB\r\n\r\n")
      case 2: queue("GET\(rest)\(random.chance(1, in: 2) ? "Connection: close" : "no colon")\r\n\r\n")
      case 3: queue("PUT\(rest)Expect: 100-continue\r\n\(randomFramedBody(&random))")
      case 4..<8: queue("POST\(rest)\(randomFramedBody(&random))")
      default: queue("GET\(rest)\r\n")
      }
    }
  }

  /// The numbers in all responses so far, without one that is cut off.
  var answeredNumbers: [Int] {
    var (numbers, start): ([Int], Int) = ([], 0)
    while let mark = find("#", from: start), mark + 5 < input.count {
      numbers.append(Int(String(decoding: input[mark + 1...mark + 5], as: UTF8.self)) ?? -1)
      start = mark + 1
    }
    return numbers
  }
}

/// Responds to each head as soon as it has read it, so most responses to large requests are early.
final class RandomServer: Peer {
  private var isTunnel = false
  private var endsAfterOutput = false

  override func move(_ random: inout SeededRandom) {
    super.move(&random)
    if isTunnel { input = [] }
    while !isTunnel, !endsAfterOutput, let head = takeHead() { respond(to: head, &random) }
    if output.isEmpty && (endsAfterOutput || hasEnded) { close(abortively: false) }
  }

  /// Skips bodies, which have no "/".
  private func takeHead() -> String? {
    input.removeFirst(find("/", from: 0) ?? input.count)
    guard let end = input.indices.dropFirst(3).first(where: { input[$0] == 10 && input[$0 - 2] == 10 }) else {
      return nil
    }
    defer { input.removeFirst(end + 1) }
    return String(decoding: input[...end], as: UTF8.self)
  }

  private func respond(to head: String, _ random: inout SeededRandom) {
    let words = head.split(whereSeparator: \.isWhitespace)
    let number = Int(words[0].suffix(5)).map { "X-Number: #\($0)\r\n" } ?? ""
    if words.contains("websocket") {
      isTunnel = true
      return queue(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\(number)\r\nhello")
    }
    if random.chance(1, in: 6) { queue("HTTP/1.1 100 Continue\r\n\r\n") }
    switch random.below(16) {
    case 0: queue("HTTP/1.1 503 Service Unavailable\r\n\(number)Content-Length: 0\r\n\r\n")
    case 1: queue("nonsense\r\n\r\n")
    case 2:
      queue("HTTP/1.1 200 OK\r\n\(number)\r\nuntil the end")
      endsAfterOutput = true
    case 3..<8: queue("HTTP/1.1 200 OK\r\n\(number)\(randomFramedBody(&random))")
    default: queue("HTTP/1.1 204 No Content\r\n\(number)\r\n")
    }
  }
}
