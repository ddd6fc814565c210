// Only `promote` makes a primary. A running primary ignores `standby.signal`, so that file is always there, and the server's next
// start is as a standby, whoever starts it. Only a leader that Afloat lets go removes the file.

internal import Glibc
internal import Kernel
internal import Primitives

struct StartMode {
  let cluster: DebianCluster

  /// A server that is still starting may have missed the file, and would pass for a standby.
  func keepStandby() throws(HookEnd) {
    if cluster.serverStatus == "ready" { try cluster.write(cluster.standbySignal, "") }
  }

  /// For a server that has led, and now runs as a standby or is about to.
  func endLeadership() throws(HookEnd) {
    let slots: [String] = cluster.slots.logicalSlotFiles.map(\.name)
    try cluster.stateFile.update { ($0.keepsWALForRewind, $0.leadersSlots) = (true, slots) }
    cluster.archive.takeOverArchiveBacklog()
    for name in cluster.archive.owedSegments { _ = cluster.archive.mark(name, as: ".done") }
  }

  /// Somebody else has restarted a leader, which still has a leader's settings. True if that was so.
  func settleStandby() throws(HookEnd) -> Bool {
    guard cluster.runsAsFollower, let list: String = cluster.roles.synchronousList, list != RoleHooks.nobody else {
      return false
    }
    // Older releases gave a standby this list.
    if list != "ANY 1 (*)" {
      try endLeadership()
      try cluster.settingsFiles.setSource(nil)
    }
    try cluster.roles.setAcknowledging(RoleHooks.nobody, isKnown: true)
    return true
  }

  /// Lets a running primary start as a plain PostgreSQL would.
  func allowPrimary() throws(HookEnd) {
    guard cluster.runsAsPrimary, Files.exists(cluster.standbySignal) else { return }
    try cluster.settingsFiles.enforce(only: ["restore_command"], hidesArchive: false)
    try removeSignal()
  }

  func removeSignal() throws(HookEnd) {
    if Files.exists(cluster.standbySignal) { try retriable { try Files.remove(cluster.standbySignal) } }
    try retriable { try Files.synchronizeDirectory(of: cluster.standbySignal) }
  }

  var advice: String {
    let name: String = "\(cluster.terms.version)/\(cluster.terms.cluster)"
    return Files.exists(cluster.standbySignal)
      ? "PostgreSQL \(name) starts as a standby on this node (to promote it without Afloat, stop the agent, and see "
        + "/usr/share/doc/afloat/docs/reference/postgresql.md for pg_ctlcluster \(name.replacing("/", with: " ")) promote and the next steps)"
      : "PostgreSQL \(name) starts as a primary on this node (if another member leads by now, stop this server)"
  }

  /// The hook `release`: the service or the package is being removed.
  func release() throws(HookEnd) -> String {
    guard cluster.isManaged, cluster.hasData else { return "" }
    if cluster.terms.isLeading { try allowPrimary() }
    try? noteUnwatchedPrimary()
    return advice
  }

  /// The hook `halt`: the agent stops for good. Another node may lead soon, and would discard further writes here.
  func halt() throws(HookEnd) -> String {
    guard cluster.isManaged, cluster.runsAsPrimary, let postmaster: Int32 = cluster.postmaster else { return "" }
    // A paused leader has no such file.
    guard Files.exists(cluster.standbySignal) else {
      try noteUnwatchedPrimary()
      return ""
    }
    kill(postmaster, SIGINT)
    return "stopping PostgreSQL with its agent (to keep a primary running without the agent, run afloat pause first)"
  }

  private func noteUnwatchedPrimary() throws(HookEnd) {
    if cluster.runsAsPrimary { try cluster.stateFile.update { $0.hadLoneCommits = true } }
  }
}
