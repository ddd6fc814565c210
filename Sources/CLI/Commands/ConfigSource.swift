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

  /// Adds the newest version of `afloat apply` to each entry. Only the running agent of a member knows them.
  func listWithVersions() throws -> [APIAcceptedConfiguration] {
    let versions = stored == nil ? (try? client.get(Endpoints.versions)) ?? [] : []
    return try list().map { entry in
      var entry = entry
      let version = versions.last { $0.number == entry.number }
      (entry.serial, entry.author, entry.applied) = (version?.serial, version?.author, version?.applied)
      return entry
    }
  }

  func number(of reference: ConfigReference?) throws -> Int? {
    switch reference {
    case nil: return nil
    case .number(let number): return number
    case .version(let serial):
      guard stored == nil else {
        throw CommandFailure("only a running agent knows the versions (use a NUMBER from `afloat config list`)")
      }
      let versions: [APIVersion] = try client.get(Endpoints.versions)
      guard let number: Int = versions.last(where: { $0.serial == serial })?.number else {
        throw ChangeStatus.invalid.failure(
          "this node's history does not have version \(serial) (see `afloat config list`)")
      }
      return number
    }
  }

  /// After `apply` has printed "version 3", an operator may mean that version by a plain 3.
  func ambiguity(of reference: ConfigReference?) -> String? {
    guard case .number(let number)? = reference, stored == nil,
      let versions: [APIVersion] = try? client.get(Endpoints.versions),
      let other: Int = versions.last(where: { $0.serial == number })?.number, other != number
    else { return nil }
    let meaning: String = versions.last { $0.number == number }.map { "is version \($0.serial)" } ?? "is no version"
    return "number \(number) in this node's history \(meaning) (for version \(number), write v\(number))"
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
