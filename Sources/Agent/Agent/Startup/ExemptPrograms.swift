// Up to release 0.3.0, root ran programs whatever their owners. Refusing one after an upgrade could take a site down. So the
// programs that were exposed at the upgrade keep running as root until only root can change them.

internal import AgentKit
internal import Kernel
internal import Settings

struct ExemptPrograms {
  /// Release 0.3.0 has accepted configurations without writing this file.
  private let file: StateFile<[[String]]>
  private let history: ConfigurationHistory

  init(stateDirectory: String) {
    file = StateFile(stateDirectory + "/exempt-programs.json", onDamage: .reset)
    history = ConfigurationHistory(directory: stateDirectory)
  }

  /// A program stays exempt while the configuration lacks it, because a trial may be undone.
  func commands(for configuration: Configuration) -> Set<[String]> {
    if let stored: [[String]] = try? file.read().value {
      return Set(stored.filter { !$0.isEmpty && ProgramOwnership.refusal(of: $0) != nil })
    }
    guard (try? history.entries().isEmpty) == false else { return [] }
    return Set(configuration.exposedPrograms(ProgramOwnership.exposure).map(\.command))
  }

  /// Call this before the configuration enters the history.
  func note(_ commands: Set<[String]>) throws {
    if (try? file.read().value).map(Set.init) != commands { try file.write(Array(commands)) }
  }
}
