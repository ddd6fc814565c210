// Another configuration on its way through the parts of the agent.

package import APIModel
package import Settings

package struct Reload: Sendable {
  package let loaded: LoadedConfiguration
  package let path: String
  /// The configuration in force.
  package let before: Configuration
  /// The new configuration, with the servers of its pools.
  package var configuration: Configuration
  /// The plan that the children will get.
  package var plan: SupervisorPlan
  /// Nothing will be applied, so no file may be created.
  package var isCheck = false
  /// The file waits for the next start, so ports and the present state say nothing about it.
  package var needsRestart = false
  /// The files for TLS, as they are on the disk now.
  package var certificates: [APICertificate] = []
  /// Lines for the operator.
  package var changes: [String] = []
  package var warnings: [String] = []

  package init(
    _ loaded: LoadedConfiguration, path: String, before: Configuration, configuration: Configuration,
    plan: SupervisorPlan
  ) {
    self.loaded = loaded
    self.path = path
    self.before = before
    self.configuration = configuration
    self.plan = plan
  }
}

/// A part's share of a reload that it has accepted. After a check, or after another part's refusal, none of the steps is called.
package struct PreparedReload: Sendable {
  /// Comes before the children get the plan.
  package let stage: @Sendable () async -> Void
  /// The children have the plan.
  package let commit: @Sendable () async -> Void
  /// The children have refused the plan.
  package let cancel: @Sendable () async -> Void

  package init(
    stage: @escaping @Sendable () async -> Void = {}, commit: @escaping @Sendable () async -> Void,
    cancel: @escaping @Sendable () async -> Void = {}
  ) {
    self.stage = stage
    self.commit = commit
    self.cancel = cancel
  }
}
