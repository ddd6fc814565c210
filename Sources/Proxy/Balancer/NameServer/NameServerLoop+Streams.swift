// Questions over TCP (RFC 7766). Each message has its length in front, and a client may send many without waiting.

internal import DNS
internal import Kernel
internal import Primitives

struct QuestionStream {
  let network: UInt64
  var input: [UInt8] = []
  /// Nothing is read while responses wait here, so a client that does not read costs little memory.
  var output: [UInt8] = []
  /// The time of the accept, or of the last whole question.
  var lastUse: Instant
  /// Since then its next question has waited for a decision.
  var heldSince: Instant?
  /// The client has closed its side while a question was held, and the socket is not watched any more.
  var hasEnded = false
}

extension NameServerLoop {
  /// A further connection replaces the longest idle one of the network that has the most.
  private static let mostStreams = 256
  /// A longer question ends its connection.
  private static let longestQuestion = 4_096
  private static let holdTime = TimeSpan.seconds(2)
  private static let idleTime = TimeSpan.seconds(10)

  func accept(_ listener: Int32) {
    var peer = SocketAddress()
    let raw = StreamSocket.accept(listener, &peer)
    guard raw >= 0 else {
      guard StreamSocket.isOutOfDescriptors(raw) else { return }
      poller.remove(listener)
      return resting.append((listener, .listener))
    }
    if streams.count >= Self.mostStreams {
      let crowd = Dictionary(grouping: streams, by: \.value.network).values.max { $0.count < $1.count } ?? []
      if let oldest = crowd.min(by: { $0.value.lastUse < $1.value.lastUse }) { close(stream: oldest.key) }
    }
    StreamSocket.limitUnsent(raw, to: Int32(Response.largestByteCount))
    do { try poller.add(raw, .read, token: Source.stream.token(raw)) } catch { return StreamSocket.close(raw) }
    streams[raw] = QuestionStream(network: ResponseLimiter.network(of: peer.address), lastUse: Clock.boot)
  }

  func serve(stream raw: Int32) {
    guard var stream = streams[raw] else { return }
    if stream.output.isEmpty {
      let count = StreamSocket.receive(raw, scratch.baseAddress!, scratch.count)
      if count == StreamSocket.wouldBlock { return }
      guard count > 0 || count == 0 && stream.heldSince != nil else { return close(stream: raw) }
      if count == 0 {
        poller.remove(raw)
        stream.hasEnded = true
      }
      stream.input += scratch.prefix(count)
    }
    advance(stream, raw)
  }

  private func advance(_ stream: consuming QuestionStream, _ raw: Int32) {
    let waited = !stream.output.isEmpty
    guard answer(&stream) else { return close(stream: raw) }
    if !stream.output.isEmpty {
      let sent = StreamSocket.send(raw, stream.output, stream.output.count)
      guard sent >= 0 || sent == StreamSocket.wouldBlock else { return close(stream: raw) }
      stream.output.removeFirst(max(0, sent))
    }
    if stream.hasEnded {
      if stream.heldSince == nil { return close(stream: raw) }
    } else if waited == stream.output.isEmpty {
      do { try poller.modify(raw, waited ? .read : .write, token: Source.stream.token(raw)) } catch {
        return close(stream: raw)
      }
    }
    streams[raw] = stream
  }

  /// Answers each whole question of the input. False: the client does not speak DNS.
  private func answer(_ stream: inout QuestionStream) -> Bool {
    let now = Clock.boot
    var rest = stream.input[...]
    while rest.count >= 2 {
      let length = Int(rest[rest.startIndex]) << 8 | Int(rest[rest.startIndex + 1])
      guard length <= Self.longestQuestion else { return false }
      guard rest.count >= 2 + length else { break }
      let response = rest.dropFirst(2).prefix(length).withUnsafeBufferPointer {
        table?.respond(to: $0, by: .stream, now: now, into: scratch)
      }
      guard let response else {
        tally.ignored += 1
        return false
      }
      // A long pipeline is not held, so the input stays short.
      let came = stream.heldSince ?? now
      if rest.count <= Self.longestQuestion, now - came < Self.holdTime,
        response.isUndecided || awaitsProof(response, since: came)
      {
        stream.heldSince = came
        break
      }
      tally.count(response)
      stream.output += [UInt8(response.byteCount >> 8), UInt8(response.byteCount & 255)]
      stream.output += scratch.prefix(response.byteCount)
      stream.lastUse = now
      rest = rest.dropFirst(2 + length)
    }
    stream.input = Array(rest)
    if rest.isEmpty { stream.heldSince = nil }
    return true
  }

  func sweepStreams(_ now: Instant) {
    for (raw, stream) in streams {
      if now - stream.lastUse >= Self.idleTime {
        close(stream: raw)
      } else if stream.heldSince != nil {
        advance(stream, raw)
      }
    }
    for (raw, source) in exchange(&resting, with: []) { watch(raw, as: source) }
  }

  func close(stream raw: Int32) {
    let isStuck = streams.removeValue(forKey: raw)?.output.isEmpty == false
    poller.remove(raw)
    if isStuck { StreamSocket.closeAbortively(raw) } else { StreamSocket.close(raw) }
  }
}
