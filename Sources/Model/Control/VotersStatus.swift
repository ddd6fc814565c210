// The majority as one node sees it, for `status`.

package import Primitives
package import Quorum

package struct VotersStatus: Codable, Equatable, Sendable {
  /// Whose votes count, by the document that the node has. Those that it does not know as members are not among them.
  package var voters: [NodeName]
  /// Of these: who is not heard in both directions.
  package var silent: [NodeName]
  /// Voters that are heard, and vote from another state folder than the one that was agreed on.
  package var uncounted: [NodeName]
  /// How many votes more it takes for a majority.
  package var missing: Int
  /// For how long there has been none; nil while there is one.
  package var missingFor: TimeSpan?
  /// The members that grant all of this node's leases, whether or not their votes count yet. Nil if it holds no lease.
  package var grantors: [Voter]?

  package init(voters: [NodeName], silent: [NodeName], uncounted: [NodeName], missing: Int, missingFor: TimeSpan?) {
    self.voters = voters
    self.silent = silent
    self.uncounted = uncounted
    self.missing = missing
    self.missingFor = missingFor
  }
}
