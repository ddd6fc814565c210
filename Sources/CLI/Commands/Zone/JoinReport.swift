// The outcome of `afloat join`, for people and as JSON: the core members that hear the server, and its state in the pools.

package import APIModel
internal import Control
package import Primitives

package struct JoinReport: Encodable {
  let cluster: String
  let name: String
  private var labels: [String] = []
  private(set) var heardBy: [String] = []
  /// Absent until the core has told them.
  private var pools: [String: APIServer.State]?
  @OrNull private var servingMilliseconds: Double? = nil
  /// Empty once there is nothing left to wait for.
  package var missing: [String] = []
  /// The server is not meant to get clients yet.
  var isDrained = false

  enum CodingKeys: String, CodingKey {
    case cluster, name, labels, pools, missing
    case heardBy = "heard_by"
    case servingMilliseconds = "serving_after_ms"
  }

  package init(cluster: String, name: String) {
    self.cluster = cluster
    self.name = name
  }

  var isServing: Bool { servingMilliseconds != nil }

  /// Every pool's checks have come to a result.
  var isSettled: Bool { pools?.values.contains(.starting) == false }

  package mutating func take(_ membership: APIMembership, elapsed: TimeSpan) {
    labels = membership.labels
    heardBy = membership.core.filter { $0.fault == nil }.map(\.name)
    missing = membership.core.compactMap { member in
      member.fault.map { "\(member.name) (\(member.address)) has no contact with this server: \($0)" }
    }
    pools = membership.seen?.pools ?? pools
    guard let pools else {
      return missing.append(
        "the core members have not reported this server's pools yet (check later with `afloat members`)")
    }
    let idle = pools.filter { $0.value != .up && $0.value != .backup }.sorted { $0.key < $1.key }
    missing += idle.filter { !isDrained || $0.value != .drain }.map { pool, state in
      let remedy =
        state == .maint
        ? "to enable it, run `afloat server \(pool)/NAME ready` on a core member; `afloat pools` shows the name"
        : "is the application running? `afloat pools` on a core member shows the last health check"
      return "this server's state in pool \(pool) is \(state.rawValue) (\(remedy))"
    }
    servingMilliseconds = pools.isEmpty || !idle.isEmpty ? nil : servingMilliseconds ?? Double(elapsed.milliseconds)
  }

  package var text: String {
    var parts = ["joined \(cluster) as \(name)" + (labels.isEmpty ? "" : " (\(labels.joined(separator: ", ")))")]
    if !heardBy.isEmpty {
      parts.append("connected to \(heardBy.joined(separator: ", "))")
    }
    if let servingMilliseconds {
      parts.append("serving after \(Words.decimal(servingMilliseconds / 1_000, 1)) s")
    } else if let pools {
      parts.append(
        pools.isEmpty
          ? "its labels match no pool, so it gets no traffic"
          : isDrained ? "drained until you run afloat undrain" : "not serving yet")
    }
    return ([parts.joined(separator: "; ")] + missing.map { "  " + $0 }).map { Words.printable($0) + "\n" }.joined()
  }
}
