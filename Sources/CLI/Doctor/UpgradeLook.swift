// The changelog's upgrade steps that apply to this configuration. They are notes, and end once no member runs an earlier release.
// Problems that outlast an upgrade, such as a closed port, have their own findings.

internal import Alerts
internal import Control
internal import Primitives
package import Settings

package enum UpgradeLook {
  private static let earlierReleases: Set<String> = ["0.1.0", "0.2.0"]

  /// `versions`: those of this node's agent and of the other members.
  package static func judge(_ file: Configuration, versions: [String]) -> [Finding] {
    if earlierReleases.isDisjoint(with: versions) { return [] }
    return directServers(file) + databases(file) + proxies(file) + drainedServers(file) + receivers(file)
  }

  private static func step(_ change: String, _ remedy: String) -> Finding {
    Finding(.configuration, .note, "upgrade to \(Software.version): \(change)", remedy)
  }

  private static func directServers(_ file: Configuration) -> [Finding] {
    let names: [String] = file.directListeners.map(\.name)
    if names.isEmpty { return [] }
    return [
      step(
        "a server of direct listener \(names.shortList) gets clients only while it responds to the members at the VIP",
        "before the upgrade, let each server's firewall and program accept the members' addresses at the VIP")
    ]
  }

  private static func databases(_ file: Configuration) -> [Finding] {
    let names: [String] = file.services.filter { $0.kind == .postgresql }.map(\.name)
    if names.isEmpty { return [] }
    return [
      step(
        "the role afloat of service \(names.shortList) gets a new password, and admits only members",
        "before the upgrade, give your own programs another role"),
      step(
        "the leader of service \(names.shortList) has standby.signal too",
        "let scripts find the leader by pg_is_in_recovery(), and remove that file when you restore a backup elsewhere"),
      step(
        "stopping the agent stops the leader of service \(names.shortList), even without a successor",
        "run `afloat pause` first whenever the database must keep running"),
    ]
  }

  private static func proxies(_ file: Configuration) -> [Finding] {
    let names: [String] = file.listeners.filter { $0.trustsProxies && $0.forwardedClient == nil }.map(\.name)
    if names.isEmpty { return [] }
    return [
      step(
        "all visitors behind a proxy of listener \(names.shortList) count as one client, so some errors eject no server",
        "once all members are upgraded, set forwarded.client and forwarded.keep")
    ]
  }

  private static func drainedServers(_ file: Configuration) -> [Finding] {
    if file.cluster?.forgetAfter == nil { return [] }
    return [
      step(
        "forget_after also removes a drained server that stays unreachable",
        "put a server into maint before a repair that takes over 30 minutes")
    ]
  }

  private static func receivers(_ file: Configuration) -> [Finding] {
    let names: [String] = file.alerts.filter { $0.kinds == AlertKind.allCases }.map(\.name)
    if names.isEmpty { return [] }
    return [
      step(
        "receiver \(names.shortList) also gets an alert whenever the status stays DEGRADED",
        "if that must not page anyone, list the receiver's kinds in `on`")
    ]
  }
}
