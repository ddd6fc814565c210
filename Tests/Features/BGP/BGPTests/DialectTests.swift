// Polls against recorded responses of BIRD 2.0.12 and FRR 8.4, which are also the fuzzer's corpus.

import APIModel
import BGP
import BGPFeature
import Control
import Foundation
import Primitives
import Testing

let v4 = IPAddress("203.0.113.10")!
let v6 = IPAddress("2001:db8:ffff::10")!

struct DialectTests {
  private func poll(_ dialect: any Dialect, sessions: [String] = [], edit: (String) -> String = { $0 }) throws
    -> DaemonState
  {
    let root = (0..<5).reduce(URL(fileURLWithPath: #filePath)) { url, _ in url.deletingLastPathComponent() }
    let file = try Data(contentsOf: root.appendingPathComponent("fuzz/corpus/bgp/\(dialect.name.lowercased())"))
    var responses = Array(edit(String(decoding: file, as: UTF8.self)).utf8).split(separator: 12)[...]
    return try dialect.poll(sessions: sessions, addresses: [v4, v6]) { _ in
      let response = Array(responses.popFirst() ?? ArraySlice("{}\0\0\0\0".utf8))
      #expect(dialect.isComplete(response))
      #expect(!response.indices.contains { dialect.isComplete(Array(response[..<$0])) })
      return response
    }
  }

  private func conditions(_ state: DaemonState) -> [Condition] {
    var tracker = AnnouncementTracker(daemon: "FRR")
    tracker.take(.success(state), startedAt: Instant(nanoseconds: 0))
    return BGPStatus(reports: [NodeName("n1")!: tracker.report]).sessionConditions
  }

  @Test(arguments: [BIRD(), FRR()] as [any Dialect])
  func `finds sessions and exports`(dialect: any Dialect) throws {
    let state = try poll(dialect)
    #expect(state.sessions.map(\.isEstablished) == [true, true, true, false])
    #expect(state.sessions.map(\.hasBFD) == [true, true, true, false])
    #expect(state.sessions.map(\.holdSeconds) == [90, 90, 90, nil])
    #expect(state.sessions.last?.families == [.v6] && state.sessions.last?.lastError != nil)
    #expect(state.sessions.allSatisfy { IPAddress($0.neighbour ?? "") != nil })
    #expect(state.exports.mapValues(\.count) == [v4: 2, v6: 1])
  }

  @Test func `a listed session that the daemon lacks is down`() throws {
    let state = try poll(FRR(), sessions: ["192.0.2.9", "leaf"])
    #expect(state.sessions.map(\.state) == ["Established", "not configured"])
    #expect(state.exports == [v4: ["192.0.2.9"], v6: []])
  }

  @Test func `a route from a router is no announcement`() throws {
    #expect(try poll(BIRD()) { $0.replacing("[afloat4", with: "[n1_b_v4") }.exports[v4] == [])
    #expect(try poll(FRR()) { $0.replacing("\"sourced\":true,", with: "") }.exports[v4] == [])
  }

  @Test func `an exported prefix around the address is a fault`() throws {
    #expect(try poll(FRR()).leak == nil)
    let route = #"{"advertisedTo":{"192.0.2.9":{}},"paths":[{"sourced":true,"bestpath":{"overall":true}}]}"#
    let state = try poll(FRR()) { $0 + "\u{c}\(route)\0\0\0\0" }
    #expect(conditions(state).contains { $0.code == .bgpFailing && $0.message.contains("203.0.113.10/31") })
  }

  @Test(arguments: [0, 10_000]) func `an advertisement interval is a warning`(milliseconds: Int) throws {
    let response = #"{"leaf":{"bgpState":"Established","minBtwnAdvertisementRunsTimerMsecs":\#(milliseconds)}}"#
    let state = try poll(FRR()) { _ in response + "\0\0\0\0" }
    #expect(conditions(state).map(\.code) == (milliseconds > 0 ? [.bgpSlow] : []))
  }

  @Test(arguments: [false, true]) func `no session counts during an update delay`(isDelayed: Bool) throws {
    let responses = [
      #"{"leaf":{"bgpState":"Established"}}"#, #"{"ipv4Unicast":{"updateDelayInProgress":\#(isDelayed)}}"#,
    ]
    let state = try poll(FRR()) { _ in responses.map { $0 + "\0\0\0\0\u{c}" }.joined() }
    #expect(state.sessions.map(\.isEstablished) == [!isDelayed])
  }

  @Test(arguments: ["gracefulRestartTimerMsecs", "gracefulRestartTimerSec"])
  func `each version of FRR shows a restarting router`(key: String) throws {
    #expect(try poll(FRR()).sessions.allSatisfy { !$0.isRouterRestarting })
    let state = try poll(FRR()) { $0.replacing("\"localGrMode\"", with: "\"\(key)\":90,\"localGrMode\"") }
    #expect(state.sessions.contains { $0.isRouterRestarting })
  }

  @Test func `graceful restart needs both ends`() throws {
    #expect(try poll(BIRD()).sessions.allSatisfy { !$0.restartsGracefully })
    let state = try poll(BIRD()) {
      $0.replacing("Neighbor capabilities", with: "Neighbor capabilities\n Graceful restart")
    }
    #expect(state.sessions.map(\.restartsGracefully) == [true, false, false, false])
  }
}
