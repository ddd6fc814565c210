// A probe repeats its second login only when the result may have changed.

import PostgreSQL
import Primitives
import Testing

struct ReceiverLoginsTests {
  private func at(_ second: Int64) -> Instant { Instant(nanoseconds: second * 1_000_000_000) }

  private func conditions(
    start: String = "100", load: String = "200", client: String = "192.0.2.1", requiresTLS: Bool = true
  ) -> ReceiverLogins.Conditions {
    ReceiverLogins.Conditions(
      serverStart: start, configurationLoad: load, clientAddress: client, requiresTLS: requiresTLS)
  }

  private var proved: ReceiverLogins {
    var logins: ReceiverLogins = ReceiverLogins()
    logins.succeeded(under: conditions(), now: at(0))
    return logins
  }

  @Test func `is due at first, and then once a minute while nothing changes`() {
    var logins: ReceiverLogins = ReceiverLogins()
    var times: [Int64] = []
    for second in stride(from: Int64(0), through: 130, by: 4) where logins.isDue(under: conditions(), now: at(second)) {
      logins.succeeded(under: conditions(), now: at(second))
      times.append(second)
    }
    #expect(times == [0, 60, 120])
  }

  @Test func `is due after a restart or a reload, and for another address or another demand for TLS`() {
    let changes: [ReceiverLogins.Conditions] = [
      conditions(start: "101"), conditions(load: "199"), conditions(client: "192.0.2.9"),
      conditions(requiresTLS: false),
    ]
    for changed in changes { #expect(proved.isDue(under: changed, now: at(4))) }
  }

  @Test func `is due after a failed probe`() {
    var logins: ReceiverLogins = proved
    logins.probeFailed()
    #expect(logins.isDue(under: conditions(), now: at(4)))
  }

  @Test func `is always due without conditions, and such a login proves nothing for later probes`() {
    var logins: ReceiverLogins = proved
    #expect(logins.isDue(under: nil, now: at(4)))
    logins.succeeded(under: nil, now: at(4))
    #expect(logins.isDue(under: nil, now: at(8)))
    #expect(logins.isDue(under: conditions(), now: at(8)))
  }
}
