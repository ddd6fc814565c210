// The accepted configurations in a state directory, for `afloat config` on a node whose agent is down.

package import APIModel
internal import Control

/// `main` supplies it, since this module does not know the agent's files.
package protocol StoredConfigurations: Sendable {
  init(directory: String)
  func accepted() throws -> [APIAcceptedConfiguration]
  func text(of number: Int) throws -> APIConfigurationText
  func rollBack(to number: Int?, file: String) throws -> APIReloadAnswer
}
