// The results of checks on their way to the elector, and the members' grades on their way back.

package import Primitives

/// The key `cluster.paths`.
package enum PathsMode: String, Sendable { case act, report, off }

package struct VIPChecks: Codable, Equatable, Sendable {
  package var vip: String
  package var results: CheckResults
  /// The causes of the bad checks, apart from requirements.
  package var cause: String

  package init(vip: String, results: CheckResults, cause: String) {
    (self.vip, self.results, self.cause) = (vip, results, cause)
  }
}

extension ElectorStatus {
  /// Dead members and those of earlier releases have no entry.
  package func grades(for vip: VIPStatus) -> [(member: NodeName, grades: Grades)] {
    zip(members, vip.grades ?? []).compactMap { member, packed in Grades(packed: packed).map { (member.name, $0) } }
  }
}
