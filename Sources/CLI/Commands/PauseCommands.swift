// `afloat pause` and `afloat resume` – leave a service alone while somebody works on it by hand.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct PauseCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pause", abstract: "Pause failover and all other management of a service.",
    discussion: """
      The leader keeps its role, and clients are served. If the leader fails,
      no node takes over until you run `afloat resume`. A pause survives restarts and reboots.
      Example: afloat pause db
      """)

  @Argument(help: "The service.", completion: .names(.services))
  var service: String

  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    try connection.order(Endpoints.pause, APIPauseRequest(service: service, by: Operator.name)) { answer in
      answer.changed
        ? "\(answer.service) is paused: nothing is started, stopped or promoted "
          + "until you run afloat resume \(answer.service)"
        : "\(answer.service) was already paused"
    }
  }
}

struct ResumeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "resume", abstract: "Resume a paused service, or choose the node whose data is kept.",
    discussion: """
      On its first start, a service elects a leader only if at most one node holds
      data. If several do, --from names the node whose data is kept. The data of
      the others is not touched, and they join only after a reinit or its deletion.
      If all nodes with every acknowledged write are lost for good, --accept-loss
      promotes another node; the others become its replicas. Also use --accept-loss after restoring a backup:
      the restored data is kept, and the replicas are rewound. With the leader's own name,
      --accept-loss lets commits continue while all replicas are broken.
      Example: afloat resume db --from n1
      """)

  @Argument(help: "The service.", completion: .names(.services))
  var service: String

  @Option(help: ArgumentHelp("The node whose data is kept.", valueName: "node"), completion: .names(.members))
  var from: String?

  @Flag(help: "With --from: discard the writes that the chosen node does not have.")
  var acceptLoss = false

  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if acceptLoss, from == nil { throw ValidationError("--accept-loss needs --from NODE, the node whose data is kept") }
  }

  func run() throws {
    let request = APIPauseRequest(service: service, from: from, acceptLoss: acceptLoss ? true : nil, by: Operator.name)
    if acceptLoss, let from { try stateLoss(from: from) }
    try connection.order(Endpoints.resume, request) { [from] answer in
      if let from {
        return
          "\(answer.service) starts with the data of \(from); `afloat services \(answer.service)` shows the progress"
          + (answer.paused
            ? "\nthe pause ends once \(from) leads; if it does not lead within a minute, repeat this command" : "")
      }
      return answer.changed ? "\(answer.service) is resumed" : "\(answer.service) was not paused"
    }
  }

  private func stateLoss(from node: String) throws {
    struct Question: Codable {
      var service: String
      var from: String
      var acceptLoss: Bool = true
      var check: Bool = true

      enum CodingKeys: String, CodingKey {
        case service, from, check
        case acceptLoss = "accept_loss"
      }
    }
    let endpoint: APIEndpoint<Question, Preflight> = APIEndpoint(post: Endpoints.resume.path)
    let found: Preflight = try connection.client().ask(endpoint, Question(service: service, from: node)).value()
    for line in found.warnings { Terminal.write("warning: \(Words.printable(line))\n", toError: connection.json) }
  }
}

extension ConnectionOptions {
  fileprivate func order(
    _ endpoint: APIEndpoint<APIPauseRequest, APIPauseAnswer>, _ request: APIPauseRequest,
    _ words: (APIPauseAnswer) -> String
  ) throws {
    let client = self.client()
    let response = try client.ask(endpoint, request)
    if json { return Terminal.write(line(response.bytes)) }
    let answer: APIPauseAnswer = try response.value()
    Terminal.write(Words.printable(words(answer)) + "\n")
    if answer.leaderless == true {
      Terminal.write("warning: the service has no leader, so no client is served during the pause\n")
    }
    for line in answer.unwritten ?? [] { Terminal.write(Words.printable(line) + "\n") }
    if !answer.pending.isEmpty {
      Terminal.write(
        Words.printable(
          "not confirmed yet by \(answer.pending.joined(separator: ", ")); each node applies the change once it is reachable"
        )
          + "\n")
    }
  }
}
