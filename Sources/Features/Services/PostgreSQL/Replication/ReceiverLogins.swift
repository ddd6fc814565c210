// Decides whether a probe needs its second login, which it makes as a WAL receiver would.
//
// If the first login got a WAL sender, it has proved the port, TLS, the password, the right to replicate and a free sender. The second
// one then only proves the `replication` rule of pg_hba.conf, and a server reads that file only at a start or a reload.

package import Primitives

package struct ReceiverLogins: Sendable {
  /// The facts that select the rule of pg_hba.conf, as the probe's first login has found them.
  package struct Conditions: Equatable, Sendable {
    var serverStart: String
    var configurationLoad: String
    var clientAddress: String
    var requiresTLS: Bool

    package init(serverStart: String, configurationLoad: String, clientAddress: String, requiresTLS: Bool) {
      (self.serverStart, self.configurationLoad) = (serverStart, configurationLoad)
      (self.clientAddress, self.requiresTLS) = (clientAddress, requiresTLS)
    }
  }

  /// A rule may name hosts or groups, and a reload with an error in postgresql.conf loads the rules without a new time.
  private static let proofLifetime: TimeSpan = .seconds(60)

  private var proof: (conditions: Conditions, at: Instant)?

  package init() {}

  /// - Parameter conditions: nil if no earlier login may count, for example because the first login got no WAL sender.
  package func isDue(under conditions: Conditions?, now: Instant) -> Bool {
    guard let proof, proof.conditions == conditions else { return true }
    return now >= proof.at + Self.proofLifetime
  }

  package mutating func succeeded(under conditions: Conditions?, now: Instant) { proof = conditions.map { ($0, now) } }

  /// Any step of a probe has failed.
  package mutating func probeFailed() { proof = nil }
}
