// `afloat alerts` – the receivers, the open problems, and a test message.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct AlertsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "alerts", abstract: "Show the receivers of alerts and the open problems, or send a test alert.",
    subcommands: [List.self, Test.self], defaultSubcommand: List.self)

  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the receivers and the open problems.")
    @OptionGroup var connection: ConnectionOptions

    func run() throws { try connection.show(Endpoints.alerts) { $0.alerts($1) } }
  }

  struct Test: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Send a test alert from this node's agent.",
      discussion: "Any node may have to send alerts, so run this on every node. Exit status 1 if a receiver fails.")
    @Argument(help: "A receiver name from `afloat alerts` (default: all receivers).") var receiver: String?
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
      let client = connection.client(timeout: .seconds(75))
      let response = try client.ask(Endpoints.testAlerts, APIAlertTestRequest(receiver: receiver, by: Operator.name))
      let results: [APIAlertTestResult] = try response.value()
      let lines = results.map {
        Words.printable("\($0.receiver): \($0.fault.map { "FAILED: \($0)" } ?? "sent")") + "\n"
      }
      Terminal.write(connection.json ? connection.line(response.bytes) : lines.joined())
      if results.contains(where: { $0.fault != nil }) { throw ExitCode(1) }
    }
  }
}

extension Views {
  fileprivate func alerts(_ alerts: APIAlerts) -> String {
    guard !alerts.receivers.isEmpty else {
      return "no receivers (add `alerts: [{mail: ADDRESS}]` to the configuration)\n"
    }
    var receivers = Table([
      ("RECEIVER", .left), ("STATE", .left), ("SENDER", .left), ("WAITING", .right), ("LAST FAILURE", .left),
    ])
    for row in alerts.receivers {
      let state =
        row.failing ? Cell("failing", .bad) : row.fault == nil ? Cell("ok", .good) : Cell("has failed", .warning)
      receivers.add(Cell(row.name, .strong), state, Cell(row.sender ?? "-"), "\(row.waiting)", Cell(row.fault ?? "-"))
    }
    var problems = Table([("KIND", .left), ("SINCE", .left), ("PROBLEM", .left)])
    for row in alerts.open { problems.add(Cell(row.kind), Cell(Words.ago(row.since, now: now)), Cell(row.text)) }
    return receivers.text(style) + "\n" + (alerts.open.isEmpty ? "no open problems\n" : problems.text(style))
  }
}
