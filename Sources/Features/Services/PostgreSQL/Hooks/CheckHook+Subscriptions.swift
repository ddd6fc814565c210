// By default a logical subscription commits without waiting for the replicas. Its publisher then forgets changes that a failover loses.

internal import Primitives

extension CheckHook {
  /// Each needs a session in its own database. The next check goes on with the others.
  private static let maximumSubscriptionCount: Int = 8

  func makeSubscriptionsSynchronous(_ connection: Connection) throws(HookEnd) {
    guard cluster.roles.commitsWait else { return }
    // The order is random, so subscriptions that cannot be changed do not hold up the others.
    let hasty: [[String?]] = try connection.ask(
      """
      select datname, quote_ident(subname) from pg_subscription join pg_database on pg_database.oid = subdbid
      where lower(subsynccommit) in ('off', 'local', 'false', 'no', '0') order by random() limit \(Self.maximumSubscriptionCount)
      """)
    var failure: HookEnd?
    for row in hasty {
      guard let database: String = row[0], let name: String = row[1] else { continue }
      let statement: String = "ALTER SUBSCRIPTION \(name) SET (synchronous_commit = on)"
      do throws(HookEnd) {
        try cluster.connectAnew(to: database).ask(statement)
        cluster.session.notify("made the subscription \(name) synchronous, so that a failover loses none of its rows")
      } catch {
        failure = .tryAgain(
          "a failover would lose rows of a subscription, because \(statement) failed: \(error.reason)")
      }
    }
    if let failure { throw failure }
  }
}
