// The things that `afloat-sim` can simulate, behind one interface.

import Cloud
import ClusterNode
import Primitives
import Services
import Simulator

protocol World {
  /// Plays one history and adds it to the totals.
  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String])
  /// The totals, after so many seconds of processor time.
  func summary(after seconds: Double) -> [String]
}

/// VIPs with and without leases, and the voters.
struct ElectionWorld: World {
  var setup: SimulationSetup
  var totals = SimulationTotals()

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    (setup.seed, setup.keepsLog) = (seed, keepsLog)
    let outcome = Simulation.run(setup)
    totals.add(outcome.totals)
    return (outcome.violation.map { "\($0)" }, outcome.log)
  }

  func summary(after seconds: Double) -> [String] {
    let rate = Double(totals.simulatedNanoseconds) / 1e9 / max(seconds, 1e-3)
    return totals.lines + ["throughput       \(Int(rate)) s of cluster time per second of CPU"]
  }
}

/// One service: a database, or units without data.
struct ServiceWorld: World {
  static let faults = ServiceFaults.all.map(\.name) + ServiceWorldFault.allCases.map(\.rawValue)

  let hasData: Bool
  let fault: String?
  var totals = ServiceTotals()

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = ServiceFaults.all.first { $0.name == fault }?.fault ?? []
    setup.worldFault = fault.flatMap { ServiceWorldFault(rawValue: $0) }
    setup.keepsLog = keepsLog
    let outcome = hasData ? ServiceSimulation.run(setup) : UnitSimulation.run(setup)
    totals.add(outcome.totals)
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { [totals.line] }
}

/// The servers of a zone, and their core.
struct ZoneWorld: World {
  let serverCount: Int
  let fault: ZoneFault?
  var totals: [String: Int] = [:]

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome = ZoneSimulation.run(seed: seed, serverCount: serverCount, fault: fault, keepsLog: keepsLog)
    totals.merge(outcome.counts, uniquingKeysWith: +)
    totals["seeds", default: 0] += 1
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] {
    totals.sorted { $0.key < $1.key }.map(line)
  }
}

/// Drains whose owners die.
struct DrainHistories: World {
  let fault: DrainFault?
  var totals: [String: Int] = [:]

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome: DrainSimulation = DrainSimulation(seed: seed, fault: fault)
    totals.merge(outcome.counts, uniquingKeysWith: +)
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { totals.sorted { $0.key < $1.key }.map(line) }
}

/// The agreement on one configuration, and the files on the members' disks.
struct ApplyHistories: World {
  let fault: ApplyFault?
  var totals: [String: Int] = [:]

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome = ApplySimulation(seed: seed, fault: fault)
    totals.merge(outcome.counts, uniquingKeysWith: +)
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { totals.sorted { $0.key < $1.key }.map(line) }
}

/// The members' checks, as their clients judge them.
struct ChecksHistories: World {
  let fault: ChecksFault?
  let printsStories: Bool
  var totals: [String: Int] = [:]

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome: ChecksSimulation.Outcome = ChecksSimulation.run(seed: seed, fault: fault)
    for name in outcome.counted.union(["seeds"]) { totals[name, default: 0] += 1 }
    if printsStories { print(outcome.story) }
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { totals.sorted { $0.key < $1.key }.map(line) }
}

/// The placement that members publish, and their wait before a stop.
struct PlacementWorld: World {
  let fault: PlacementFault?
  var totals: [String: Int] = [:]

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome = PlacementSimulation.run(seed: seed, fault: fault)
    totals.merge(outcome.counts, uniquingKeysWith: +)
    totals["seeds", default: 0] += 1
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { totals.sorted { $0.key < $1.key }.map(line) }
}

/// A simulation without options, which counts one kind of thing.
struct PlainWorld: World {
  let label: String
  let run: (_ seed: UInt64) -> (violation: String?, log: [String], count: Int)
  var seedCount = 0
  var count = 0

  /// The alert desks of a cluster, and one receiver.
  static var alerts: PlainWorld {
    PlainWorld(label: "events told") { seed in
      let outcome = AlertSimulation(seed: seed)
      return (outcome.violation, outcome.log, outcome.eventCount)
    }
  }

  static let cloudFaults = CloudFault.allCases.map(\.rawValue) + CloudClusterFault.allCases.map(\.rawValue)

  /// Reconcilers and a provider's API: a long history with a model of the election, then a short one with the real election.
  static func cloud(fault name: String?) -> PlainWorld {
    let (fault, clusterFault) = (CloudFault(rawValue: name ?? ""), CloudClusterFault(rawValue: name ?? ""))
    return PlainWorld(label: "calls") { seed in
      let outcome = CloudSimulation(seed: seed, fault: fault)
      guard outcome.violation == nil else { return (outcome.violation, outcome.log, outcome.callCount) }
      let cluster = CloudClusterSimulation.run(seed: seed, fault: clusterFault, reconcilerFault: fault)
      return (cluster.violation?.description, cluster.log, outcome.callCount)
    }
  }

  /// A history of partial faults, then a short one of crashes and partitions among members that advertise grades.
  static func fitness(fault: FitnessFault?) -> PlainWorld {
    PlainWorld(label: "moves") { seed in
      let outcome = FitnessSimulation.run(seed: seed, fault: fault)
      guard outcome.violation == nil else { return outcome }
      var setup: SimulationSetup = SimulationSetup(seed: seed, length: .seconds(2), keepsLog: true)
      (setup.isGraded, setup.hasGroup, setup.faults) = (true, seed % 5 < 2, 10)
      let election: SimulationOutcome = Simulation.run(setup)
      return (election.violation?.description, election.log, outcome.count)
    }
  }

  /// Members that find the owners of connections by offers.
  static func steering(fault: SteeringFault?) -> PlainWorld {
    PlainWorld(label: "accepted offers") { seed in
      let outcome = SteeringSimulation(seed: seed, fault: fault)
      return (outcome.violation, outcome.log, outcome.offerCount)
    }
  }

  /// The members of a pool with `balance: one`.
  static func writers(fault: WriterNode.Fault?) -> PlainWorld {
    PlainWorld(label: "changes of writers") { seed in
      let outcome: WriterSimulation = WriterSimulation(seed: seed, fault: fault)
      return (outcome.violation, outcome.log, outcome.changeCount)
    }
  }

  /// Two or three sites, with or without a majority.
  static func sites(fault: String?) -> PlainWorld {
    PlainWorld(label: "faults") { seed in
      let (outcome, dynamic) = (SiteSimulation(seed: seed, fault: fault), DynamicSiteSimulation(seed: seed))
      let log = outcome.violation == nil ? outcome.log + dynamic.log : outcome.log
      return (outcome.violation ?? dynamic.violation, log, outcome.faultCount + dynamic.faultCount)
    }
  }

  mutating func play(seed: UInt64, keepsLog: Bool) -> (violation: String?, log: [String]) {
    let outcome = run(seed)
    seedCount += 1
    count += outcome.count
    return (outcome.violation, outcome.log)
  }

  func summary(after seconds: Double) -> [String] { [line("seeds", seedCount), line(label, count)] }
}

private func line(_ label: String, _ count: Int) -> String {
  "\(label)\(String(repeating: " ", count: max(1, 20 - label.count)))\(count)"
}
