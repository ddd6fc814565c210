// Output for operators while something is other than usual: switched routes, kept addresses, narrow terminals; and the times
// that they type.

import APIModel
import Commands
import Control
import Testing

@Suite("Words for operators") struct OperatorWordsTests {
  static let now = APITime("2026-12-18T15:30:00Z")!
  static let views = Views(style: Style(isColoured: false), now: now)

  @Test("status names routes that were switched") func switched() {
    let listener = APIListener(
      name: "web", bind: ["0.0.0.0:80"], mode: "http", pool: "app", connections: 0, accepted: 0, requests: 0,
      refused: 0,
      switched: ["web/default": "green"])
    let status = APIStatus(verdict: .ok, reasons: [], cluster: nil, node: "n1", version: "1", listeners: [listener])
    #expect(
      Self.views.status(status).contains(
        "switched route web/default goes to pool green (undo with afloat switch web/default --back)\n"))
  }

  @Test("a node that keeps an address for its clients says so") func kept() {
    func text(_ kept: Bool?) -> String {
      Self.views.vips([
        APIVIP(
          name: "web", addresses: ["192.0.2.100/24"], interface: "eth0", holder: "n2", since: nil, cause: "moved",
          keptForClients: kept)
      ])
    }
    #expect(
      text(true).contains(
        "this node has handed over VIP web, "
          + "but keeps the address, without answering ARP or NDP for it, until the open connections close"))
    #expect(text(false) == text(nil) && !text(nil).contains("fenced"))
  }

  @Test(
    "moments as people type them",
    arguments: [
      ("10m", "2026-12-18T15:20:00.000Z"), ("15:20", "2026-12-18T15:20:00.000Z"), ("9:05", "2026-12-18T09:05:00.000Z"),
      ("15:40", "2026-12-17T15:40:00.000Z"), ("15:20:30", "2026-12-18T15:20:30.000Z"),
      ("2026-12-17 15:20", "2026-12-17T15:20:00.000Z"), ("2026-12-17T15:20", "2026-12-17T15:20:00.000Z"),
      ("2026-12-17", "2026-12-17T00:00:00.000Z"), ("2026-12-17T15:20:30.5Z", "2026-12-17T15:20:30.500Z"),
    ]) func moments(_ typed: String, _ meant: String)
  {
    #expect(SinceOption.parse(typed, now: Self.now)?.description == meant)
  }

  @Test("no moments", arguments: ["", "15", "25:00", "15:60", "yesterday", "2026-13-01", "15:20 2026-12-17", "::"])
  func noMoments(_ typed: String) { #expect(SinceOption.parse(typed, now: Self.now) == nil) }
}
