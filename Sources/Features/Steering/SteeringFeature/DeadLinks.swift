// A link can fail and keep its carrier. If a second network still carries the heartbeats, the election does not notice that.

package import Primitives

package struct DeadLinks {
  /// By other member and path: whether its heartbeats arrive there. Nil while that is unknown.
  package typealias Paths = [NodeName: [Bool?]]

  private var accusedSince: [Int: Instant] = [:]
  /// The paths on which this member is cut off.
  package private(set) var dead: Set<Int> = []

  package init() {}

  /// By member: its lost paths on which another member's heartbeats do arrive.
  package static func accusations(_ paths: Paths) -> [NodeName: [Int]] {
    let working = Set(paths.values.flatMap { heard in heard.indices.filter { heard[$0] == true } })
    return paths.filter { $0.value.contains(true) }
      .mapValues { heard in heard.indices.filter { heard[$0] == false && working.contains($0) } }
      .filter { !$0.value.isEmpty }
  }

  /// Heartbeats arrive, but none on this path.
  static func isSilent(_ path: Int, in paths: Paths) -> Bool {
    let living = paths.values.filter { $0.contains(true) }
    return !living.isEmpty && living.allSatisfy { $0.indices.contains(path) && $0[path] != true }
  }

  /// A dead link stays so until a heartbeat arrives on it, even if its witnesses stop.
  package mutating func follow(_ paths: Paths, accused: Set<Int>, delay: TimeSpan, now: Instant) {
    func isSilent(_ path: Int) -> Bool { Self.isSilent(path, in: paths) }
    let before = accusedSince
    accusedSince = accused.filter(isSilent).reduce(into: [:]) { $0[$1] = before[$1] ?? now }
    dead = dead.filter(isSilent).union(accusedSince.filter { now - $0.value >= delay }.keys)
  }
}
