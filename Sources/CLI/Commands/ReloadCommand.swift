// `afloat reload` – the agent reads its configuration file again.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct ReloadCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "reload", abstract: "Read the configuration again, without dropping a connection or a virtual IP.",
    discussion: """
      A file with errors is refused, all errors are listed, and nothing changes. Changes that need a restart (the
      node's name, the cluster's name, interface or multicast group, the number of threads) are refused as well.
      Open connections of removed servers and listeners may finish. Sending SIGHUP to the agent also reloads the file.
      Before using --all, copy the file to every member. Each member checks its copy, and either all members apply it or none does.
      Exit status: 0 applied, 2 refused.
      """)

  @Flag(help: "Only show what would change.")
  var check = false

  @Flag(help: "Check the file on every member, then apply it everywhere or nowhere.")
  var all = false

  @Flag(help: "With --all: allow the members' files to differ.")
  var allowDifferent = false

  @Flag(help: "Override the refusals of the preflight, such as a pool in use that loses its last server.")
  var force = false

  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if allowDifferent, !all { throw ValidationError("--allow-different needs --all") }
  }

  private func reloadAll() throws {
    let client = connection.client(timeout: .seconds(60))
    let response = try connection.post(
      Endpoints.reloadAll,
      APIJointReloadRequest(check: check, allowDifferent: allowDifferent, force: force ? true : nil, by: Operator.name),
      by: client)
    if connection.json { return Terminal.write(connection.line(response.bytes)) }
    let answer: APIJointReloadAnswer = try response.value()
    let alike = Dictionary(grouping: answer.members) { ReloadAnswer.text($0.value) }
    Terminal.write(
      alike.map { text, members in "\(members.map(\.key).sorted().joined(separator: ", ")): \(text)" }.sorted().joined()
    )
    for name in answer.skipped { Terminal.write("\(name): skipped, since the file adds or removes this member\n") }
  }

  func run() throws {
    if all { return try reloadAll() }
    try ReloadAnswer.show(
      connection, Endpoints.reload,
      APIReloadRequest(check: check ? true : nil, force: force ? true : nil, by: Operator.name))
  }
}

/// What reload and rollback print.
enum ReloadAnswer {
  static func show<Request>(
    _ connection: ConnectionOptions, _ endpoint: APIEndpoint<Request, APIReloadAnswer>, _ request: Request
  ) throws {
    let client = connection.client(timeout: .seconds(30))
    let response = try connection.post(endpoint, request, by: client)
    if connection.json { return Terminal.write(connection.line(response.bytes)) }
    let answer: APIReloadAnswer = try response.value()
    Terminal.write(text(answer))
  }

  static func text(_ answer: APIReloadAnswer) -> String {
    let verb = answer.applied ? "applied" : "would be applied"
    var lines = answer.changes.isEmpty ? ["\(verb): nothing changes"] : ["\(verb):"] + answer.changes.map { "  \($0)" }
    lines += answer.warnings.map { "warning: \($0)" }
    return lines.map { Words.printable($0) + "\n" }.joined()
  }
}
