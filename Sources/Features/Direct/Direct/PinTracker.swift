// Judges the kernel's pins in each scan: which have expired, which a drain waits for, and which the other members lack.
// All voters get all pins, so a former holder learns that a flow has ended or moved, and a successor knows the idle flows.

package import Primitives

package struct PinTracker: Sendable {
  package struct Scan: Sendable {
    package var expired: [(flow: Flow, pin: Pin)] = []
    package var copies: [(flow: Flow, pin: Pin)] = []
    /// Live flows, by pool and server.
    package var flows: [String: [String: Int]] = [:]
    package var pinned: Set<ServerID> = []
    /// Urgent copies or updates wait for the next scan.
    package var isBehind = false
    /// The most important kind of copies that has exceeded its limit for a long time.
    package var lagging: Priority?
  }

  /// Each has its own limit, so a busy listener cannot crowd out the pins that a failover needs.
  package enum Priority: Int, CaseIterable, Sendable {
    /// The other members would send the flow to a wrong server.
    case urgent
    /// They have had the pin, but the flow has ended or the table has changed.
    case update
    /// A routine copy that the previous scan left over. Most short flows have ended by now.
    case overdue
    case routine

    /// For one scan. The sum fits into the buffer of the agents' channel.
    var limit: Int { self == .urgent ? 16_384 : self == .routine ? 1_024 : 4_096 }
    fileprivate var gracePeriod: TimeSpan { .seconds(self == .urgent ? 3 : 30) }
  }

  /// A server's RST does not pass the members, so an idle connection may be gone.
  package static let liveFor = TimeSpan.seconds(600)
  static let longestIdle = TimeSpan.seconds(86_400)
  /// Closed and tentative pins go early, or they would push idle connections out of the map.
  private static let linger = TimeSpan.seconds(10)
  private static let lingerAgainstTable = TimeSpan.seconds(120)
  /// A half-closed client still acknowledges its download, and a drain waits for that.
  private static let activeFor = TimeSpan.seconds(2)

  /// The pins as the other members know them. Each scan forgets those that the kernel no longer has.
  private var shared: [Flow: (pin: Pin, isContradicted: Bool)] = [:]
  private var leftOver: Set<Flow> = []
  private var exceededSince: [Priority: Instant] = [:]

  package init() {}

  /// The pin to store, or nil if `own` stays.
  package mutating func receive(_ copy: Pin, of flow: Flow, own: Pin?, now: Instant) -> Pin? {
    shared[flow] = (copy, false)
    let merged = own?.merged(with: copy, now: now) ?? copy
    return merged == own ? nil : merged
  }

  package mutating func scan(_ pins: [(flow: Flow, pin: Pin)], layout: DirectLayout, now: Instant) -> Scan {
    let before = exchange(&shared, with: Dictionary(minimumCapacity: shared.count))
    let overdue = exchange(&leftOver, with: [])
    var (scan, counts) = (Scan(), Priority.allCases.map { _ in 0 })
    var lessUrgent: [(flow: Flow, pin: Pin)] = []
    for (flow, pin) in pins {
      let (bind, idle) = (layout.binds[flow.port], now - pin.seenAt)
      let table = bind.flatMap { layout.tables[$0.table] }
      let isContradicted = table?.agrees(with: pin) != true
      let lifetime = Self.lifetime(of: pin, isUDP: flow.port.isUDP, bind, isContradicted: isContradicted)
      guard idle < lifetime else {
        scan.expired.append((flow, pin))
        continue
      }
      scan.pinned.insert(pin.server)
      if let server = table?.server(of: pin),
        Self.isLive(pin, isUDP: flow.port.isUDP, on: server, idle: idle)
      {
        scan.flows[server.pool, default: [:]][server.name, default: 0] += 1
      }
      let known = before[flow]
      if let known { shared[flow] = known }
      guard !pin.isCopy else { continue }
      let hasChanged = known.map { $0.pin.server != pin.server || $0.pin.phase != pin.phase } ?? false
      let refresh = TimeSpan.nanoseconds(min(lifetime, Self.liveFor).nanoseconds / 4)
      let isOutdated = known.map { $0.pin.seenAt < pin.seenAt && now - $0.pin.seenAt > refresh } ?? true
      let isDue = isOutdated || isContradicted && known?.isContradicted == false
      guard hasChanged || isDue && (isContradicted || pin.phase == .established) else { continue }
      let isNeeded = isContradicted && pin.phase == .established
      let isMisdirected = known.map { $0.pin.server != pin.server } ?? isNeeded
      let priority: Priority =
        isMisdirected ? .urgent : hasChanged || isNeeded ? .update : overdue.contains(flow) ? .overdue : .routine
      counts[priority.rawValue] += 1
      guard counts[priority.rawValue] <= priority.limit else {
        if pin.phase == .established { leftOver.insert(flow) }
        continue
      }
      shared[flow] = (pin, isContradicted)
      if priority == .urgent { scan.copies.append((flow, pin)) } else { lessUrgent.append((flow, pin)) }
    }
    scan.copies += lessUrgent
    let exceeded = [Priority.urgent, .update, .overdue].filter { counts[$0.rawValue] > $0.limit }
    exceededSince = Dictionary(uniqueKeysWithValues: exceeded.map { ($0, exceededSince[$0] ?? now) })
    scan.isBehind = exceeded.contains { $0 != .overdue }
    scan.lagging = exceeded.first { now - exceededSince[$0, default: now] >= $0.gracePeriod }
    return scan
  }

  private static func lifetime(of pin: Pin, isUDP: Bool, _ bind: DirectLayout.Bind?, isContradicted: Bool) -> TimeSpan {
    // Another member may have loaded a new listener first.
    guard let bind else { return lingerAgainstTable }
    if isUDP { return bind.session }
    return pin.phase == .established ? longestIdle : isContradicted ? lingerAgainstTable : linger
  }

  private static func isLive(_ pin: Pin, isUDP: Bool, on server: DirectTable.Server, idle: TimeSpan) -> Bool {
    if isUDP { return !server.isDown }
    return pin.phase == .established ? idle < liveFor : server.isDraining && idle < activeFor
  }
}

/// The flows that a newly connected member has yet to get. Those that the table contradicts go first.
package struct PinBacklog: Sendable {
  private static let copiesPerScan = 4_096

  private var urgent: ArraySlice<Flow> = []
  private var routine: ArraySlice<Flow> = []

  package init(_ pins: [(flow: Flow, pin: Pin)], layout: DirectLayout) {
    for (flow, pin) in pins {
      let agrees = layout.binds[flow.port].flatMap { layout.tables[$0.table] }?.agrees(with: pin) == true
      if !agrees, pin.phase == .established { urgent.append(flow) } else { routine.append(flow) }
    }
  }

  package var hasUrgent: Bool { !urgent.isEmpty }
  package var isEmpty: Bool { urgent.isEmpty && routine.isEmpty }

  package mutating func next() -> [Flow] {
    let first = urgent.prefix(Self.copiesPerScan)
    let second = routine.prefix(Self.copiesPerScan - first.count)
    (urgent, routine) = (urgent.dropFirst(first.count), routine.dropFirst(second.count))
    return Array(first) + second
  }
}
