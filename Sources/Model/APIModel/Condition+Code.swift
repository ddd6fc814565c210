// The codes of conditions. They are a contract: a code may be added, and never renamed.
// docs/reference/conditions.md has a row for each.

extension Condition {
  /// The cases stand in topics, in the order in which `status` lists them.
  package enum Code: String, Codable, CaseIterable, Sendable {
    // Several holders
    case splitBrain = "split_brain"
    // Voters
    case votersNotAgreed = "voters_not_agreed"
    case noMajority = "no_majority"
    case formerVoterCounts = "former_voter_counts"
    case voteNotCounted = "vote_not_counted"
    // VIPs
    case vipUnheld = "vip_unheld"
    case pathFailing = "path_failing"
    case vipHolderUnreachable = "vip_holder_unreachable"
    case vipHolderIndirect = "vip_holder_indirect"
    case vipHolderIneligible = "vip_holder_ineligible"
    case vipDuplicateAddress = "vip_duplicate_address"
    case cloudOutage = "cloud_outage"
    case cloudFailing = "cloud_failing"
    case cloudContested = "cloud_contested"
    case cloudMoving = "cloud_moving"
    case bgpOutage = "bgp_outage"
    case bgpFailing = "bgp_failing"
    case bgpSlow = "bgp_slow"
    case bgpUnverified = "bgp_unverified"
    case steeringFailing = "steering_failing"
    case steeringNoShare = "steering_no_share"
    case steeringThrottled = "steering_throttled"
    case directFailing = "direct_failing"
    case directServerUnusable = "direct_server_unusable"
    case directServerSilent = "direct_server_silent"
    case directMTUDiffers = "direct_mtu_differs"
    case directPinsFull = "direct_pins_full"
    case directPinsLagging = "direct_pins_lagging"
    case vipNoStandby = "vip_no_standby"
    case vipGroupApart = "vip_group_apart"
    case adoptionRunning = "adoption_running"
    case keepalivedSplitBrain = "keepalived_split_brain"
    case keepalivedVIPUnheld = "keepalived_vip_unheld"
    // Services
    case serviceUnknown = "service_unknown"
    case serviceNoLeader = "service_no_leader"
    case serviceDataLost = "service_data_lost"
    case serviceCommitsBlocked = "service_commits_blocked"
    case servicePortClosed = "service_port_closed"
    case servicePaused = "service_paused"
    case serviceFewReplicas = "service_few_replicas"
    case serviceEnding = "service_ending"
    case serviceMemberProblem = "service_member_problem"
    // Pools
    case poolOutage = "pool_outage"
    case noWriter = "no_writer"
    case poolUnreachable = "pool_unreachable"
    case poolStarting = "pool_starting"
    case poolOnFallback = "pool_on_fallback"
    case poolOnCopies = "pool_on_copies"
    case serverDown = "server_down"
    case serversDown = "servers_down"
    case tooManyUp = "too_many_up"
    case serverFailing = "server_failing"
    case serverOutlier = "server_outlier"
    case sideOutlier = "side_outlier"
    case poolErrors = "pool_errors"
    // Processes
    case noElector = "no_elector"
    case processDown = "process_down"
    case processStarting = "process_starting"
    case limitReached = "limit_reached"
    // The host
    case hostProblem = "host_problem"
    case hookFailed = "hook_failed"
    case portNotOpen = "port_not_open"
    // Certificates
    case certificateUnusable = "certificate_unusable"
    case certificatesDiffer = "certificates_differ"
    // Members
    case failureMargin = "failure_margin"
    case memberRefused = "member_refused"
    case memberDead = "member_dead"
    case memberStarting = "member_starting"
    case memberDrained = "member_drained"
    case heartbeatPathLost = "heartbeat_path_lost"
    // Links
    case linkBroken = "link_broken"
    case channelBroken = "channel_broken"
    // The file
    case configurationFallback = "configuration_fallback"
    case passwordsOutdated = "passwords_outdated"
    case addressListOutdated = "address_list_outdated"
    case accessRuleVoid = "access_rule_void"
    case startWouldFail = "start_would_fail"
    case versionNotInstalled = "version_not_installed"
    case versionConflict = "version_conflict"
    // Standbys
    case nodeCannotServe = "node_cannot_serve"
    // The zone
    case serversUnreachable = "servers_unreachable"
    case serversLockedOut = "servers_locked_out"
    case noZone = "no_zone"
    case coreUnreachable = "core_unreachable"
    case serverDrained = "server_drained"
    // Sites
    case nameOutage = "name_outage"
    case nameConflict = "name_conflict"
    case nameNeedsMove = "name_needs_move"
    case nameWaiting = "name_waiting"
    case dnsUpdateFailing = "dns_update_failing"
    case dnsRecordsUnreliable = "dns_records_unreliable"
    case siteUnreachable = "site_unreachable"
    case siteDiffers = "site_differs"
    case siteAddressUnconfirmed = "site_address_unconfirmed"
    case siteUnhealthy = "site_unhealthy"
    // Rolling runs
    case rollingStopped = "rolling_stopped"
    case rebootOverdue = "reboot_overdue"
    case drainAbandoned = "drain_abandoned"
    // Files that differ
    case vipAddressesDiffer = "vip_addresses_differ"
    // The conditions of other members
    case memberProblem = "member_problem"
    // Warnings about the network and the file
    case multicastBlocked = "multicast_blocked"
    case probeFailing = "probe_failing"
    case faultRemembered = "fault_remembered"
    case configurationWarning = "configuration_warning"
    // Other warnings
    case configurationRefused = "configuration_refused"
    case configurationDiffers = "configuration_differs"
    case restartNeeded = "restart_needed"
    case editReplaced = "edit_replaced"
    case applyUnavailable = "apply_unavailable"
    case switchNotInForce = "switch_not_in_force"
    case agentWarning = "agent_warning"
    case agentUnreachable = "agent_unreachable"
    case clockSkew = "clock_skew"
    case clockUnconfirmed = "clock_unconfirmed"
    case stateNotStored = "state_not_stored"
    case apiNotListening = "api_not_listening"
    case accessLogFailing = "access_log_failing"
    case interfaceUnfenced = "interface_unfenced"
    case gateWarning = "gate_warning"
    case electorWarning = "elector_warning"
    case leaseTooShort = "lease_too_short"
    case balancerWarning = "balancer_warning"
    case pageNotWarm = "page_not_warm"
    case serviceWarning = "service_warning"
    case zoneWarning = "zone_warning"
    case sitesWarning = "sites_warning"
    case certificateWarning = "certificate_warning"
    case certificateNameLost = "certificate_name_lost"
    case acmeFailing = "acme_failing"
    case alertsFailing = "alerts_failing"
    case adoptionWarning = "adoption_warning"
    /// A code of a later version.
    case unknown

    package init(from decoder: any Decoder) throws {
      self = Self(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .unknown
    }

    private static let firstOfTopics: Set<Code> = [
      .splitBrain, .votersNotAgreed, .vipUnheld, .serviceUnknown, .poolOutage, .noElector, .hostProblem,
      .certificateUnusable, .failureMargin, .linkBroken, .configurationFallback, .nodeCannotServe, .serversUnreachable,
      .nameOutage, .rollingStopped, .vipAddressesDiffer, .memberProblem, .multicastBlocked, .configurationRefused,
    ]
    private static let topics: [Code: Int] = allCases.enumerated().reduce(into: [:]) { topics, entry in
      topics[entry.element] = allCases[...entry.offset].count(where: firstOfTopics.contains)
    }

    var topic: Int { Self.topics[self] ?? 0 }
  }
}
