// Everything on this member that the parts of `apply` work with.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct ApplyPlace: ClusterReading, Sendable {
  let cluster: Cluster
  let board: ConfigurationBoard
  let directory: ConfigurationDirectory
  let store: BundleStore
  let parsed: ParsedTexts
  let former: FormerMembers
  let formerState: FormerState

  init(path: String, cluster: Cluster, _ context: FeatureContext) {
    (self.cluster, board) = (cluster, context.board)
    directory = ConfigurationDirectory(file: path, stateDirectory: context.stateDirectory)
    parsed = ParsedTexts(file: path)
    former = FormerMembers(stateDirectory: context.stateDirectory)
    formerState = FormerState(directory: context.stateDirectory)
    store = BundleStore(stateDirectory: context.stateDirectory, keyDirectory: directory.root)
  }

  /// A dead member stays connected for some seconds, and its reports stop sooner. A removed member's last report may come late.
  var reachable: Set<NodeName> {
    peers.connected.intersection(freshReports.keys).intersection(plan.cluster.members.map(\.name))
  }

  /// Whether a reload would change anything. Named files may lie outside the directory, where no bundle shows their changes.
  func hasUnloadedFiles(since unixNanoseconds: Int64, _ agent: any RunningAgent) async -> Bool {
    guard
      board.configuration.outdatedPasswords({ PasswordFile.current(at: $0, read: ConfigurationFiles.read) }).isEmpty,
      let running = await agent.configurations.acceptedFile(),
      (try? await changes(ofReloading: running, agent))?.isEmpty == true
    else { return true }
    // A reload does not list every replaced secret among its changes.
    return board.configuration.namedFiles(in: running.bytes, file: directory.file).secrets.contains { path in
      directory.name(of: path).flatMap { directory.path(of: $0) } == nil
        && (try? FileStamp(path: path))?.changedUnixNanoseconds ?? 0 > unixNanoseconds
    }
  }

  /// Several members may ask at once, and the agent checks one file at a time.
  private func changes(ofReloading file: FileContents, _ agent: any RunningAgent) async throws -> [String]? {
    for _ in 0..<20 {
      do {
        return try await agent.configurations.load(file, ReloadTerms(.check)).answer().changes
      } catch let refusal as Refusal where refusal.kind == .unavailable {
        try await Task.sleep(for: .milliseconds(100))
      }
    }
    return nil
  }

  /// In the order of `cluster.key`; nil for a key outside the directory.
  func keyNames(of configuration: Configuration) -> [String?] {
    (configuration.cluster?.keyFiles ?? []).map {
      directory.name(of: LoadedConfiguration.resolve($0.path, besides: directory.file))
    }
  }

  /// The bundle's tokens, password files and other secrets, by name. The cluster's keys have rules of their own.
  func secrets(in bundle: Bundle) -> [String: [UInt8]] {
    guard let configuration = try? parsed.configuration(bundle.main.bytes),
      let named = try? parsed.namedFiles(bundle.main.bytes)
    else { return [:] }
    let names = Set(named.secrets.compactMap(directory.name)).subtracting(
      keyNames(of: configuration).compactMap(\.self))
    return bundle.files.filter { names.contains($0.key) }.mapValues(\.bytes)
  }

  /// The cluster's keys once the bundle is installed.
  func keys(of configuration: Configuration, in bundle: Bundle) -> [[UInt8]] {
    (configuration.cluster?.keyFiles ?? []).compactMap { key in
      let path = LoadedConfiguration.resolve(key.path, besides: directory.file)
      let bytes = directory.name(of: path).flatMap { bundle.files[$0]?.bytes } ?? (try? Files.read(path, limit: 4_096))
      return bytes.flatMap(ClusterKey.parse)
    }
  }
}
