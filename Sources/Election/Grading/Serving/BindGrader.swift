// Grades the addresses at which a VIP's required ports are bound, as the check `listeners`. Some programs bind an address only once
// it appears, so only a holder can find a fault. The port may belong to a helper, so the fault never makes a member ineligible:
// the VIP moves only to a member whose program does listen there.

package import Control
package import Findings
package import Primitives

package struct BindGrader: Sendable {
  package typealias Binds = [TransportPort: Set<IPAddress>]

  /// A hook may have to restart the program.
  private static let graceTime: TimeSpan = .seconds(10)

  private var heldSince: [String: Instant] = [:]
  /// By VIP. A fault outlasts the holder's term, until the program binds other addresses.
  private var faults: [String: Binds] = [:]

  package init() {}

  /// By VIP.
  package mutating func grade(_ vips: [VIPConfiguration], binds: Binds, held: Set<String>, now: Instant) -> [String:
    CheckFacts]
  {
    heldSince = Dictionary(uniqueKeysWithValues: held.map { ($0, heldSince[$0] ?? now) })
    let before: [String: Binds] = exchange(&faults, with: [:])
    var all: [String: CheckFacts] = [:]
    for vip in vips {
      let missing: [TransportPort] = vip.requiredPorts.filter { port in
        !vip.addresses.contains { prefix in binds[port]?.contains { $0.receives(at: prefix.address) } == true }
      }
      // The requirement itself names a port that is closed, or open on loopback only. With `at_vip`, it judges every address.
      let elsewhere: Binds = binds.filter { port, bound in
        missing.contains(port) && !bound.allSatisfy(\.isLoopback) && vip.requires.contains { $0.kind == .port(port) }
      }
      let isProven: Bool = now - (heldSince[vip.name] ?? now) >= Self.graceTime || before[vip.name] == elsewhere
      if isProven, !elsewhere.isEmpty { faults[vip.name] = elsewhere }
      if missing.isEmpty || faults[vip.name] != nil {
        all[vip.name] = CheckFacts(.listeners, fault: faults[vip.name].map(Self.cause))
      }
    }
    return all
  }

  /// By VIP.
  var causes: [String: String] { faults.mapValues(Self.cause) }

  private static func cause(_ binds: Binds) -> String {
    binds.map { "port \($0) is open only on \($1.sorted().map(\.description).shortList)" }.sorted().shortList
  }
}
