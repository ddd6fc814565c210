// Keeps the majority's time on the disk, so a member that starts alone knows the earliest time that can be right.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives

struct ClockStore: Sendable {
  private struct Content: Codable, Sendable { var unixNanoseconds: Int64 }

  /// The stored time is at most this old when the agent stops.
  private static let interval: TimeSpan = .seconds(300)

  private let file: StateFile<Content>
  /// A slow disk must not delay the reports.
  private let queue: DispatchQueue = DispatchQueue(label: "clock")
  private var written: Int64?
  private var hasFile: Bool

  init(_ cluster: Cluster, directory: String) {
    file = StateFile<Content>(directory + "/clock.json", onDamage: .reset, limit: 4_096)
    let stored: Int64? = (try? file.read())?.value?.unixNanoseconds
    hasFile = stored != nil
    cluster.update { $0.clockSkews.restore(unixNanoseconds: stored, now: .now) }
  }

  mutating func follow(_ cluster: Cluster) {
    var agreed: Int64?
    cluster.update { state in
      // No majority could ever correct the time of a cluster's only member.
      if state.plan.cluster.members.count == 1 { state.clockSkews.restore(unixNanoseconds: nil, now: .now) }
      agreed = state.clockSkews.followMajority(now: .now)
    }
    if agreed == nil, exchange(&hasFile, with: false) {
      written = nil
      queue.async { [file] in try? Files.remove(file.path) }
    }
    guard let agreed, written.map({ abs(agreed - $0) >= Self.interval.nanoseconds }) ?? true else { return }
    (written, hasFile) = (agreed, true)
    // After an error the file keeps an earlier time, and the event log reports the disk.
    queue.async { [file] in try? file.write(Content(unixNanoseconds: agreed)) }
  }
}
