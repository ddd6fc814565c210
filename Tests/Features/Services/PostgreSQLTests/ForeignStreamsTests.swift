// The proofs that a stream with a member's name goes to another server, or to the member's own.

import PostgreSQL
import Primitives
import Testing

@Suite struct `A stream in a member's name` {
  private let n2: NodeName = NodeName("n2")!
  private let names: ReplicaNames = ReplicaNames(members: ["n1", "n2", "n3"].map { NodeName($0)! })

  private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

  private func sender(_ pid: Int32, flushed: UInt64, of name: String = "n2") -> [Int32: ReplicaNames.Stream] {
    [pid: names.stream(named: ReplicaNames.generated(NodeName(name)!), slot: "afloat_\(name)", flushed: flushed)!]
  }

  private func probe(_ second: Int64, hasReceiver: Bool, end: UInt64) -> [NodeName: ForeignStreams.Standby] {
    [n2: ForeignStreams.Standby(probedAt: at(second), hasReceiver: hasReceiver, end: end)]
  }

  private var proved: ForeignStreams {
    var streams: ForeignStreams = ForeignStreams()
    let other: [Int32: ReplicaNames.Stream] = sender(30, flushed: 110, of: "n3")
    streams.update(streaming: sender(20, flushed: 100).merging(other) { $1 }, standbys: [:], now: at(1))
    streams.update(
      streaming: sender(20, flushed: 110).merging(other) { $1 }, standbys: probe(2, hasReceiver: false, end: 100),
      now: at(3))
    return streams
  }

  @Test func `is foreign if it has more than a member without a receiver, and stays so until it ends`() {
    var streams: ForeignStreams = proved
    #expect(streams.nodes == [n2] && streams.barred == [n2] && streams.unproved == [NodeName("n3")!])
    streams.update(streaming: sender(20, flushed: 120), standbys: probe(4, hasReceiver: true, end: 100), now: at(5))
    #expect(streams.nodes == [n2] && streams.barred == [n2])
    streams.update(streaming: [:], standbys: [:], now: at(6))
    #expect(streams.nodes.isEmpty)
  }

  @Test func `leaves the name barred until the member's own server has the stream`() {
    var streams: ForeignStreams = proved
    streams.update(streaming: sender(21, flushed: 130), standbys: probe(4, hasReceiver: true, end: 130), now: at(5))
    #expect(streams.barred == [n2], "the probe is older than the stream")
    streams.update(streaming: sender(21, flushed: 140), standbys: probe(6, hasReceiver: true, end: 100), now: at(7))
    #expect(streams.barred == [n2], "a receiver shows for a moment although it does not get the slot")
    streams.update(streaming: sender(21, flushed: 150), standbys: [:], now: at(8))
    #expect(streams.barred == [n2] && streams.unproved == [n2], "the member's server is down")
    streams.update(streaming: sender(21, flushed: 160), standbys: probe(9, hasReceiver: true, end: 150), now: at(10))
    #expect(streams.barred.isEmpty && streams.unproved.isEmpty)
  }

  @Test func `is not foreign if the probe began before the stream was first seen`() {
    var streams: ForeignStreams = ForeignStreams()
    streams.update(streaming: sender(20, flushed: 100), standbys: [:], now: at(1))
    for second: Int64 in 3...9 {
      streams.update(
        streaming: sender(21, flushed: 110), standbys: probe(2, hasReceiver: false, end: 100), now: at(second))
      #expect(streams.barred.isEmpty)
    }
  }

  @Test func `is not foreign if its sender has only stalled`() {
    var streams: ForeignStreams = ForeignStreams()
    streams.update(streaming: sender(20, flushed: 100), standbys: [:], now: at(1))
    streams.update(streaming: sender(20, flushed: 100), standbys: probe(12, hasReceiver: false, end: 100), now: at(13))
    #expect(streams.barred.isEmpty)
  }
}
