// Two sessions talk to each other in memory: a message that is written as HTTP/1.1 on one side is read so on the other.

import HTTP2
import Testing

private final class Pair {
  let hub = HTTP2Hub()
  let client: HTTP2Session
  let server: HTTP2Session
  private var streams: [HTTP2Stream] = []

  init(streamCount: Int = 100) {
    client = HTTP2Session(.client, .init(streamCount: 100, headByteCount: 65536), owner: nil, hub)
    server = HTTP2Session(.server, .init(streamCount: streamCount, headByteCount: 1024), owner: nil, hub)
    pump()
  }

  deinit {
    client.deallocate()
    server.deallocate()
    for stream in streams { stream.release(abortively: true) }
    precondition(hub.heldByteCount == 0)
    hub.deallocate()
  }

  func pass(from sender: HTTP2Session, to receiver: HTTP2Session) {
    let frames = Array(sender.produce())
    receiver.receive(frames, frames.count, second: 0)
  }

  func pump() {
    for _ in 0..<8 {
      pass(from: client, to: server)
      pass(from: server, to: client)
    }
  }

  func open(_ request: String) -> HTTP2Stream {
    let stream = client.openStream()
    streams.append(stream)
    stream.send(request)
    return stream
  }

  func ask(_ request: String) throws -> (asking: HTTP2Stream, answering: HTTP2Stream) {
    let stream = open(request)
    pump()
    let answering = try #require(server.takeOpened())
    streams.append(answering)
    return (stream, answering)
  }

  func release(_ stream: HTTP2Stream) {
    streams.removeAll { $0 == stream }
    stream.release(abortively: false)
    pump()
  }
}

extension HTTP2Stream {
  fileprivate func send(_ text: String) {
    let bytes = Array(text.split(separator: "\n", omittingEmptySubsequences: false).joined(separator: "\r\n").utf8)
    #expect(write(bytes, bytes.count) == .bytes(bytes.count))
  }

  fileprivate func text(room: Int = 4096) -> String {
    var (all, area) = ([UInt8](), [UInt8](repeating: 0, count: room))
    while case .bytes(let count) = read(into: &area, room: room) { all += area[..<count] }
    return String(decoding: all.filter { $0 != 13 }, as: UTF8.self)
  }
}

@Suite struct StreamTests {
  private static let get = "GET / HTTP/1.1\nHost: a\n\n"

  @Test(
    "a request keeps its meaning",
    arguments: [
      (
        "GET /x?y HTTP/1.1\nX-A:  1 \nHost: a\nConnection: TE\nTE: trailers\n\n",
        "GET /x?y HTTP/1.1\nhost: a\nx-a: 1\nte: trailers\n\n"
      ),
      ("GET / HTTP/1.1\nHost: a\nCookie: a=1\nCookie: b=2\n\n", "GET / HTTP/1.1\nhost: a\ncookie: a=1; b=2\n\n"),
      ("POST / HTTP/1.1\nHost: a\n\n", "POST / HTTP/1.1\nhost: a\ncontent-length: 0\n\n"),
      (
        "PUT / HTTP/1.1\nHost: a\nTransfer-Encoding: chunked\n\nA\n0123456789\n0\n\n",
        "PUT / HTTP/1.1\nhost: a\ncontent-length: 10\n\n0123456789"
      ),
      (
        "PUT / HTTP/1.1\nHost: a\nTransfer-Encoding: chunked\n\n2\nab\n0\nX: 1\n\n",
        "PUT / HTTP/1.1\nhost: a\ntransfer-encoding: chunked\n\n2\nab\n0\nx: 1\n\n"
      ),
    ])
  func request(_ written: String, _ read: String) throws {
    let pair = Pair()
    #expect(try pair.ask(written).answering.text(room: 32) == read)
  }

  @Test func `interim answers come before the final one, and HEAD keeps its length`() throws {
    let pair = Pair()
    let (asking, answering) = try pair.ask("HEAD / HTTP/1.1\nHost: a\n\n")
    answering.send(
      "HTTP/1.1 103 Early Hints\nLink: </a>\n\nHTTP/1.1 200 Fine\nContent-Length: 5\nConnection: close\n\n")
    #expect(answering.isSending)
    pair.pump()
    #expect(!answering.isSending && asking.cause == nil)
    #expect(asking.text() == "HTTP/1.1 103 \nlink: </a>\n\nHTTP/1.1 200 OK\ncontent-length: 5\n\n")
  }

  @Test func `an answer that is given up never looks whole`() throws {
    let pair = Pair()
    let (asking, answering) = try pair.ask(Self.get)
    answering.send("HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n2\nab\n")
    pair.pump()
    pair.release(answering)
    #expect(asking.text() == "HTTP/1.1 200 OK\ntransfer-encoding: chunked\n\n2\nab\n")
    #expect(asking.cause == .reset(.internalError))
  }

  @Test func `a sender waits until its reader takes the body`() throws {
    let pair = Pair()
    let (asking, answering) = try pair.ask(Self.get)
    let part = [UInt8](repeating: 120, count: 200_000)
    answering.send("HTTP/1.1 200 OK\nContent-Length: 400000\n\n")
    #expect(answering.write(part, part.count) == .bytes(part.count))
    pair.pump()
    #expect(answering.write(part, part.count) == .blocked)
    var (count, isWritten) = (0, false)
    for _ in 0..<30 {
      count += asking.text().utf8.count { $0 == 120 }
      pair.pump()
      if !isWritten { isWritten = answering.write(part, part.count) != .blocked }
    }
    #expect(count == 400_000)
  }

  @Test func `a farewell takes the streams on their way, and refuses later ones`() throws {
    let pair = Pair()
    pair.server.announceFarewell()
    let (first, answering) = try pair.ask(Self.get)
    #expect(pair.server.farewell == .final && !pair.server.isOver && !pair.client.hasRoom)
    let late = pair.open(Self.get)
    answering.send("HTTP/1.1 204 No Content\n\n")
    pair.pump()
    #expect(first.text() == "HTTP/1.1 204 No Content\n\n" && late.cause == .refused && pair.server.isOver)
  }

  @Test func `a head that is too large gets no end, and the connection goes on`() throws {
    let pair = Pair()
    let text = try pair.ask("GET / HTTP/1.1\nHost: a\nX: \(String(repeating: "x", count: 1024))\nY: 1\n\n").answering
      .text()
    #expect(text.count > 1024 && text.hasSuffix("x\n") && pair.server.fault == nil)
  }

  @Test func `the server's limit of streams is known`() throws {
    let pair = Pair(streamCount: 1)
    #expect(pair.client.hasRoom)
    _ = try pair.ask(Self.get)
    #expect(!pair.client.hasRoom)
  }
}
