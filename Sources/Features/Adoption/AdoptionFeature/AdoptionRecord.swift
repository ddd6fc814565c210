// A node's part in an adoption, in the state folder. Only root may write the file, since it names a command that the agent runs.

internal import APIModel
internal import AgentKit
internal import Control
internal import FoundationEssentials
internal import Kernel

struct AdoptionRecord: Codable, Equatable, Sendable {
  private static let presentFormat = 1

  private var format = presentFormat
  var order = AdoptionOrder()
  /// The daemons that the agent has stopped, until they are given back.
  var launches: [KeepalivedLaunch] = []
  /// Their units cannot start.
  var isBarred = false
  /// The listeners have been open, so they also open after an undoing.
  var hasListened = false

  /// Throws `StartFailure`: a guess could give a VIP two holders.
  init(directory: String) throws {
    let file = Self.file(in: directory)
    do { if let stored = try file.read().value { self = stored } } catch {
      if let cause = error.systemError { throw cause }
      throw StartFailure(
        "\(file.path) is damaged or was written by a later version of Afloat "
          + "(remove the file; this node then gets the adoption state from the other members)",
        exitStatus: 2)
    }
  }

  func write(directory: String) throws { try Self.file(in: directory).write(self) }

  private static func file(in directory: String) -> StateFile<Self> {
    StateFile(directory + "/adoption.json", onDamage: .refuse, format: presentFormat)
  }
}

extension AdoptionRecord {
  /// A later adoption has to begin by watching.
  static func removeFinished(directory: String) {
    if (try? AdoptionRecord(directory: directory))?.order.phase == .adopted {
      try? Files.remove(file(in: directory).path)
    }
  }
}
