// A standby should listen on the ports of a holder. A port that it lacked as a standby stays missing when it gets a VIP.

internal import Findings

struct ExpectedPorts: Sendable {
  private var lacking: Set<UInt16> = []
  /// See `ServingState.gap`.
  private(set) var gap: String?

  mutating func follow(_ own: ServingState, others: [ServingState], hearsAll: Bool) {
    if !own.holdsVIP, own.ports.count < ServingState.maximumPortCount {
      lacking.formUnion(others.filter(\.holdsVIP).flatMap(\.ports))
    }
    lacking.subtract(own.ports)
    let confirmed: Set<UInt16> = lacking.intersection(others.flatMap(\.ports))
    if hearsAll { lacking = confirmed }
    gap = confirmed.min().map { "its configuration has no listener on port \($0)" }
  }
}
