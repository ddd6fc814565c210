// The records of failed requests and the counts of clients, without a worker.

import Control
import HTTP1
import Primitives
import Testing

@testable import Balancer

private func address(_ number: Int) -> IPAddress { IPAddress(v4: 0xc633_6400 + UInt32(number)) }
private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

private func record(route: Int32, id: UInt64) -> FailureRecord {
  FailureRecord(
    FailureShare(listener: 0, route: route), from: address(1), .connectFailed, at: at(Int64(id)), requestID: id)
}

@Suite struct FailureRecordTests {
  private func request(_ bytes: [UInt8]) -> RecordedRequest {
    var one: FailureRecord = record(route: 0, id: 1)
    bytes.withUnsafeBufferPointer { one.add(request: $0) }
    return one.request(unixOffset: 0, withAdvice: false)
  }

  @Test(
    arguments: [
      ("/a/b?key=secret", "/a/b"), ("/a;jsessionid=secret/b", "/a"), ("/a#secret", "/a"), ("/a%3fsecret", "/a"),
      ("/a%3Bsecret", "/a"), ("/a%23secret", "/a"), ("/a%20b%3", "/a%20b%3"), ("http://u:secret@h/a?secret", "/a"),
      ("http://u:secret@h", nil), ("http://h?a/secret", nil), ("u:secret@h:443", nil), ("*", nil),
      ("/\u{1b}[2J\u{202e}", "/%1B[2J%E2%80%AE"),
    ] as [(String, String?)])
  func `keeps only a printable path`(target: String, path: String?) {
    let kept: RecordedRequest = request(Array("GET \(target) HTTP/1.1\r\nCookie: /secret\r\n\r\n".utf8))
    #expect(kept.method == "GET" && kept.path == path)
  }

  @Test func `cuts a long path, and encodes invalid UTF-8`() {
    #expect(request(Array("GET /".utf8) + Array(repeating: 97, count: 999)).path?.count == 200)
    #expect(request(Array("GET /".utf8) + [0xff, 0x9b]).path == "/%FF%9B")
  }

  @Test func `cuts the texts that find no room`() {
    var one: FailureRecord = record(route: 0, id: 1)
    for _ in 0..<9 { [UInt8](repeating: 97, count: 300).withUnsafeBufferPointer { one.add(.server, $0) } }
    #expect(one.request(unixOffset: 0, withAdvice: false).servers.map(\.server.count) == [255, 157])
  }

  @Test func `is found by the ID that its client saw`() {
    var one: FailureRecord = record(route: 0, id: 0xab)
    #expect(one.request(unixOffset: 0, withAdvice: false).id == "00000000000000ab")
    #expect(one.has(id: "00000000000000ab", number: 0xab) && !one.has(id: "edge-1", number: nil))
    one.add(.id, Text("edge-1"))
    #expect(!one.has(id: "00000000000000ab", number: 0xab) && one.has(id: "edge-1", number: nil))
  }

  @Test func `has advice for every failure`() {
    #expect(Ending.allCases.filter { $0.isFailure && $0.advice(isSlow: false) == nil } == [])
  }
}

@Suite struct FailureStoreTests {
  private func ids(_ store: borrowing FailureStore, route: Int32) -> [UInt64] {
    store.all.filter { $0.share.route == route }.map(\.requestID).sorted()
  }

  @Test func `keeps the records of other routes through a flood`() {
    var store: FailureStore = FailureStore()
    for id in UInt64(1)...3 { store.add(record(route: 1, id: id)) }
    for id in UInt64(4)...3_000 { store.add(record(route: 2, id: id)) }
    store.add(record(route: 3, id: 3_001))
    let kept: [[UInt64]] = [ids(store, route: 1), ids(store, route: 2), ids(store, route: 3)]
    #expect(kept == [[1, 2, 3], Array(1_981...3_000), [3_001]])
    let listed = store.all.newest(5, share: { $0.share }, time: { $0.endedAt.nanoseconds })
    #expect(listed.map(\.requestID) == [3_001, 3_000, 2_999, 3, 2])
  }

  @Test func `gives two floods equal shares`() {
    var store: FailureStore = FailureStore()
    for id in UInt64(1)...4_000 { store.add(record(route: id <= 2_000 ? 1 : 2, id: id)) }
    let kept: [[UInt64]] = [ids(store, route: 1), ids(store, route: 2)]
    #expect(kept == [Array(1_489...2_000), Array(3_489...4_000)])
  }

  @Test func `keeps the newest records of more routes than it has shares`() {
    var store: FailureStore = FailureStore()
    for id in UInt64(1)...3_000 { store.add(record(route: Int32(id % 300), id: id)) }
    let kept: Set<UInt64> = Set(store.all.map(\.requestID))
    #expect(kept.count == FailureStore.capacity && kept.isSuperset(of: 2_900...3_000))
  }
}

@Suite struct BusiestClientsTests {
  @Test func `counts every request of a quiet worker, also after a flood`() {
    var sampler: ClientSampler = ClientSampler(seed: 1)
    for _ in 0..<10_000 where sampler.takesNext() { _ = sampler.weigh() }
    sampler.beginPeriod()
    sampler.beginPeriod()
    let weights: [UInt64] = (0..<10).map { _ in sampler.takesNext() ? sampler.weigh() : 0 }
    #expect(weights == Array(repeating: 1, count: 10))
  }

  @Test(arguments: [UInt64(1), 2, 3])
  func `finds a flooding client in a crowd with few samples`(seed: UInt64) {
    var sampler: ClientSampler = ClientSampler(seed: seed)
    var table: ClientTable = ClientTable(seed: 0x9e37_79b9_7f4a_7c15 &* seed)
    var samples: Int = 0
    for number in 1...80_000 {
      if sampler.takesNext() {
        table.add(sampler.weigh(), for: address(number % 2 == 0 ? 0 : number), now: at(100))
        samples += 1
      }
      if number % 1_000 == 0 { sampler.beginPeriod() }
    }
    let busiest: [ClientCount] = ClientCount.busiest(2, of: table.counts(now: at(100)))
    #expect(busiest[0].address == address(0) && (34_000...46_000).contains(busiest[0].requests))
    #expect(busiest[1].requests < 500 && samples < 1_600)
  }

  @Test func `forgets requests after two periods`() {
    var table: ClientTable = ClientTable(seed: 1)
    table.add(30, for: address(1), now: at(105))
    table.add(15, for: address(1), now: at(112))
    let rates: [[Double]] = [115, 120, 130].map { table.counts(now: at($0)).map(\.requestsPerSecond) }
    #expect(rates == [[3], [1.5], []])
  }

  @Test func `names an IPv6 client by its network once it uses several addresses`() {
    var table: ClientTable = ClientTable(seed: 1)
    for text in ["2001:db8:1::1", "2001:db8:1::2", "2001:db8:2::1"] {
      table.add(1, for: IPAddress(text)!, now: at(100))
    }
    let counts: [ClientCount] = table.counts(now: at(100))
    #expect(ClientCount.busiest(9, of: counts).map(\.name) == ["2001:db8:1::/64", "2001:db8:2::1"])
    let other = ClientCount(address: IPAddress("2001:db8:2::2")!, isNetwork: false, requests: 5, requestsPerSecond: 0.5)
    #expect(ClientCount.busiest(1, of: counts + [other]).map { "\($0.name) \($0.requests)" } == ["2001:db8:2::/64 6"])
  }
}
