// `afloat invite` – prints the line by which machines join the zone. Standard output holds nothing else, so scripts can run it.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Settings

struct InviteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "invite", abstract: "Print the command by which servers join the zone.",
    discussion: """
      Run it on a core member. Any number of machines can join with the line until it expires, so keep it secret.
      Example: afloat invite --label app --for 1h
      """)

  @Option(help: ArgumentHelp("A label for the servers that join; may be repeated.", valueName: "label"))
  var label: [String] = []

  @Option(name: .customLong("for"), help: ArgumentHelp("How long it is valid, from 1s to 366d.", valueName: "duration"))
  var duration = "1h"

  @Flag(help: "Revoke all earlier invitations. Servers that have joined stay.")
  var revoke = false

  @OptionGroup var connection: ConnectionOptions

  private func seconds() throws -> Int64 {
    guard let seconds = Quantities.longSeconds(duration), (1...366 * 86_400).contains(seconds) else {
      throw ValidationError("--for \(duration) is not a duration from 1s to 366d, for instance 1h")
    }
    return seconds
  }

  func validate() throws { _ = try seconds() }

  func run() throws {
    var request = APIInviteRequest()
    request.labels = label
    request.validMilliseconds = try seconds() * 1_000
    request.revoke = revoke ? true : nil
    request.by = Operator.name
    guard let answer: APIInviteAnswer = try connection.order(Endpoints.invite, request) else { return }
    Terminal.write(Words.printable("afloat join \(CoreAddresses.word(answer.core)) \(answer.invitation)") + "\n")
    if Terminal.outputIsTerminal {
      Terminal.write("Run this as root on each new server before \(answer.ends). Keep it secret.\n", toError: true)
    }
    if revoke { Terminal.write("earlier invitations are revoked\n", toError: true) }
    connection.warn(answer.warnings)
  }
}
