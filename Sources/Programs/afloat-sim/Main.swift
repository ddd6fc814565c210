// Runs the election, a service or a zone in a simulated cluster: `afloat-sim --seeds N [--seed S]`. Ends with 1 at the first seed that breaks an
// invariant, after printing the end of its log; `--seed S` alone runs that seed again. `--plant` puts a known fault into the
// nodes, to see how many seeds it takes to find it.

import ClusterNode
import Glibc
import Primitives
import Services
import Simulator

@main
struct Main {
  static func main() {
    let arguments = CommandLine.arguments.dropFirst()
    if arguments == ["--firewall"] { return FirewallQuestions.respond() }
    func text(_ name: String) -> String? {
      guard let position = arguments.firstIndex(of: name), position + 1 < arguments.endIndex else { return nil }
      return arguments[position + 1]
    }
    func number(_ name: String) -> UInt64? { text(name).flatMap { UInt64($0) } }
    let plant = text("--plant")
    let fault = PlantedFaults.all.first { $0.name == plant }?.fault
    let service = text("--service")
    let nodes = number("--nodes").map { Int(clamping: $0) }
    let vips = number("--vips").map { Int(clamping: $0) }
    let zone = number("--zone").map { Int(clamping: $0) }
    let zoneFault = plant.flatMap { ZoneFault(rawValue: $0) }
    let drainFault: DrainFault? = plant.flatMap { DrainFault(rawValue: $0) }
    let applyFault = plant.flatMap { ApplyFault(rawValue: $0) }
    let steeringFault = plant.flatMap { SteeringFault(rawValue: $0) }
    let fitnessFault = plant.flatMap { FitnessFault(rawValue: $0) }
    let placementFault = plant.flatMap { PlacementFault(rawValue: $0) }
    let writerFault: WriterNode.Fault? = plant.flatMap { WriterNode.Fault(rawValue: $0) }
    let isSound = arguments.allSatisfy { argument in
      switch argument {
      case "--seeds", "--seed": number(argument) != nil
      case "--plant" where arguments.contains("--drains"): drainFault != nil
      case _ where arguments.contains("--drains"): argument == "--drains" || !argument.hasPrefix("-")
      case _ where arguments.contains("--alerts"): argument == "--alerts" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--sites"): SiteSimulation.faults.contains(plant ?? "")
      case _ where arguments.contains("--sites"): argument == "--sites" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--apply"): applyFault != nil
      case _ where arguments.contains("--apply"): argument == "--apply" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--cloud"): PlainWorld.cloudFaults.contains(plant ?? "")
      case _ where arguments.contains("--cloud"): argument == "--cloud" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--steering"): steeringFault != nil
      case _ where arguments.contains("--steering"): argument == "--steering" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--checks"): plant.flatMap(ChecksFault.init) != nil
      case _ where arguments.contains("--checks"):
        ["--checks", "--stories"].contains(argument) || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--fitness"): fitnessFault != nil
      case _ where arguments.contains("--fitness"): argument == "--fitness" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--placement"): placementFault != nil
      case _ where arguments.contains("--placement"): argument == "--placement" || !argument.hasPrefix("-")
      case "--plant" where arguments.contains("--writers"): writerFault != nil
      case _ where arguments.contains("--writers"): argument == "--writers" || !argument.hasPrefix("-")
      case "--zone": ZoneSimulation.serverCounts.contains(zone ?? 0)
      case "--plant" where zone != nil: zoneFault != nil
      case _ where zone != nil: !argument.hasPrefix("-")
      case "--nodes", "--vips", "--seconds", "--heartbeat": number(argument) != nil && service == nil
      case "--plant": service == nil ? fault != nil : ServiceWorld.faults.contains(plant ?? "")
      case "--service": service == "database" || service == "unit"
      case "--quorum": text(argument) == "yes" || text(argument) == "no"
      default: !argument.hasPrefix("-")
      }
    }
    let seconds = number("--seconds") ?? 60
    let heartbeat = number("--heartbeat")
    guard isSound, nodes.map({ (2...7).contains($0) }) ?? true, vips.map({ (1...64).contains($0) }) ?? true,
      heartbeat.map({ (1...1000).contains($0) }) ?? true,
      (1...86_400).contains(seconds)
    else {
      printUsage()
      exit(2)
    }
    let first = number("--seed") ?? 1
    let seeds = number("--seeds") ?? (number("--seed") == nil ? 100 : 1)
    if arguments.contains("--drains") { return search(DrainHistories(fault: drainFault), seeds, from: first) }
    if arguments.contains("--alerts") { return search(PlainWorld.alerts, seeds, from: first) }
    if arguments.contains("--sites") { return search(PlainWorld.sites(fault: plant), seeds, from: first) }
    if arguments.contains("--apply") { return search(ApplyHistories(fault: applyFault), seeds, from: first) }
    if arguments.contains("--cloud") { return search(PlainWorld.cloud(fault: plant), seeds, from: first) }
    if arguments.contains("--steering") { return search(PlainWorld.steering(fault: steeringFault), seeds, from: first) }
    if arguments.contains("--checks") {
      let world = ChecksHistories(
        fault: plant.flatMap(ChecksFault.init), printsStories: arguments.contains("--stories"))
      return search(world, seeds, from: first)
    }
    if arguments.contains("--fitness") { return search(PlainWorld.fitness(fault: fitnessFault), seeds, from: first) }
    if arguments.contains("--placement") { return search(PlacementWorld(fault: placementFault), seeds, from: first) }
    if arguments.contains("--writers") { return search(PlainWorld.writers(fault: writerFault), seeds, from: first) }
    if let zone { return search(ZoneWorld(serverCount: zone, fault: zoneFault), seeds, from: first) }
    if let service { return search(ServiceWorld(hasData: service == "database", fault: plant), seeds, from: first) }
    var setup = SimulationSetup(
      seed: first, nodeCount: nodes, length: .seconds(Int64(seconds)), plantedFaults: fault ?? [])
    setup.vipCount = vips
    setup.quorum = text("--quorum").map { $0 == "yes" }
    setup.heartbeat = heartbeat.map { .milliseconds(Int64($0)) }
    search(ElectionWorld(setup: setup), seeds, from: first)
  }

  private static func printUsage() {
    print(
      """
      usage: afloat-sim [--seeds N] [--seed FIRST] [--nodes 2-7] [--vips 1-64] [--heartbeat MS] [--seconds N]
                        [--quorum yes|no] [--plant FAULT]
             afloat-sim --service database|unit [--seeds N] [--seed FIRST] [--plant FAULT]
             afloat-sim --zone 10-1000 [--seeds N] [--seed FIRST] [--plant FAULT]
             afloat-sim --alerts [--seeds N] [--seed FIRST]
             afloat-sim --drains [--seeds N] [--seed FIRST] [--plant FAULT]
             afloat-sim --sites|--apply|--cloud|--steering|--fitness|--placement|--writers [--seeds N] [--seed FIRST] [--plant FAULT]
             afloat-sim --checks [--stories] [--seeds N] [--seed FIRST] [--plant FAULT]
             afloat-sim --firewall
        --seeds      histories to run: 100, or 1 with --seed
        --seed       the first of them: 1
        --nodes      members of the cluster, else drawn from each seed
        --vips       that they share, else drawn from each seed: 1 to 4
        --heartbeat  1 to 1000 ms, else drawn from each seed: 2 to 100 ms
        --quorum     whether VIPs need leases, else in a quarter of the seeds
        --seconds    1 to 86400, the least that a history lasts in the cluster's time: 60
        --service    a service with copies of its data, or one without, instead of the election
        --zone       so many servers and their core, instead of the election
        --alerts     the sending of alerts, instead of the election
        --drains     the admission, progress and end of drains, instead of the election
        --sites      failover between sites, instead of the election
        --apply      one configuration for all members, instead of the election
        --cloud      the calls that move VIPs in a cloud, alone and with the election
        --steering   connections that members pass to each other, with the election
        --checks     the members' checks among firewalls and clients, with the election
        --stories    prints each of those histories and its outcome as JSON
        --fitness    partial faults and the comparison of members, with the election
        --placement  the published successors and reasons, and the wait before a stop, with the election
        --writers    the one writer of a pool, instead of the election
        --firewall   verdicts of this host's rules about the packets on standard input
        --plant      a known fault
      """)
    print("faults: \(PlantedFaults.all.map(\.name).joined(separator: ", "))")
    print("faults of services: \(ServiceWorld.faults.joined(separator: ", "))")
    print("faults of zones: \(ZoneFault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of drains: \(DrainFault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of sites: \(SiteSimulation.faults.joined(separator: ", "))")
    print("faults of apply: \(ApplyFault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of clouds: \(PlainWorld.cloudFaults.joined(separator: ", "))")
    print("faults of checks: \(ChecksFault.allCases.map(\.description).joined(separator: ", "))")
    print("faults of fitness: \(FitnessFault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of placement: \(PlacementFault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of writers: \(WriterNode.Fault.allCases.map(\.rawValue).joined(separator: ", "))")
    print("faults of steering: \(SteeringFault.allCases.map(\.rawValue).joined(separator: ", "))")
  }

  private static func search(_ world: some World, _ seeds: UInt64, from first: UInt64) {
    var world = world
    var progress = SimulationProgress(total: seeds)
    Interruption.notice()
    let began = clock()
    for seed in first..<(first + seeds) {
      let outcome = world.play(seed: seed, keepsLog: false)
      progress.step()
      guard let violation = outcome.violation else {
        if Interruption.isWanted { break }
        continue
      }
      progress.clear()
      for line in world.play(seed: seed, keepsLog: true).log.suffix(loggedLines) { print(line) }
      print("FAILED \(violation)")
      exit(1)
    }
    progress.clear()
    for line in world.summary(after: Double(clock() - began) / Double(CLOCKS_PER_SEC)) { print(line) }
    if progress.done < seeds {
      print("INTERRUPTED after \(progress.done) of \(seeds) histories: no invariant was broken in them")
      exit(130)
    }
    print("OK")
  }

  /// How much of a failed history is shown: its last round, as a rule.
  static let loggedLines = 1000
}
