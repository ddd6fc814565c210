// The verdict on the answer to a check by HTTP or gRPC. An answer of HTTP/2 comes here in the form of HTTP/1.1.

internal import Control
internal import HTTP1
internal import HTTP2
internal import Health
internal import Patterns

struct AnswerJudge {
  let kind: HealthCheckConfiguration.Kind
  let pattern: BodyPattern?
  let memory: ProbeMemory

  /// Nil while more of the answer is needed. `took` is the check's time in words.
  /// Sets `seen` to the status of the final response, once its head is complete.
  func outcome(of bytes: [UInt8], ended: Bool, took: String, status seen: inout Int?) -> CheckOutcome? {
    let padded = Self.parsable(bytes)
    let count = padded.count - scanSlack
    var (method, expected) = ("POST", HealthCheckConfiguration.Expectation(status: [200...200]))
    if case .http(_, let own, _, let expectation) = kind { (method, expected) = (own, expectation) }
    var head = ResponseHead()
    var start = 0
    // Interim answers come before the one that counts.
    repeat {
      let result = padded.withUnsafeBufferPointer {
        head.parse(
          $0.baseAddress! + start, count: count - start, isHeadRequest: method == "HEAD",
          limits: ProbeMemory.headLimits, scratch: memory.scratch)
      }
      switch result {
      case .incomplete: return ended ? .failure("the connection was closed before a response") : nil
      case .fault(let fault): return .failure("the response is malformed: \(fault.words)")
      case .complete: start += Int(head.byteCount)
      }
    } while head.isInterim
    let status = Int(head.status)
    seen = status
    guard expected.status.contains(where: { $0.contains(status) }) else { return .failure("status \(status)") }
    guard let (body, isComplete) = Self.content(padded, start, count, head) else {
      return .failure("status \(status), but its body is malformed")
    }
    let isWhole = ended || isComplete
    if case .grpc = kind {
      guard isWhole else { return nil }
      return GRPCHealth.fault(answer: Array(padded[..<count]), body: Array(body)).map { .failure($0) }
        ?? .success("SERVING in \(took)")
    }
    if let text = expected.bodyContains, !HealthProbe.contains(body, Array(text.utf8)) {
      return isWhole ? .failure("status \(status), but the body does not contain \"\(text)\"") : nil
    }
    if let pattern, let text = expected.bodyPattern {
      // A part of the body may match where the whole does not. Of a longer one the beginning has to do.
      if !isWhole && bytes.count < HealthProbe.largestAnswerByteCount { return nil }
      switch body.withUnsafeBufferPointer({ memory.matcher.search(pattern.pattern, in: $0) }) {
      case .found: break
      case .absent: return .failure("status \(status), but the body does not match \"\(text)\"")
      case .tooHard: return .failure("status \(status), but the body takes too long to match \"\(text)\"")
      }
    }
    return .success("\(status) in \(took)")
  }

  /// A copy with CRLF in its head, and the parser's `scanSlack` behind it. Scripts that answer checks often end lines with a bare
  /// LF. No client gets this answer, so that is harmless.
  static func parsable(_ bytes: [UInt8]) -> [UInt8] {
    let (carriageReturn, lineFeed) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
    var copy: [UInt8] = []
    copy.reserveCapacity(bytes.count + scanSlack)
    var (lineStart, copied) = (0, 0)
    for end in bytes.indices where bytes[end] == lineFeed {
      let isBare = end == lineStart || bytes[end - 1] != carriageReturn
      if isBare {
        copy += bytes[copied..<end]
        copy.append(carriageReturn)
        copied = end
      }
      if end - lineStart == (isBare ? 0 : 1) { break }
      lineStart = end + 1
    }
    copy += bytes[copied...]
    copy += repeatElement(0, count: scanSlack)
    return copy
  }

  /// The content of the body from `start` to `end`, without its chunks, and whether it is whole. Nil if it is malformed.
  private static func content(
    _ bytes: [UInt8], _ start: Int, _ end: Int, _ head: ResponseHead
  ) -> (body: ArraySlice<UInt8>, isComplete: Bool)? {
    switch head.framing {
    case .none: return ([], true)
    case .counted:
      let count = min(Int64(end - start), head.contentLength)
      return (bytes[start..<(start + Int(count))], count == head.contentLength)
    case .untilClose: return (bytes[start..<end], false)
    case .chunked: break
    }
    var chunks = ChunkedBody()
    let scratch = UnsafeMutableBufferPointer<UInt8>.allocate(
      capacity: ChunkedBody.scratchByteCount(for: end - start))
    defer { scratch.deallocate() }
    let step = bytes.withUnsafeBufferPointer {
      chunks.read($0.baseAddress! + start, count: end - start, output: .content, scratch: scratch.baseAddress!)
    }
    if case .fault = step.status { return nil }
    // Content in one piece is where it came, else it has been put together.
    let body =
      step.writtenCount > 0
      ? Array(scratch[..<step.writtenCount])[...]
      : bytes[(start + step.forward.offset)..<(start + step.forward.endOffset)]
    return (body, step.status == .end)
  }
}
