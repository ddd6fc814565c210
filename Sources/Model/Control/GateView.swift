// The kernel gate in the answers of the API.

/// How this node is kept from answering for a VIP that another one holds.
package enum FenceLevel: String, Sendable {
  case kernelGate = "kernel-gate"
  case addressLifetime = "address-lifetime"
}

/// The gate as `status` shows it.
package struct GateView: Equatable, Sendable {
  /// VIPs behind it; the others have addresses that expire. And, by `LeasedService.slotName`, services whose ports are.
  package var fenced: Set<String> = []
  package var warnings: [String] = []
  /// The reason why the steering programs or the tunnel are missing.
  package var steeringProblem: String?
  /// The reason why quorum VIPs are not fenced on some further interface.
  package var unfencedInterfaces: String?

  package init(fenced: Set<String> = [], warnings: [String] = [], steeringProblem: String? = nil) {
    self.steeringProblem = steeringProblem
    self.fenced = fenced
    self.warnings = warnings
  }

  package func fence(of vip: String) -> FenceLevel { fenced.contains(vip) ? .kernelGate : .addressLifetime }
}
