// Fuzzes a session of HTTP/2 in either role. A stream gives at most one request, whatever the frames hold,
// and no queue is left behind.

import HTTP1
import HTTP2

private func check(_ text: [UInt8], isRequest: Bool) {
  let bytes = exactCopy(text, text.count, filler: 0)
  let scratch = HeadScratch()
  defer {
    bytes.deallocate()
    scratch.deallocate()
  }
  var head = RequestHead()
  guard isRequest,
    case .complete = head.parse(bytes, count: text.count, limits: HeadLimits(), options: [], scratch: scratch)
  else { return }
  var end = Int(head.byteCount) + Int(max(0, head.contentLength))
  if head.framing == .chunked {
    var body = ChunkedBody()
    var area = [UInt8](repeating: 0, count: ChunkedBody.scratchByteCount(for: text.count))
    let step = body.read(bytes + end, count: text.count - end, output: .chunked, scratch: &area)
    guard step.status == .end else { return }
    end += step.consumed
  }
  require(text.count <= end, "bytes came behind a whole request")
}

@_cdecl("fuzz_http2")
public func fuzzSession(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  guard size > 2 else { return 0 }
  let (isServer, step, mode) = (data[0] & 1 == 0, 1 + Int(data[1]), data[0] >> 1)
  let hub = HTTP2Hub(spareBlockCount: 0)
  let session = HTTP2Session(isServer ? .server : .client, .init(streamCount: 4, headByteCount: 512), owner: 0, hub)
  let preface = Array((isServer ? "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" : "").utf8) + [0, 0, 0, 4, 0, 0, 0, 0, 0]
  let start = isServer ? "HTTP/1.1 200 OK" : "POST / HTTP/1.1\r\nHost: a"
  let message = Array(
    "\(start)\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n\(mode & 1 == 0 ? "0\r\nA: b\r\n\r\n" : "")".utf8)
  session.receive(preface, preface.count, second: 0)
  var streams: [(stream: HTTP2Stream, text: [UInt8])] = []
  for _ in 0..<(isServer ? 0 : 3) {
    streams.append((session.openStream(), []))
    _ = streams.last?.stream.write(message, message.count)
  }
  var area = [UInt8](repeating: 0, count: 64)
  for start in stride(from: 2, to: size, by: step) {
    if mode & 2 == 0 { _ = session.produce() }
    session.receive(data + start, min(step, size - start), second: 0)
    while let stream = session.takeOpened() {
      streams.append((stream, []))
      if stream.hasHead && mode & 4 == 0 { _ = stream.write(message, message.count) }
    }
    for place in streams.indices {
      while case .bytes(let count) = streams[place].stream.read(into: &area, room: area.count) {
        streams[place].text += area[..<count]
      }
      check(streams[place].text, isRequest: isServer)
    }
    if mode & 8 != 0 && !streams.isEmpty { streams.removeFirst().stream.release(abortively: mode & 16 != 0) }
    if mode & 32 != 0 && start > size / 2 { session.announceFarewell() }
  }
  _ = session.produce()
  session.deallocate()
  for (stream, _) in streams { stream.release(abortively: false) }
  require(hub.heldByteCount == 0, "a queue was left behind")
  hub.deallocate()
  return 0
}
