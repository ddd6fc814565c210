// Planted faults, one for each rule about drains. Each distorts an input of the shipped code, or skips a call of it.

package enum DrainFault: String, CaseIterable, Sendable {
  case skipsTurn = "skips-turn"
  case overlooksDrains = "overlooks-drains"
  case hidesConnections = "hides-connections"
  case hidesOwnClients = "hides-own-clients"
  case believesOldReports = "believes-old-reports"
  case parsesOwner = "parses-owner"
  case inheritsDeadline = "inherits-deadline"
  case ignoresChecks = "ignores-checks"
  case ignoresRequirements = "ignores-requirements"
  case demandsUnmetRequirement = "demands-unmet-requirement"
  case demandsRole = "demands-role"
  case takesRunsDrain = "takes-runs-drain"
  case dropsOrderForKeptKey = "drops-order-for-kept-key"
}
