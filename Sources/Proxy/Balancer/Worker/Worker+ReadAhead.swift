// In a large batch of events the heads of https exchanges are read before any is handled.
// The sends then follow each other closely, so a receiver is woken once for many of them.
// It saves 5 % of the CPU with 256 connections, and nothing for plain HTTP.

internal import Kernel

extension Worker {
  /// Smaller batches gain nothing.
  static let smallestBatchReadAhead = 48
  /// Per batch. Large answers would cost more to copy than is saved.
  private static let largestReadAheadByteCount = 128 * 1024

  /// Moves the bytes of plain read events into their streams' `input`, and marks those events in `wasReadAhead`.
  @inline(never)
  mutating func readAhead(_ count: Int) {
    let limit = min(
      buffers.lentByteCount &+ count &* BufferPool.smallestByteCount &+ Self.largestReadAheadByteCount,
      Self.tightBufferByteCount)
    for position in 0..<count where buffers.lentByteCount < limit {
      let event = poller.event(position)
      let (token, readiness) = (EventToken(rawValue: event.token), event.readiness)
      if !readiness.isReadable || readiness.isOver || readiness.hasPeerClosed || readiness.isUrgent { continue }
      switch token.kind {
      case .client:
        let client = clients[token.client]
        guard token.isFor(client.pointee.generation), client.pointee.phase == .head, client.pointee.endsTLS else {
          continue
        }
        wasReadAhead[position] = client.pointee.stream.readAhead(
          area: receiveStart, room: Self.requestHeadReadByteCount, &buffers)
      case .server:
        let upstream = upstreams[token.upstream]
        guard token.isFor(upstream.pointee.generation), upstream.pointee.phase == .head,
          clients[upstream.pointee.client].pointee.endsTLS
        else { continue }
        wasReadAhead[position] = upstream.pointee.stream.readAhead(
          area: receiveStart, room: Self.headReadByteCount, &buffers)
      case .listener, .wakeUp: break
      }
    }
  }
}
