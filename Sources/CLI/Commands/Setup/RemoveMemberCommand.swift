// `afloat members remove` – drains a member, and takes it out of every member's file.

internal import APIModel
internal import ArgumentParser
internal import Doctor
internal import Kernel
internal import Primitives

struct RemoveMemberCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "remove", abstract: "Take a member out of the cluster.",
    discussion: """
      Run it as root on a member that stays. If the member to remove is reachable, it is drained first; \
      then it discards its keys and stops its agent. \
      If the cluster has only two voters and you remove the unreachable one, you must confirm that it will never start again.
      \(ChangeStatus.help)
      """)

  @Argument(help: "The name of the member to remove.", completion: .names(.members))
  var member: String

  @Flag(
    help: "In a cluster with two voters, confirm without a prompt that the unreachable voter will never start again.")
  var yesItNeverStartsAgain = false

  @Flag(help: "Remove the member even if the remaining ones cannot reach each other, or cannot serve clients.")
  var force = false

  @Flag(help: "Remove the member even if it may have the only copy of a service's writes.")
  var acceptLoss = false

  @OptionGroup var connection: ConnectionOptions

  func run(_ openVoters: (_ stateDirectory: String) throws -> OfflineVoters) throws {
    var request = APIMemberRemoval(name: member)
    (request.check, request.force, request.by) = (true, force ? true : nil, Operator.name)
    request.acceptLoss = acceptLoss ? true : nil
    var checked = try connection.change(Endpoints.removeMember, request)
    let members = try connection.client().get(Endpoints.members)
    let isDead = members.contains { $0.name == member && $0.state == .dead }
    if checked.outcome == .refused, isDead, members.count(where: { $0.role != "observer" }) == 2 {
      try confirmLoss()
      request.isLost = true
      checked = try connection.change(Endpoints.removeMember, request)
    }
    var answer = checked
    if checked.outcome == .checked {
      if !isDead, !force, let own = members.first(where: \.isSelf),
        connection.client().socket == AgentClient.defaultSocket,
        let rule = Doctor.ruleAgainstClients(file: LocalNode.usualConfiguration, node: own.name)
      {
        throw ChangeStatus.refused.failure(
          "this node could not take over from \(member): \(rule); --force overrides this")
      }
      if !isDead { try drain() }
      request.check = nil
      answer = try connection.change(Endpoints.removeMember, request)
    }
    if answer.needsRecovery == true { try recoverVotes(openVoters) }
    try connection.conclude(answer)
  }

  private func confirmLoss() throws {
    guard !yesItNeverStartsAgain else { return }
    let promise = "\(member) never starts again"
    Terminal.write(
      Words.printable(
        "\(member) is unreachable, and this member alone is not a majority. If \(member) ever starts again, both may hold the same VIP."
      )
        + "\nType \"\(Words.printable(promise))\" to continue: ", toError: true)
    guard readLine() == promise else {
      throw ChangeStatus.refused.failure(
        "not confirmed, so nothing was changed (in a script, pass --yes-it-never-starts-again)")
    }
  }

  private func drain() throws {
    var request = APIDrainRequest(node: member, reason: "being removed from the cluster", by: Operator.name)
    request.leaving = true
    do {
      let askedAt: Instant = Clock.monotonic
      let answer = try connection.client(timeout: .seconds(30)).ask(Endpoints.drain, request).value()
      try DrainCommand.watch(answer, askedAt: askedAt, connection, printsResult: false)
    } catch let fault as ClientFault {
      throw ChangeStatus.refused.failure(
        "\(fault); run `afloat drain \(member)` first (with any override flags that you need), then retry the removal")
    } catch is ExitCode {
      throw ChangeStatus.unfinished.failure(
        "\(member) is still a member, since its drain has not finished (run this command again)")
    }
  }

  /// Voters that have once agreed on a list cannot shorten it without a majority.
  private func recoverVotes(_ open: (_ stateDirectory: String) throws -> OfflineVoters) throws {
    let local = try LocalNode(connection.client(), stateDirectory: nil)
    guard try local.controlUnit("stop") else {
      throw ChangeStatus.unfinished.failure(
        "\(member) was removed, but its vote still counts (stop the agent on this node, and run afloat recover \(member))"
      )
    }
    let recovered = Result {
      try Recovery.run(try open(local.stateDirectory), lost: [member], isPromised: true) { _ in nil }
    }
    _ = try local.controlUnit("start")
    if case .failure(let error) = recovered {
      throw ChangeStatus.unfinished.failure("\(member) was removed, but its vote still counts: \(error)")
    }
  }
}
