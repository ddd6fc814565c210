// The requirement `pool`, for the election and for every forecast.

package import Control

extension [PoolStatus] {
  /// Nil while a pool has no status.
  /// - Parameters:
  ///   - destinations: the pools to which the clients of `name` are switched. Each of them must have the servers.
  ///   - sides: the other pools of a split. If one of them can take the clients, the requirement is covered, and not strict.
  package func answer(to name: String, atLeast count: Int, destinations: Set<String>, sides: (String) -> [String])
    -> (answer: RequirementAnswer, isCovered: Bool)?
  {
    let found: [PoolStatus] = filter { destinations.contains($0.name) }
    guard found.count == destinations.count else { return nil }
    func serves(_ name: String) -> Bool { contains { $0.name == name && $0.servingCount >= count } }
    let isMet: Bool = destinations.allSatisfy(serves)
    return (
      RequirementAnswer(
        met: isMet, cause: found.map { $0.requirementCause(isSwitch: $0.name != name) }.joined(separator: "; ")),
      !isMet && destinations.allSatisfy { serves($0) || sides($0).contains(where: serves) }
    )
  }
}

extension PoolStatus {
  /// The servers that count for a requirement.
  package var servingCount: Int { servers.count { $0.state == .up && $0.weight > 0 } }

  package func requirementCause(isSwitch: Bool) -> String {
    let weightless = servers.count { $0.state == .up && $0.weight == 0 }
    return (isSwitch ? "its clients are switched to pool \(name): " : "")
      + "\(servingCount) of \(servers.count) servers are up"
      + (weightless == 0 ? "" : " (not counting \(weightless) with weight 0)")
  }
}
