// The one table from which the verdict, the alerts and the timing of a trial follow. The compiler demands a row for each new code.

extension Condition.Code {
  package struct Row: Sendable {
    /// The part that finds a condition may know better, as when a holder has the problem.
    package let severity: Condition.Severity
    package let alerting: Alerting
    /// While such a condition concerns a member, its alert neither fires nor ends.
    package let explainedBy: [Condition.Code]
    /// A sound change can cause it while only some members have that change, so a trial judges it once all have.
    package let needsAllMembers: Bool

    /// Its own alert says that clients fail, so a milder condition with this code raises `degraded` instead.
    package var isOutage: Bool { alerting.alert?.kind == "critical" }

    init(
      _ severity: Condition.Severity, _ alerting: Alerting = .general, explainedBy: [Condition.Code] = [],
      needsAllMembers: Bool = false
    ) {
      (self.severity, self.alerting, self.explainedBy) = (severity, alerting, explainedBy)
      self.needsAllMembers = needsAllMembers
    }
  }

  /// A warning raises no alert.
  package enum Alerting: Hashable, Sendable {
    /// The alert `degraded`, or `critical` for the whole status.
    case general
    /// One alert for each subject.
    case own(Alert)
    /// One alert for each member that it concerns.
    case ofMembers(Alert)
    /// Its section of the status raises the alerts, because only that shows the subjects whose state is unknown.
    case bySection
    /// It is planned work, or another member raises the alert.
    case never

    package var alert: Alert? {
      switch self {
      case .own(let alert), .ofMembers(let alert): alert
      case .general, .bySection, .never: nil
      }
    }
  }

  package struct Alert: Hashable, Sendable {
    /// A word of `on:`.
    package let kind: String
    /// The alert's subject is `GROUP/NAME`, or else the condition's.
    package let group: String?
    /// `%` stands for the name.
    package let recovery: String
    /// In seconds.
    package let delay: Int64?

    init(_ kind: String, _ group: String?, _ recovery: String, delay: Int64? = nil) {
      (self.kind, self.group, self.recovery, self.delay) = (kind, group, recovery, delay)
    }
  }

  package var row: Row {
    switch self {
    case .splitBrain: Row(.critical, .own(Alert("critical", "holders", "VIP % no longer has several holders")))
    case .noMajority: Row(.critical, .own(Alert("no_quorum", nil, "the voters have a majority again")))
    case .vipUnheld: Row(.critical, .own(Alert("critical", "vip", "VIP % is no longer without a holder")))
    case .cloudOutage: Row(.critical, .own(Alert("critical", "cloud", "the cloud's outage of VIP % is over")))
    case .bgpOutage: Row(.critical, .own(Alert("critical", "bgp", "the BGP outage of VIP % is over")))
    case .serviceNoLeader: Row(.critical, .own(Alert("critical", "service", "service % is no longer without a leader")))
    case .poolOutage: Row(.critical, .own(Alert("critical", "pool", "the outage of pool % is over")))
    case .vipHolderUnreachable, .keepalivedSplitBrain, .keepalivedVIPUnheld, .serviceDataLost, .serviceCommitsBlocked,
      .noElector, .noZone:
      Row(.critical)
    // A standby learns the state of the names from the holder of the site's VIP.
    case .nameOutage, .nameConflict, .nameNeedsMove: Row(.critical, needsAllMembers: true)
    case .noWriter: Row(.critical, needsAllMembers: true)
    case .nameWaiting, .serviceEnding: Row(.degraded, needsAllMembers: true)
    case .serversLockedOut: Row(.degraded)
    case .limitReached: Row(.degraded)
    case .vipDuplicateAddress:
      Row(.degraded, .own(Alert("configuration", "duplicate", "VIP % is no longer claimed by another machine")))
    case .bgpFailing:
      Row(
        .degraded, .ofMembers(Alert("configuration", "bgp", "BGP works on % again", delay: 30)),
        explainedBy: [.bgpOutage])
    case .rebootOverdue: Row(.degraded, .own(Alert("member_gone", "reboot", "the reboot of % is no longer overdue")))
    case .drainAbandoned: Row(.degraded)
    case .steeringFailing, .steeringNoShare:
      Row(.degraded, .ofMembers(Alert("configuration", "steering", "steering works on % again", delay: 30)))
    case .clockSkew:
      Row(.degraded, .ofMembers(Alert("configuration", "clock", "the clock of % no longer differs", delay: 30)))
    case .cloudFailing, .cloudContested, .cloudMoving:
      Row(.degraded, .own(Alert("configuration", "cloud", "the cloud follows VIP % again", delay: 30)))
    case .adoptionRunning, .servicePaused, .memberDrained, .serverDrained, .memberProblem: Row(.degraded, .never)
    case .poolOnFallback, .serverDown, .serversDown, .serverFailing, .certificateUnusable, .failureMargin,
      .memberRefused, .memberDead, .memberStarting, .configurationFallback, .serversUnreachable, .dnsUpdateFailing,
      .dnsRecordsUnreliable, .siteUnreachable, .siteAddressUnconfirmed, .siteUnhealthy:
      Row(.degraded, .bySection)
    case .votersNotAgreed, .formerVoterCounts, .voteNotCounted, .pathFailing, .vipHolderIndirect, .vipHolderIneligible,
      .directFailing, .directServerUnusable, .directServerSilent, .directMTUDiffers, .directPinsLagging, .vipNoStandby,
      .serviceUnknown, .servicePortClosed, .serviceFewReplicas, .serviceMemberProblem, .poolUnreachable, .poolStarting,
      .poolOnCopies, .serverOutlier, .sideOutlier, .poolErrors, .tooManyUp, .processDown, .processStarting,
      .hostProblem,
      .certificatesDiffer, .heartbeatPathLost, .linkBroken, .channelBroken, .passwordsOutdated, .addressListOutdated,
      .accessRuleVoid, .startWouldFail, .versionNotInstalled, .versionConflict, .nodeCannotServe, .coreUnreachable,
      .siteDiffers, .rollingStopped, .vipAddressesDiffer, .vipGroupApart, .hookFailed, .portNotOpen:
      Row(.degraded)
    case .bgpSlow, .bgpUnverified, .steeringThrottled, .directPinsFull, .multicastBlocked, .probeFailing,
      .faultRemembered,
      .configurationWarning, .configurationRefused, .configurationDiffers, .restartNeeded, .editReplaced,
      .applyUnavailable, .switchNotInForce, .agentWarning, .agentUnreachable, .clockUnconfirmed, .stateNotStored,
      .apiNotListening, .accessLogFailing, .interfaceUnfenced, .gateWarning, .electorWarning, .leaseTooShort,
      .balancerWarning, .pageNotWarm, .serviceWarning, .zoneWarning, .sitesWarning, .certificateWarning,
      .certificateNameLost, .acmeFailing, .alertsFailing, .adoptionWarning, .unknown:
      Row(.warning)
    }
  }
}
