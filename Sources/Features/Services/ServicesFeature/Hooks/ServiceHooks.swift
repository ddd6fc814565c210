// How a service's hooks are run on this node, whatever its kind.

package import Control
package import Services

package struct HookResult: Sendable {
  package var outcome: HookOutcome
  /// The copy as `check` saw it, or another hook after its work.
  package var report: CopyReport?
  /// Why it did not end well, in words; empty otherwise.
  package var reason: String
  /// Of a check of PostgreSQL.
  package var findings: DatabaseFindings?
  /// Of `demote`: the units that did not stop in time.
  package var killed: [String] = []

  package init(_ outcome: HookOutcome, report: CopyReport? = nil, reason: String = "") {
    self.outcome = outcome
    self.report = report
    self.reason = reason
  }
}

package protocol ServiceHooks: Sendable {
  /// Returns when the hook has ended, or was ended with everything that it had started because its time was over. Never called
  /// twice at one time.
  func run(_ hook: Hook, _ context: HookContext) -> HookResult

  /// The last hook of a service that has left the configuration. The reason of a successful one is a notice for the operator.
  func release(_ context: HookContext) -> HookResult

  /// From another thread: ends the hook that runs, if any, so that the next one need not wait for it.
  func interrupt()
}

extension ServiceHooks {
  package func release(_ context: HookContext) -> HookResult { HookResult(.done) }

  /// Of hooks that are over in a moment.
  package func interrupt() {}
}
