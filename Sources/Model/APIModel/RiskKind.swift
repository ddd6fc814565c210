// The one table that says what each command does about each risk. docs/reference/preflight.md is generated from it.

package enum PlannedCommand: String, CaseIterable, Sendable {
  case apply
  case applyWithoutTrial = "apply --watch 0"
  case rollback = "config rollback --all"
  case reload
  /// A rolling run and a removal begin with a drain, which they cannot force.
  case drain
  case move
  case removal = "members remove"
  /// Also `switch`, `label`, `forget` and `leave --now`.
  case order = "server"
}

package enum RiskVerdict: Equatable, Sendable {
  case ignore, warn, refuse
  /// A refusal, unless the operator gives these options.
  case override(String)

  package static let acceptLoss: RiskVerdict = .override("--accept-loss")
}

package enum RiskKind: CaseIterable, Sendable {
  case poolEmptied, overrideLost, addressInUse, cloudUnreadable, addressMissing, serviceBroken, serviceUnready,
    endpointBroken, endpointMoved, trafficInterrupted, sharesReset, memberDropped, keyDropped, fileEmptied,
    accessRuleVoid, serviceRenamed, vipLosesService, programExposed,
    filesUnusable, filesOutdated, certificateLost, trustLost, holderUnreachable, remembered, runUnderWay, runLost
  case drainLimit, noSuccessor, noMajority, lastServer, memberUnaware, successorFaulty, successorCutOff, siteWorse,
    tunnelBroken, sharedTunnelBroken, connectionsReset, someConnectionsReset, leaderLacks, successorInDoubt,
    clusterSplit, writesLost,
    vipUnheld

  private struct Row {
    let meaning: String
    var verdicts: [PlannedCommand: RiskVerdict] = [:]

    init(
      _ meaning: String, refuses: [PlannedCommand] = [], needsForce: [PlannedCommand] = [],
      needsConsent: [PlannedCommand] = [], warns: [PlannedCommand] = []
    ) {
      self.meaning = meaning
      for command in refuses { verdicts[command] = .refuse }
      for command in needsForce { verdicts[command] = .override(command == .drain ? "--force --yes" : "--force") }
      for command in needsConsent { verdicts[command] = .acceptLoss }
      for command in warns { verdicts[command] = .warn }
    }
  }

  package var meaning: String { row.meaning }
  package func verdict(for command: PlannedCommand) -> RiskVerdict { row.verdicts[command] ?? .ignore }

  private var row: Row {
    switch self {
    case .poolEmptied:
      Row(
        "The file removes the last listener, or leaves a pool that is in use without an undrained server.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .overrideLost:
      Row(
        "A drained or enabled server, or a switched listener, route or pool, gets another name.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .addressInUse:
      Row(
        "Another machine has a VIP's new address.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .cloudUnreadable:
      Row(
        "The cloud does not know a VIP's new address, or does not respond.",
        needsForce: [.apply, .applyWithoutTrial, .rollback], warns: [.reload])
    case .addressMissing:
      Row(
        "A member lacks its own new address, or its site's.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .serviceBroken:
      Row(
        "Afloat cannot run a service's PostgreSQL, or a running service's new cluster, port, unit, `hba` line or name would not work.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .serviceRenamed:
      Row(
        "A database, a unit or a program passes from one service to another.",
        refuses: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .serviceUnready:
      Row(
        "Such a change affects a new or paused service, or PostgreSQL refuses new `settings`.",
        warns: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .vipLosesService:
      Row(
        "A VIP no longer follows a service with replicas, so it may move to a replica.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .endpointBroken:
      Row(
        "An open port loses TLS, or a listener leaves all VIPs.",
        needsForce: [.apply, .reload], warns: [.applyWithoutTrial, .rollback])
    case .endpointMoved:
      Row(
        "A listener or a service stops serving an address or a port, which a trial would miss.",
        needsForce: [.apply], warns: [.applyWithoutTrial, .rollback, .reload])
    case .trafficInterrupted:
      Row(
        "An address goes to another holder, a VIP leaves `serve: all`, or the file changes to or from BGP or direct mode.",
        needsForce: [.apply], warns: [.applyWithoutTrial, .rollback, .reload])
    case .sharesReset:
      Row(
        "An undrained voter's address changes, with `serve: all` or direct servers on members.",
        needsForce: [.apply, .applyWithoutTrial], warns: [.rollback, .reload])
    case .memberDropped:
      Row(
        "The file omits an unreachable member.",
        needsForce: [.apply, .applyWithoutTrial, .rollback])
    case .keyDropped:
      Row(
        "The file drops a cluster key that an absent node may need.", needsForce: [.apply, .applyWithoutTrial],
        warns: [.reload])
    case .fileEmptied:
      Row(
        "A password file or an address list that is in use has no entries left.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .accessRuleVoid:
      Row(
        "The file has a void access rule that the running configuration lacks.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .programExposed:
      Row(
        "The file adds a program for root that another user can change.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .filesUnusable:
      Row(
        "A `static` root is missing or unreadable, or a certificate is unusable.",
        needsForce: [.apply, .applyWithoutTrial, .rollback])
    case .filesOutdated:
      Row(
        "A `static` root is empty, or a precompressed file is older than its original.",
        needsForce: [.apply, .applyWithoutTrial])
    case .certificateLost:
      Row(
        "A host name loses its last valid certificate.",
        needsForce: [.apply, .rollback], warns: [.applyWithoutTrial])
    case .trustLost:
      Row(
        "Revoked clients are admitted again, or a restored certificate has expired.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .holderUnreachable:
      Row(
        "A holder's agent is unreachable, so the trial would see no clients.",
        needsForce: [.apply])
    case .remembered:
      Row(
        "Clients will remember a new `hsts` or permanent redirect, even after a rollback.",
        warns: [.apply, .applyWithoutTrial, .rollback, .reload])
    case .runUnderWay:
      Row("A rolling run is under way.", warns: [.apply, .applyWithoutTrial, .rollback, .reload, .removal])
    case .runLost: Row("The member performs an unfinished rolling run.", needsForce: [.removal])
    case .drainLimit:
      Row(
        "The drained nodes have reached `cluster.max_draining`.",
        needsForce: [.drain])
    case .noSuccessor:
      Row(
        "No other member could take a VIP or a DNS name, or keepalived still has the VIPs.",
        needsForce: [.drain])
    case .noMajority:
      Row(
        "The remaining voters would form no majority, or a strict service would have no synchronous replica.",
        needsForce: [.drain])
    case .lastServer:
      Row(
        "The node has the last working servers of a pool without a working fallback.",
        needsForce: [.drain, .removal])
    case .memberUnaware:
      Row(
        "A member would not learn of the drain of a joined server.",
        needsForce: [.drain])
    case .successorFaulty:
      Row(
        "The next holder fails a check of its paths, ports, listeners or pools.",
        needsForce: [.drain, .removal], warns: [.move])
    case .successorCutOff:
      Row(
        "The cloud, BGP or the network would not bring a service's or a quorum VIP's clients to the successor.",
        refuses: [.move], needsForce: [.drain])
    case .siteWorse:
      Row(
        "The next leader's site serves fewer of the service's DNS names.",
        needsForce: [.drain, .move])
    case .tunnelBroken:
      Row(
        "The tunnel to a BGP VIP's next holder fails, so connections would be reset.",
        needsForce: [.drain, .move])
    case .sharedTunnelBroken:
      Row(
        "The same holds for a VIP with `serve: all`.",
        refuses: [.move], needsForce: [.drain])
    case .connectionsReset:
      Row("The VIP or the service keeps no connections through a handover.", warns: [.drain, .move])
    case .someConnectionsReset:
      Row("The next holder has connections to the VIP, or a member lacks the tunnel.", warns: [.drain, .move])
    case .successorInDoubt:
      Row("Probes of the next holder fail, although its own firewall lets clients pass.", warns: [.drain, .move])
    case .leaderLacks:
      Row("The next leader is drained, lacks a logical slot, or has a problem at its site.", warns: [.drain, .move])
    case .clusterSplit:
      Row(
        "The remaining members do not reach each other, or reach fewer joined servers.",
        needsForce: [.removal])
    case .writesLost:
      Row(
        "The member may have the only copy of a service's writes.",
        needsConsent: [.removal])
    case .vipUnheld:
      Row(
        "A VIP would lose its holder to a strict `pool` requirement, or the file removes the last VIP.",
        needsForce: [.apply, .applyWithoutTrial, .rollback, .reload, .drain, .order])
    }
  }
}
