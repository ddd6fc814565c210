// The configuration that an agent starts with. Under the unit, a file with errors gives way to the last accepted one, so that a
// typing error on the disk does not turn a reboot or an upgrade into an outage.

internal import API
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct StartingFile {
  let loaded: LoadedConfiguration
  let node: NodeName
  /// Nil for a server of a zone without a file.
  let contents: FileContents?
  /// The errors of the file on the disk, if the last accepted one replaces it.
  private(set) var errors: [String] = []
  /// The errors may quote the file, so only the log has them.
  private var quotesFile: Bool = false

  init(_ options: AgentOptions, _ features: [any Feature.Type], isBare: Bool) throws {
    let own = Result { try Self(options, text: nil, isBare: isBare) }
    let history = ConfigurationHistory(directory: options.stateDirectory)
    guard options.fallsBack, !options.checkOnly, !isBare,
      let text = try? history.entries().last.map({ try history.contents(of: $0) }),
      text.bytes != (try? own.get())?.contents?.bytes, var accepted = try? Self(options, text: text, isBare: false)
    else {
      self = try own.get()
      // A first start takes no site down. With `apply`, the file is the one that the other members run.
      if options.checkOnly || (try? history.entries().isEmpty) == true && loaded.configuration.cluster?.apply != true {
        try loaded.configuration.refuseVoidAccessRules(file: options.configurationFile)
      }
      return
    }
    switch own {
    case .success(let file): accepted.errors = try file.obstacles(since: accepted, options, features)
    // A valid file without this node has taken it out of the cluster.
    case .failure(let error as NodeNameFault): throw error
    case .failure(let error as SettingsError): (accepted.errors, accepted.quotesFile) = (error.lines, true)
    case .failure(let error): accepted.errors = ["\(error)"]
    }
    self = accepted.errors.isEmpty ? try own.get() : accepted
  }

  private init(_ options: AgentOptions, text: FileContents?, isBare: Bool) throws {
    let path = options.configurationFile
    let file: FileContents? = isBare ? nil : text ?? (try? ConfigurationFiles.read(path))
    contents = file
    func name(in configuration: Configuration) throws -> NodeName {
      try configuration.nodeName(
        option: options.node, hostname: Host.name, former: StoredName(in: options.stateDirectory).name)
    }
    func load(others: [String: FileContents]) throws -> LoadedConfiguration {
      try ConfigurationFiles.load(path, text: file, others: others, mayLackPages: true) { try? name(in: $0) }
    }
    var loaded = isBare ? .ofBareServer : try load(others: [:])
    let lists = SavedBlocklists(stateDirectory: options.stateDirectory).replacements(in: loaded.configuration)
    if !lists.isEmpty { loaded = try load(others: lists) }
    node = try name(in: loaded.configuration)
    loaded.configuration.localize(for: node)
    loaded.configuration.bondSilence = Bond.longestSilence(of: loaded.configuration.cluster?.interfaces ?? [])
    self.loaded = loaded
  }

  /// The changes that a reload would refuse for this machine's sake.
  private func obstacles(since accepted: StartingFile, _ options: AgentOptions, _ features: [any Feature.Type]) throws
    -> [String]
  {
    let (before, after) = (accepted.loaded.configuration, loaded.configuration)
    var found = missingInterfaces.subtracting(accepted.interfaces).sorted().map { "interface \($0) does not exist" }
    // The sockets of known ports may have stayed open over the restart. During an adoption another program has the new ones.
    let known = Set(before.listeners.flatMap(\.bind).map(\.port))
    for bind in after.listeners.flatMap(\.bind) where !known.contains(bind.port) && after.cluster?.adopt == nil {
      do { try ListeningSocket.checkIsFree(bind) } catch { found.append("\(error)") }
    }
    let review = try review(for: .fallback, options, features)
    var (filledBefore, filledAfter) = (before, after)
    (filledBefore.pools, filledAfter.pools) = (
      try accepted.review(for: .pools, options, features).pools, review.pools
    )
    let emptied = EmptiedPools(from: filledBefore, to: filledAfter, switches: [], orders: [], isStart: true)
    found += after.voidAccessRules(since: before)
    found += after.refusedPrograms(since: before, exempt: [], ProgramOwnership.exposure)
    return found + review.errors + emptied.risks.map { "\($0.cause) (\($0.remedy))" }
  }

  func review(for purpose: FileReview.Purpose, _ options: AgentOptions, _ features: [any Feature.Type]) throws
    -> FileReview
  {
    var review = FileReview(
      for: purpose, loaded, node: node, path: options.configurationFile, stateDirectory: options.stateDirectory)
    for feature in features { try feature.review(&review) }
    return review
  }

  private var elector: ElectorConfiguration? { loaded.configuration.elector(node: node, keys: loaded.keys) }
  private var interfaces: Set<String> { Set(elector.map { $0.interfaces + $0.vips.map(\.interface) } ?? []) }

  private var missingInterfaces: Set<String> {
    (try? NetlinkConnection().links()).map { interfaces.subtracting($0.map(\.name)) } ?? []
  }

  var warning: String? {
    guard !errors.isEmpty else { return nil }
    return "this agent has started with the last accepted configuration, because the current file has errors: "
      + (quotesFile ? "afloat check lists them" : errors.prefix(3).joined(separator: "; "))
      + " (fix them and run afloat reload, or run afloat config rollback)"
  }
}
