// `afloat invite` – prints the line by which machines join the zone. Standard output holds nothing else, so scripts can run it.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Settings

struct InviteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "invite", abstract: "Print the join command for new servers or members.",
    discussion: """
      Run it on a core member. Any number of machines can join with the printed command until it expires, so keep it secret.
      With --member (root only), the invitation is valid for ten minutes and admits one machine as a member.
      Example: afloat invite --label app --for 1h
      """)

  @Option(help: ArgumentHelp("A label for the servers that join; may be repeated.", valueName: "label"))
  var label: [String] = []

  @Option(
    name: .customLong("for"),
    help: ArgumentHelp("How long the invitation is valid, from 1s to 366d (default: 1h).", valueName: "duration"))
  var duration: String?

  @Flag(help: "Revoke all earlier invitations, for servers and members. Machines that have joined stay.")
  var revoke = false

  @Option(
    help: ArgumentHelp(
      "Replace this unreachable server. The new machine gets its name and, by default, its labels. Joining revokes the old server's key.",
      valueName: "name"))
  var replace: String?

  @Flag(help: "Invite a member, which holds VIPs and votes, instead of servers.")
  var member = false

  @Flag(help: "With --member: the new member only votes. It holds no VIP, has no data, and cannot run afloat apply.")
  var witness = false

  @OptionGroup var connection: ConnectionOptions

  private func seconds() throws -> Int64 {
    let duration = duration ?? "1h"
    guard let seconds = Quantities.longSeconds(duration), (1...366 * 86_400).contains(seconds) else {
      throw ValidationError("--for \(duration) is not a duration from 1s to 366d, for instance 1h")
    }
    return seconds
  }

  func validate() throws {
    _ = try seconds()
    if witness, !member { throw ValidationError("--witness needs --member") }
    if member, !label.isEmpty || duration != nil || revoke || replace != nil {
      throw ValidationError("--label, --for, --revoke and --replace are for servers, and cannot be used with --member")
    }
  }

  private func ask() throws -> APIInviteAnswer? {
    if member {
      var request = APIMemberInviteRequest()
      (request.witness, request.by) = (witness, Operator.name)
      return try connection.order(Endpoints.inviteMember, request)
    }
    var request = APIInviteRequest()
    request.labels = label
    request.validMilliseconds = try seconds() * 1_000
    request.revoke = revoke ? true : nil
    (request.replace, request.by) = (replace, Operator.name)
    return try connection.order(Endpoints.invite, request)
  }

  func run() throws {
    guard let answer = try ask() else { return }
    Terminal.write(Words.printable("afloat join \(CoreAddresses.word(answer.core)) \(answer.invitation)") + "\n")
    if Terminal.outputIsTerminal {
      Terminal.write(
        "Run this as root on \(member ? "the new member" : "each new server") before \(answer.ends). Keep it secret.\n",
        toError: true)
    }
    if revoke { Terminal.write("earlier invitations are revoked\n", toError: true) }
    connection.warn(answer.warnings)
  }
}
