// `afloat drill` proves that a failover would work.

internal import APIModel
internal import ArgumentParser
internal import Kernel
internal import Primitives
internal import Settings

struct DrillCommand: ParsableCommand {
  private struct Report: Encodable {
    var drills: [APIDrill] = []
    var skipped: [APIDrillPlan]
  }

  static let configuration = CommandConfiguration(
    commandName: "drill", abstract: "Prove that every standby can serve a virtual IP.",
    discussion: """
      The VIP moves to each standby in turn, and then back. At the first fault it returns at once.
      Without a name, the drill leaves out services, and the VIPs whose moves end connections.
      Exit status: 0 every standby has served, 1 a member could not serve or nothing was drilled, 2 wrong usage.
      """)

  @Argument(
    help: "The name of a virtual IP or a service (default: all that keep their connections).",
    completion: .names(.vips, .services))
  var name: String?

  @Option(help: ArgumentHelp("How long each standby serves, from 1s to 60s (default: 5s).", valueName: "duration"))
  var watch: String?

  @Flag(help: "Only show what would be drilled, and which hooks would run.")
  var check: Bool = false

  @OptionGroup var connection: ConnectionOptions

  private var watchMilliseconds: Int64? { watch.flatMap(Quantities.duration)?.milliseconds }

  func validate() throws {
    if let watch, !APIDrillRequest.watchMilliseconds.contains(watchMilliseconds ?? 0) {
      throw ValidationError("--watch \(watch) is not a duration from 1s to 60s")
    }
  }

  func run() throws {
    let status: APIStatus = try connection.client().get(Endpoints.status)
    let all: [APIDrillPlan] =
      status.vips.isEmpty && status.members.count < 2 ? [] : try connection.client().get(Endpoints.drillPlans)
    let chosen: [APIDrillPlan] = all.filter { name == nil ? $0.cost == nil : $0.name == name || $0.vip == name }
    if let name, chosen.isEmpty {
      throw CommandFailure("there is no VIP or service \(name) (see afloat vips)", exitStatus: 2)
    }
    var report: Report = Report(skipped: name == nil ? all.filter { $0.cost != nil } : [])
    for plan in report.skipped {
      say("\(plan.name) is left out: \(plan.cost ?? "") (to include it, run afloat drill \(plan.name))")
    }
    for plan in chosen {
      say("\(plan.name): each move runs \(plan.hooks.isEmpty ? "no hook" : plan.hooks.joined(separator: ", "))")
      if let cost: String = plan.cost { say("warning: \(cost)") }
    }
    for plan in chosen where !check {
      let request: APIDrillRequest = APIDrillRequest(name: plan.name, watchMilliseconds: watchMilliseconds)
      let drill: APIDrill = try connection.client(timeout: .seconds(240) * Int64(status.members.count)).ask(
        Endpoints.drill, request
      ).value()
      report.drills.append(drill)
      for member in drill.members where !connection.json {
        say("\(drill.name) on \(member.node): \(member.result.rawValue): \(member.detail)")
      }
    }
    if connection.json { Terminal.write(try check ? JSONLine.text(chosen) : JSONLine.text(report)) }
    let errors: [String] = chosen.isEmpty ? ["there is no VIP to drill"] : report.drills.compactMap(\.error)
    if !errors.isEmpty { throw CommandFailure(errors.joined(separator: "; ")) }
  }

  private func say(_ line: String) { Terminal.write(Words.printable(line) + "\n", toError: connection.json) }
}
