// Ticket keys agree between nodes and neighbouring epochs, and differ between listeners.

import CertificatesFeature
import Testing

@Suite struct TicketKeysTests {
  private func keys(_ secrets: [UInt8] = [1], listener: String = "web", hour: Int64 = 120) -> [[UInt8]] {
    TicketKeys.derive(
      from: secrets.map { Array(repeating: $0, count: 32) }, listener: listener, unixSeconds: hour * 3600)
  }

  @Test func `a ticket opens one epoch earlier and later, and no further`() {
    let sealing = keys()[0]
    #expect(sealing.count == 80 && keys(hour: 131)[0] == sealing)
    #expect([107, 108, 143, 144].map { keys(hour: $0).contains(sealing) } == [false, true, true, false])
  }

  @Test func `the first cluster key seals and both open`() { #expect(keys([2, 1]) == keys([2]) + keys([1])) }
  @Test func `listeners share no key`() { #expect(Set(keys()).isDisjoint(with: keys(listener: "other"))) }
}
