// Where `afloat config` finds the accepted configurations: with the agent, or on the disk while no agent runs.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct ConfigSourceOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The state directory to use if the agent is not running (default: /var/lib/afloat).", valueName: "directory"))
  var stateDir: String?

  @OptionGroup var connection: ConnectionOptions
}

protocol ConfigSubcommand {
  var options: ConfigSourceOptions { get }
  func run(_ source: ConfigSource) throws
}

struct ConfigSource {
  private let client: AgentClient
  /// Nil if the agent is asked.
  private let stored: (any StoredConfigurations)?

  /// Another socket belongs to another state directory, so the usual one is no substitute for it.
  init(_ options: ConfigSourceOptions, _ kind: any StoredConfigurations.Type) {
    let client = options.connection.client()
    self.client = client
    let directory =
      options.stateDir ?? (client.socket == AgentClient.defaultSocket ? LocalNode.usualStateDirectory : nil)
    let usable = directory.flatMap {
      Files.exists($0 + "/configurations") && !LocalNode.isLocked($0 + "/afloat.lock") ? $0 : nil
    }
    stored = usable.flatMap { client.isAbsent ? kind.init(directory: $0) : nil }
  }

  func list() throws -> [APIAcceptedConfiguration] {
    try offline { try $0.accepted() } ?? client.get(Endpoints.configurations)
  }

  /// Adds the newest version of `afloat apply` to each entry. Only a running agent of this release knows them.
  func listWithVersions() throws -> [APIAcceptedConfiguration] {
    let versions = stored == nil ? (try? client.get(Endpoints.versions)) ?? [] : []
    return try list().map { entry in
      var entry = entry
      let version = versions.last { $0.number == entry.number }
      (entry.serial, entry.author, entry.applied) = (version?.serial, version?.author, version?.applied)
      return entry
    }
  }

  func text(_ number: Int) throws -> APIConfigurationText {
    try offline { try $0.text(of: number) } ?? client.get(Endpoints.configurationText.query(["number": "\(number)"]))
  }

  /// Nil if the agent is asked.
  func offline<Value>(_ work: (any StoredConfigurations) throws -> Value) throws(CommandFailure) -> Value? {
    do { return try stored.map(work) } catch { throw CommandFailure("\(error)") }
  }

  func newest() throws -> Int {
    guard let newest = try list().last else { throw CommandFailure("the configuration history is empty") }
    return newest.number
  }

  func before(_ number: Int) throws -> Int {
    guard let before = try list().last(where: { $0.number < number }) else {
      throw CommandFailure("the history has no configuration older than number \(number)")
    }
    return before.number
  }
}
