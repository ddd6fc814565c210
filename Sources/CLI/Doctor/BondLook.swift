// Compares the cluster's timing with the time that a bond needs to switch its ports.

package import Primitives

package enum BondLook {
  package static func judge(silence: TimeSpan, detection: TimeSpan, shortestLease: TimeSpan?) -> [Finding] {
    let short: [String] = [("the detection time", detection), ("a lease", shortestLease ?? silence)]
      .filter { $0.1 < silence }.map { "\($0.0) of \(Spoken.span($0.1))" }
    guard !short.isEmpty else { return [] }
    return [
      Finding(
        .interfaces, .warning,
        "the bond can take \(Spoken.span(silence)) to switch its ports, which outlasts \(Spoken.list(short)) and causes a failover",
        "choose a slower timing on all members, such as `cluster.profile: vm`")
    ]
  }
}
