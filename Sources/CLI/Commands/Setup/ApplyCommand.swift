// `afloat apply` – one file, and the files that it names, for all members.

internal import APIModel
internal import ArgumentParser
internal import Kernel
internal import Primitives
internal import Settings

struct ApplyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "apply", abstract: "Send a configuration to all members, test it in a trial, then keep or undo it.",
    discussion: """
      Run it as root on any member. It sends the file and the files that it references under /etc/afloat. Every member checks \
      them first. Then the members run the new configuration for a trial period. Members that hold a VIP switch last. \
      The change is undone on all members if a new critical condition appears, the balancer's errors jump, or a member is lost. \
      Changes to members, keys, quorum or services get no trial, and must be applied separately from other changes. \
      An unreachable member catches up when it returns.
      \(ChangeStatus.help)
      """)

  @Argument(help: ArgumentHelp("The file (default: this member's own, /etc/afloat/afloat.yaml).", valueName: "file"))
  var file: String?

  @OptionGroup var options: ApplyOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    var request = try options.request()
    if let file, file == "-" || ["/dev/std", "/dev/fd/"].contains(where: file.hasPrefix) {
      throw ChangeStatus.invalid.failure(
        "the configuration cannot be a pipe or standard input (save it to a file first)")
    }
    do throws(SystemError) { if let file { request.file = try Files.resolved(file) } } catch {
      throw ChangeStatus.invalid.failure("\(error)")
    }
    try connection.apply(Endpoints.apply, request)
  }
}

struct ApplyOptions: ParsableArguments {
  @Flag(help: "Only check the configuration on every member, and show what would change.")
  var check = false

  @Option(
    help: ArgumentHelp(
      "How long the trial lasts on all members, up to 10m (default: 10s, or longer if a script has changed). With 0 there is no trial and no automatic undo.",
      valueName: "duration"))
  var watch: String?

  @Flag(
    help:
      "Override the refusals of the preflight, and settle a conflict between the configurations of members."
  )
  var force = false

  @Flag(help: "In a cluster with two voters, apply even if the other voter is unreachable.")
  var allowMissing = false

  var areGiven: Bool { check || force || allowMissing || watch != nil }

  func validate() throws { _ = try request() }

  func request() throws -> APIApplyRequest {
    var request = APIApplyRequest()
    (request.check, request.force, request.allowMissing, request.by) = (check, force, allowMissing, Operator.name)
    guard let watch else { return request }
    guard let span = watch == "0" ? .zero : Quantities.duration(watch),
      span.milliseconds <= APIApplyRequest.longestWatchMilliseconds
    else { throw ValidationError("--watch \(watch) is not 0 or a duration of up to 10m, such as 30s") }
    request.watchMilliseconds = span.milliseconds
    return request
  }
}
