// The answer to a request with `check: true`: its steps and risks, as this node sees them now.

package struct Preflight: Codable, Equatable, Sendable {
  package var steps: [String]
  package var warnings: [String]

  package init(steps: [String], warnings: [String] = []) {
    self.steps = steps
    self.warnings = warnings
  }
}
