// Which term this node was told to lead a service in, for services whose own state does not say it. Kept in the run folder: after a
// start of the machine nothing leads any more.

package import Kernel
package import Services

package struct ServiceMark: Sendable {
  private let stem: String
  private var path: String { "\(stem).term" }

  package init(service: String, runFolder: String) { stem = "\(runFolder)/service-\(service)" }

  /// Matches a file while the service leads here, or is paused.
  var permitPattern: String { "\(stem).{term,paused}" }

  func setPaused(_ isPaused: Bool) {
    guard isPaused != Files.exists("\(stem).paused") else { return }
    if isPaused {
      try? Files.replace("\(stem).paused", with: [], mode: 0o644)
    } else {
      try? Files.remove("\(stem).paused")
    }
  }

  /// Also where a promotion has begun, and may have failed.
  package var term: Term? {
    let words = String(decoding: ((try? Files.readIfThere(path, limit: 4096)) ?? nil) ?? [], as: UTF8.self).split(
      separator: " ")
    return words.count == 2 && words[1] == Self.boot ? Term(words[0]) : nil
  }

  /// Before anything is started.
  package func set(_ term: Term) throws(SystemError) {
    try Files.replace(path, with: Array("\(term) \(Self.boot)".utf8), mode: 0o644)
  }

  /// After everything has ended.
  package func clear() { try? Files.remove(path) }

  /// A run folder may outlive a start of the machine.
  private static var boot: String { Host.bootID }
}
