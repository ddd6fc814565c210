// A node's part in an adoption, in the state folder. Only root may write the file, since it names a command that the agent runs.

internal import APIModel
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
    guard let bytes = try Files.readIfThere(Self.path(directory)) else { return }
    guard let stored = try? JSONDecoder().decode(Self.self, from: Data(bytes)), stored.format == Self.presentFormat
    else {
      throw StartFailure(
        "\(Self.path(directory)) is damaged or of a later version (remove it; the node then follows the other members)",
        exitStatus: 2)
    }
    self = stored
  }

  func write(directory: String) throws {
    try Files.replace(Self.path(directory), with: Array(JSONEncoder().encode(self)))
  }

  private static func path(_ directory: String) -> String { directory + "/adoption.json" }
}

extension AdoptionRecord {
  /// A later adoption has to begin by watching.
  static func removeFinished(directory: String) {
    if (try? AdoptionRecord(directory: directory))?.order.phase == .adopted { try? Files.remove(path(directory)) }
  }
}
