// The blocklists in force. A failed download leaves an empty file, which a reload refuses. A start cannot refuse it without an
// outage, so it takes the saved entries, and the status reports the file as changed.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct SavedBlocklists {
  private let file: StateFile<[AddressList]>

  init(stateDirectory: String) { file = StateFile(stateDirectory + "/blocklists.json", onDamage: .reset) }

  private var saved: [AddressList] { (try? file.read().value) ?? [] }

  /// By path: the former content of the blocklists that have become empty.
  func replacements(in configuration: Configuration) -> [String: FileContents] {
    let emptied: [String] = configuration.blocklists.filter { $0.isUsable && $0.count == 0 }.map(\.path)
    if emptied.isEmpty { return [:] }
    return saved.filter { emptied.contains($0.path) }.reduce(into: [:]) { all, list in
      let lines: [String] = list.networks.map { $0.length == $0.address.bitCount ? "\($0.address)" : "\($0)" }
      all[list.path] = FileContents(bytes: Array(lines.joined(separator: "\n").utf8), mode: 0o644)
    }
  }

  /// A list that was unusable at the start keeps its copy.
  func save(_ configuration: Configuration) throws {
    let former: [AddressList] = saved
    let next: [AddressList] = configuration.blocklists.compactMap { list in
      list.isUsable ? list : former.first { $0.path == list.path }
    }
    if next != former { try file.write(next) }
  }
}

extension Configuration {
  /// The address lists that admit more clients when they are empty.
  fileprivate var blocklists: [AddressList] {
    let sides: [RouteConfiguration.Match] = listeners.flatMap(\.routes).map {
      $0.protects || !$0.servesContent ? $0.match : $0.exception
    }
    let paths: Set<String> = Set(sides.flatMap { $0.sourceFiles + $0.peerFiles })
    return addressLists.filter { paths.contains($0.path) }
  }
}
