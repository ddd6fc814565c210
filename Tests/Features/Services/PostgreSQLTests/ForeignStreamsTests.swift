// The proof that a stream with a member's name goes to another server.

import PostgreSQL
import Primitives
import Testing

@Suite struct `A stream in a member's name` {
  private let n2 = NodeName("n2")!, n3 = NodeName("n3")!

  private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

  @Test func `is foreign if it outlasts a probe that finds no receiver, and stays so until it ends`() {
    var streams = ForeignStreams()
    streams.update(streaming: [20: n2, 30: n3], withoutReceiver: [:], now: at(1))
    streams.update(streaming: [20: n2, 30: n3], withoutReceiver: [n2: at(2)], now: at(3))
    #expect(streams.nodes == [n2] && streams.contains(20) && !streams.contains(30))
    streams.update(streaming: [20: n2, 30: n3], withoutReceiver: [:], now: at(4))
    #expect(streams.contains(20))
    streams.update(streaming: [30: n3], withoutReceiver: [n2: at(2)], now: at(5))
    streams.update(streaming: [20: n2, 30: n3], withoutReceiver: [n2: at(2)], now: at(6))
    #expect(streams.nodes.isEmpty)
  }

  @Test func `is the member's own if the probe began before the stream was first seen`() {
    var streams = ForeignStreams()
    streams.update(streaming: [20: n2], withoutReceiver: [:], now: at(1))
    for second: Int64 in 3...9 {
      streams.update(streaming: [21: n2], withoutReceiver: [n2: at(2)], now: at(second))
      #expect(streams.nodes.isEmpty)
    }
  }
}
