// Alerts by mail, webhook and program, made from the conditions of the status.

package import AgentKit
internal import AlertDelivery
internal import Glibc

package enum AlertsFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder { { [AlertKeeper($0)] } }

  package static func runIfChild(_ arguments: [String]) {
    if arguments.count == 3, arguments[1] == TransferProgram.command { exit(TransferProgram.run(user: arguments[2])) }
  }
}
