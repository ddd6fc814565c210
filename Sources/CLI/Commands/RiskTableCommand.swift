// Prints the tables of docs/reference/preflight.md, for `make reference`.

internal import APIModel
internal import ArgumentParser
internal import Kernel

struct RiskTableCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "risk-table", abstract: "Print the preflight's table.", shouldDisplay: false)

  func run() {
    Terminal.write(table([.apply, .applyWithoutTrial, .rollback, .reload]) + table([.drain, .move, .removal, .order]))
  }

  private func table(_ commands: [PlannedCommand]) -> String {
    func line(_ cells: [String]) -> String { "| \(cells.joined(separator: " | ")) |\n" }
    let kinds: [RiskKind] = RiskKind.allCases.filter { kind in commands.contains { kind.verdict(for: $0) != .ignore } }
    let rows: [String] = kinds.map { kind in line([kind.meaning] + commands.map { cell(kind.verdict(for: $0)) }) }
    return "\n" + line(["risk"] + commands.map { "`\($0.rawValue)`" })
      + String(repeating: "|---", count: commands.count + 1) + "|\n" + rows.joined()
  }

  private func cell(_ verdict: RiskVerdict) -> String {
    switch verdict {
    case .ignore: "–"
    case .warn: "warning"
    case .refuse: "refusal"
    case .override(let options): "`\(options)`"
    }
  }
}
