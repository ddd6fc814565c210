// A leader's view of its replicas' streams. Another server may use a member's name, and no failover may rely on that server.

internal import Kernel
internal import Primitives

extension CheckHook {
  /// It holds for one server process.
  struct StreamMemory {
    var postmaster: Int32?
    var foreign: ForeignStreams = ForeignStreams()
    /// See `CopyReport.required`.
    var required: UInt64?
    /// `required` covers all acknowledgements in the names of these barred members.
    var covered: Set<NodeName> = []
  }

  /// The streams of the members that are not barred. Reads no catalog, so that no lock holds it up.
  func streams(_ connection: Connection) throws(HookEnd) -> [ReplicaNames.Stream] {
    let (session, standbys) = (cluster.session, cluster.session.probes.standbys)
    let rows = try connection.ask(
      """
      select application_name, slot_name, pg_wal_lsn_diff(flush_lsn, '0/0'), pid
      from pg_stat_get_wal_senders() sender join pg_stat_get_activity(null) using (pid)
        join pg_get_replication_slots() on active_pid = pid
      where sender.state = 'streaming' and flush_lsn is not null
      """)
    let bySender: [Int32: ReplicaNames.Stream] = rows.reduce(into: [:]) { all, row in
      all[Int32(row[3] ?? "") ?? 0] = cluster.names.stream(
        named: row[0] ?? "", slot: row[1] ?? "", flushed: UInt64(row[2] ?? "") ?? 0)
    }
    let postmaster: Int32? = cluster.postmaster
    if session.streams.postmaster != postmaster {
      // The list keeps a bar over a restart of the agent. Each start as a standby resets the list.
      let list: String = cluster.roles.synchronousList ?? ""
      let barred: [NodeName] = cluster.names.replicas(in: list).filter { !ReplicaNames.counts($0, in: list) }
      session.streams = StreamMemory(postmaster: postmaster, foreign: ForeignStreams(barred: Set(barred)))
    }
    session.streams.foreign.update(streaming: bySender, standbys: standbys, now: Clock.monotonic)
    session.streams.covered.formIntersection(session.streams.foreign.barred)
    return bySender.values.filter { !session.streams.foreign.barred.contains($0.node) }
  }

  /// A new stream acknowledges commits before its proof, so its probe does not wait for the usual interval.
  func probeUnprovedStreams() {
    let unproved: Set<NodeName> = cluster.session.streams.foreign.unproved
    for peer in cluster.peers where unproved.contains(peer.name) {
      guard cluster.session.probes.result(of: peer.name, since: Instant(nanoseconds: .min))?.error == nil else {
        continue
      }
      cluster.session.probes.refresh(peer, comparing: nil, isPaused: cluster.terms.isPaused, isUrgent: true)
    }
  }

  /// Returns the end of a record behind every commit that a foreign stream may have acknowledged.
  func coverForeignAcknowledgements(_ connection: Connection) throws(HookEnd) -> UInt64? {
    let barred: Set<NodeName> = cluster.session.streams.foreign.barred
    if barred != cluster.session.streams.covered {
      let list: String = try connection.row("select current_setting('\(RoleHooks.listName)')")[0]
      cluster.session.streams.required = try writeMessage(connection)
      cluster.session.streams.covered = barred.filter { !ReplicaNames.counts($0, in: list) }
    }
    return cluster.session.streams.required
  }

  /// Writes an empty record to the disk, and returns its end.
  func writeMessage(_ connection: Connection) throws(HookEnd) -> UInt64? {
    UInt64(lsn: try connection.row("select pg_logical_emit_message(true, 'afloat', '')")[0])
  }
}
