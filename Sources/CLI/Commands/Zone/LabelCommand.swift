// `afloat label` – changes the labels of servers, and with them their pools.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct LabelCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "label", abstract: "Change the labels of servers. Labels decide which pools a server is in.",
    discussion: "Run it on a core member. Example: afloat label web-117 web-118 --add canary --remove app")

  @Argument(help: "The servers.", completion: .names(.zoneServers))
  var names: [String]

  @Option(help: ArgumentHelp("A label to add; may be repeated.", valueName: "label"))
  var add: [String] = []

  @Option(help: ArgumentHelp("A label to remove; may be repeated.", valueName: "label"))
  var remove: [String] = []

  @OptionGroup var force: ForceOption
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if add.isEmpty, remove.isEmpty { throw ValidationError("no label was given (use --add or --remove)") }
    if let both = add.first(where: remove.contains) {
      throw ValidationError("label \(both) is given to both --add and --remove")
    }
  }

  func run() throws {
    var order = APIZoneOrder(names: names)
    order.add = add
    order.remove = remove
    (order.by, order.force) = (Operator.name, force.force)
    guard let answer: APIZoneAnswer = try connection.order(Endpoints.label, order) else { return }
    let changes = add.map { "with label \($0)" } + remove.map { "without label \($0)" }
    Terminal.write("\(Words.few(answer.names)): now \(Words.printable(changes.joined(separator: ", ")))\n")
    connection.warn(answer.warnings)
  }
}
