// A simulated member for `afloat apply`: the real agreement and the real installer, over a disk that can lose power in mid-write.

internal import Apply
internal import Primitives

final class SimulatedDirectory: InstallerDisk {
  struct PowerCut: Error {}

  let mainName = "afloat.yaml"
  var files: [String: Bundle.File] = [:]
  var journal: InstallJournal?
  /// The power fails before the write that finds 0 here.
  var writesLeft = Int.max

  func read(_ name: String) -> Bundle.File? { files[name] }
  func readJournal() -> InstallJournal? { journal }

  func write(_ file: Bundle.File?, to name: String, directoryModes: [String: UInt32]) throws {
    try spend()
    files[name] = file
  }

  func writeJournal(_ journal: InstallJournal?) throws {
    try spend()
    self.journal = journal
  }

  private func spend() throws {
    guard writesLeft > 0 else { throw PowerCut() }
    writesLeft -= 1
  }
}

/// The content of a simulated configuration file.
struct SimulatedFile: Equatable {
  enum Effect: UInt8, CaseIterable { case none, breaksPool, cutsOff, isRefused }

  var number: Int
  var effect = Effect.none
  /// The index of the only member that meets the effect.
  var victim: Int?
  /// One bit for each member.
  var voters: UInt8

  var file: Bundle.File {
    Bundle.File(bytes: [UInt8(number), effect.rawValue, UInt8(victim ?? 255), voters], mode: 0o644)
  }

  func effect(on index: Int) -> Effect { index == victim ?? index ? effect : .none }
}

extension SimulatedFile {
  init(_ file: Bundle.File?) {
    let bytes = file?.bytes ?? [0, 0, 255, 0]
    self.init(
      number: Int(bytes[0]), effect: Effect(rawValue: bytes[1]) ?? .none, victim: bytes[2] == 255 ? nil : Int(bytes[2]),
      voters: bytes[3])
  }
}

struct ApplyMember {
  static let namedFile = "site.pem"

  let index: Int
  let name: NodeName
  let disk = SimulatedDirectory()
  var record = ApplyRecord()
  /// By version id.
  var bundles: [String: Bundle] = [:]
  /// Nil while the machine is off.
  var node: ApplyNode?
  var accepted: SimulatedFile
  var tried: SimulatedFile?
  var job: (work: ApplyJob, endsAt: Instant)?
  var proposal: Version?
  var side = 0

  init(index: Int, name: NodeName, first: SimulatedFile) {
    (self.index, self.name, accepted) = (index, name, first)
    disk.files = [disk.mainName: first.file, Self.namedFile: .init(bytes: [0], mode: 0o600)]
  }

  var running: SimulatedFile { tried ?? accepted }
  private var installer: Installer<SimulatedDirectory> { Installer(disk) }
  private var installed: Bundle? { record.installed.flatMap { bundles[$0] } }

  mutating func boot(fault: ApplyFault?) {
    disk.writesLeft = .max
    if fault == .skipsUndo { disk.journal = nil }
    try? installer.undo()
    if fault == .forgetsVotes { (record.promised, record.accepted) = (nil, nil) }
    accepted = SimulatedFile(disk.files[disk.mainName])
    node = ApplyNode(name: name, record: record)
  }

  mutating func powerOff() { (node, tried, job, proposal) = (nil, nil, nil, nil) }

  /// `fetch` asks the reachable members for a bundle.
  mutating func perform(_ job: ApplyJob, fault: ApplyFault?, fetch: (Version) -> Bundle?) throws -> ApplyJob.Result {
    switch job {
    case .judge: return [.breaksPool, .cutsOff].contains(running.effect(on: index)) ? .failed(["it is broken"]) : .done
    case .revert:
      try installer.undo()
      if fault != .keepsTrial { tried = nil }
      return .done
    case .fetch(let version), .check(let version, _), .startTrial(let version, _), .install(let version):
      guard let bundle = bundles[version.id] ?? fetch(version) else { return .later("no bundle") }
      bundles[version.id] = bundle
      return try perform(job, version, bundle, fault)
    }
  }

  private mutating func perform(_ job: ApplyJob, _ version: Version, _ bundle: Bundle, _ fault: ApplyFault?) throws
    -> ApplyJob.Result
  {
    let next = SimulatedFile(bundle.main)
    if case .fetch = job { return .done }
    guard next.effect(on: index) != .isRefused else { return .failed(["it is refused"]) }
    switch job {
    case .check:
      try installer.prepareCheck(bundle)
      try installer.undo()
      return .checked(ApplyFindings())
    case .startTrial(_, let isCommitted) where !isCommitted || next.voters == accepted.voters:
      try installer.prepareTrial(bundle, over: installed)
      tried = next
      return .done
    default:
      try installer.install(bundle, over: installed)
      if fault == .dropsEdits { disk.journal = nil }
      try installer.finish(bundle, version, over: installed)
      (accepted, tried) = (next, nil)
      return .installed
    }
  }
}
