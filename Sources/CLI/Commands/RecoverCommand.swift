// `afloat recover` – after a majority of the voters is lost for good. The state folder's document comes in from outside
// (`AfloatCommand.run`).

package import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct RecoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover", abstract: "Recover the cluster after a majority of its voters is lost for good.",
    discussion: """
      Run it on one surviving node only, with its agent stopped. The other survivors adopt the new voter set when they connect.
      Never boot the lost nodes from their old disks: together they would form a second majority, and a virtual IP or a
      service would have two holders. Wipe or destroy the disks. A node with an empty state directory may join safely.
      Afterwards, `afloat invite --member`, `afloat members remove` and `afloat apply` work without the lost members.
      Example: afloat recover n2 n3
      """)

  @Argument(help: "The members whose disks are lost for good.", completion: .names(.members))
  var lost: [String] = []

  @Option(help: ArgumentHelp("The agent's state directory.", valueName: "directory"))
  var stateDir: String = "/var/lib/afloat"

  @Flag(help: "Confirm that the lost nodes will never boot from their old disks. Skips the prompt.")
  var yesTheyNeverStartAgain = false

  func run(_ open: (_ stateDirectory: String) throws -> OfflineVoters) throws {
    do {
      let done = try Recovery.run(try open(stateDir), lost: lost, isPromised: yesTheyNeverStartAgain) { question in
        Terminal.write(question)
        return readLine()
      }
      Terminal.write(done)
    } catch let failure as CommandFailure {
      throw failure
    } catch {
      throw CommandFailure("\(error)")
    }
  }
}

package enum Recovery {
  /// Returns what is to be done next.
  package static func run(
    _ offline: OfflineVoters, lost: [String], isPromised: Bool, ask: (_ question: String) -> String?
  ) throws -> String {
    let survivors = try survivors(of: offline, lost: lost)
    let gone = offline.voters.filter { !survivors.contains($0) }.map(\.text)
    let voters: [NodeName] = offline.votesAlone ? [offline.node] : survivors
    let rest = list(voters.map(\.text))
    let promise = "\(list(gone)) never \(gone.count == 1 ? "starts" : "start") again"
    if !isPromised {
      let question = """
        This removes \(list(gone)) from the voters: only \(rest) will vote until the lost members are replaced.
        Acknowledged writes stored only on the lost disks are gone. If a node ever boots from such a disk,
        virtual IPs and services can have two holders: wipe or destroy the disks.
        Type "\(promise)" to continue:\u{20}
        """
      guard ask(question) == promise else { throw CommandFailure("not confirmed: nothing was changed") }
    }
    try offline.keep(survivors)
    return
      "\(rest) \(voters.count == 1 ? "is the only voter" : "are the only voters") for now: start the agent, then replace "
      + "\(list(gone)) (afloat invite --member), or run afloat members remove NAME\n"
      + "a service with replicas gets no leader until you run afloat resume SERVICE --from NODE --accept-loss\n"
  }

  private static func survivors(of offline: OfflineVoters, lost: [String]) throws(CommandFailure) -> [NodeName] {
    let voters = offline.voters.map(\.text)
    if lost.isEmpty {
      throw CommandFailure(
        "no lost member was given (list the members whose disks are lost for good; the voters are \(list(voters)))",
        exitStatus: 2)
    }
    if let unknown = lost.first(where: { !voters.contains($0) }) {
      throw CommandFailure("\(Words.printable(unknown)) is not a voter (voters are \(list(voters)))", exitStatus: 2)
    }
    if lost.contains(offline.node.text) {
      throw CommandFailure(
        "\(offline.node) is this node, so its disk is not lost (list only the lost members)", exitStatus: 2)
    }
    let survivors = offline.voters.filter { !lost.contains($0.text) }
    if offline.areQuorum(survivors) {
      throw CommandFailure(
        "\(list(survivors.map(\.text))) are a majority without \(list(lost)), so no recovery is needed: "
          + "start the surviving members, and remove \(list(lost)) from cluster.members"
      )
    }
    return survivors
  }

  private static func list(_ names: [String]) -> String {
    names.count < 2 ? names.joined() : names.dropLast().joined(separator: ", ") + " and " + (names.last ?? "")
  }
}
