// `afloat key rotate` – a new key for the whole cluster.

internal import APIModel
internal import ArgumentParser

struct KeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key", abstract: "Manage the cluster's key.", subcommands: [Rotate.self])

  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Give all members and servers a new cluster key.",
      discussion: """
        Run it as root on any member. The rotation does not move any VIP. \
        The old key stays valid until every member and server has the new one. \
        The password with which PostgreSQL replicates changes too, and the command names the secrets that it does not replace. \
        If the old key was stolen, replace it by hand instead: the thief could read the new key in transit.
        \(ChangeStatus.help)
        """)

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
      try connection.conclude(try connection.change(Endpoints.rotateKey, APIKeyRotation(by: Operator.name)))
    }
  }
}
