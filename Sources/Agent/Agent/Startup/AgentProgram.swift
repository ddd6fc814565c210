// The way into `afloat agent`: its options, the choice of the file, and the exit status.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import UnixSignals

/// The options of `afloat agent`.
package struct AgentOptions: Sendable {
  package var configurationFile: String
  package var node: String?
  package var stateDirectory: String
  package var runDirectory: String
  /// Only say whether the configuration is good.
  package var checkOnly: Bool
  /// Only remove what an agent that was killed has left.
  package var removeLeftovers: Bool
  /// A file with errors gives way to the last accepted one.
  package var fallsBack: Bool

  package init(
    configurationFile: String, node: String? = nil, stateDirectory: String = "/var/lib/afloat",
    runDirectory: String = "/run/afloat", checkOnly: Bool = false, removeLeftovers: Bool = false,
    fallsBack: Bool = false
  ) {
    self.fallsBack = fallsBack
    self.configurationFile = configurationFile
    self.node = node
    self.stateDirectory = stateDirectory
    self.runDirectory = runDirectory
    self.checkOnly = checkOnly
    self.removeLeftovers = removeLeftovers
  }
}

package enum AgentProgram {
  /// Of listening sockets; each thread has one for each address. systemd keeps as many over a restart.
  static let maximumSockets = 4_096

  /// Runs until SIGTERM or SIGINT. Returns the exit status: 0 after a graceful stop, 2 for a bad configuration, else 1.
  package static func run(_ options: AgentOptions, features: [any Feature.Type]) async -> Int32 {
    Heap.fixThresholds()
    let sink = LogSink()
    defer { sink.flush(milliseconds: 500) }
    do {
      if options.removeLeftovers {
        for line in try Leftovers.remove(runDirectory: options.runDirectory) { sink.write(line) }
        return 0
      }
      if !options.checkOnly {
        for feature in features {
          feature.repair(file: options.configurationFile, stateDirectory: options.stateDirectory)
        }
      }
      var options = options
      let hasJoined = Files.exists("\(options.stateDirectory)/\(ZoneTerms.keyFile)")
      let isBare = hasJoined && !Files.exists(options.configurationFile)
      if isBare, let name = features.compactMap({ $0.storedName(in: options.stateDirectory) }).first {
        options.node = name.text
      }
      let file = try StartingFile(options, features, isBare: isBare)
      if options.checkOnly {
        try check(file, options, features, sink)
      } else {
        try await Assembly(file, options, features, sink: sink).run()
      }
      return 0
    } catch let error as SettingsError {
      for line in error.lines { sink.write(line) }
      return 2
    } catch let error as NodeNameFault {
      sink.write("\(options.configurationFile): \(error)")
      return 2
    } catch let error as StartFailure {
      sink.write("afloat agent: \(error)")
      return error.exitStatus
    } catch {
      sink.write("afloat agent: \(error)")
      return 1
    }
  }

  private static func check(
    _ file: StartingFile, _ options: AgentOptions, _ features: [any Feature.Type], _ sink: LogSink
  )
    throws
  {
    let configuration = file.loaded.configuration
    try configuration.refuseUnusable(
      file: options.configurationFile, program: Files.faultOfProgram, group: Files.faultOfGroup)
    try configuration.refuseExposedPrograms(file: options.configurationFile, ProgramOwnership.exposure)
    let review = try file.review(for: .check, options, features)
    sink.write("\(options.configurationFile) is valid for node \(file.node)")
    let warnings =
      configuration.warnings
      + configuration.machineWarnings(
        program: Files.faultOfProgram, folder: Files.faultOfServedFolder, group: Files.faultOfGroup,
        exists: Files.exists)
      + configuration.bindWarnings(NetlinkConnection.ownAddresses())
    for warning in warnings + review.warnings { sink.write("warning: \(warning)") }
  }
}
