// One configuration for all members: `apply`, `reload --all`, and the joins, removals and key rotations that build on `apply`.

package import APIModel
package import AgentKit
internal import Apply
internal import Kernel

package enum ApplyFeature: JoiningFeature {
  /// A failure here must not keep the agent down. The worker undoes an open journal before its next job.
  package static func repair(file: String, stateDirectory: String) {
    let directory = ConfigurationDirectory(file: file, stateDirectory: stateDirectory)
    let former = FormerState(directory: stateDirectory)
    guard former.isMarked || directory.hasJournal || directory.ofEdits.hasJournal,
      let lock = try? Files.lock(stateDirectory + "/afloat.lock")
    else { return }
    // A former cluster's journals would bring its files back.
    for one in [directory, directory.ofEdits] where !former.isMarkedByInit { try? Installer(one).undo() }
    try? former.setAsideIfMarked()
    _ = consume lock
  }

  package static func prepare(_ start: inout PlannedStart) throws -> Builder {
    // Unlike `repair`, this stops the start if the files cannot move.
    try FormerState(directory: start.stateDirectory).setAsideIfMarked()
    let cookieKeys: CookieKeys = CookieKeys(stateDirectory: start.stateDirectory)
    cookieKeys.addFormer(to: &start.plan)
    if start.plan.elector != nil { cookieKeys.remember(start.plan.balancer) }
    return { [path = start.path] context in
      let joint = JointReload(path: path, context)
      guard let cluster = context.cluster else {
        return [joint, ConfigurationRisks(member: nil), ApplyRoutes(orders: nil, admission: nil)]
      }
      try CloneCheck(cluster: cluster.plan.cluster, stateDirectory: context.stateDirectory).refuseStartIfCloned()
      let place = ApplyPlace(path: path, cluster: cluster, context)
      let driver = ApplyDriver(place)
      let orders = ApplyOrders(place, driver)
      let admission = MemberAdmission(orders, earlierDefaults: context.plan.earlierDefaults)
      let notices = RemovalNotices(place, driver)
      try await notices.refuseStartIfRemoved()
      return [
        joint, driver, admission, notices, HostWatch(place, driver), ApplyRoutes(orders: orders, admission: admission),
        CatchUpHold(place: place, driver: driver, children: context.controls), cookieKeys,
        ConfigurationRisks(member: (place, driver)), RemovalRisks(place: place, driver: driver),
        AddressWatch(place: place, driver: driver),
      ]
    }
  }

  package static func join(_ order: JoinOrder) throws -> String? {
    order.invitation.hasPrefix(JoinOrder.memberPrefix) ? try MemberJoin(order).run() : nil
  }
}
