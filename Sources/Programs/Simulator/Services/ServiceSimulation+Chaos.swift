// Events besides the nodes' own doing: clients write, databases replicate, leases come and go, machines fail. Also the check
// that later leaders have every write that clients have seen.

import Primitives
import Services

extension ServiceSimulation {
  private mutating func pick() -> Int { Int(random.below(UInt64(hosts.count))) }
  private mutating func pickDatabase() -> Int { Int(random.below(UInt64(service.databases.count))) }

  mutating func step() {
    for _ in 0..<3 { replicate(pickDatabase()) }
    if random.chance(1, in: 3) { write(pickDatabase()) }
    spreadPause()
    checkLeaselessPrimaries()
    if isHealed { grantAsVotersWould() } else { chaos() }
  }

  /// One has it, of those that stand, until it lets go.
  private mutating func grantAsVotersWould() {
    let holders = hosts.indices.filter { hosts[$0].hasLease }
    for extra in holders.dropFirst() { revoke(extra) }
    guard holders.isEmpty else { return }
    let standing = hosts.indices.filter { hosts[$0].stands && hosts[$0].service != nil }
    if !standing.isEmpty { grant(standing[Int(random.below(UInt64(standing.count)))]) }
  }

  private mutating func revoke(_ node: Int) {
    hosts[node].hasLease = false
    note("n\(node + 1) loses the lease")
    tell(node, .leaseLost)
  }

  private mutating func chaos() {
    guard random.chance(1, in: 12) else { return }
    let node = pick()
    switch random.below(22) {
    case 0...5: if hosts[node].service != nil, hosts[node].database != nil { grant(node) }
    case 6...8: if hosts[node].hasLease { revoke(node) }
    case 9: stopAgent(node)
    case 10: stopDatabase(node)
    case 11:
      stopAgent(node)
      stopDatabase(node)
    case 12, 13:
      let other = pick()
      guard other != node else { return }
      note("n\(node + 1) and n\(other + 1) are cut off")
      cut[node] |= 1 << UInt64(other)
      cut[other] |= 1 << UInt64(node)
    case 14:
      let side = random.next()
      note("partition")
      for one in hosts.indices {
        for other in hosts.indices where (side >> UInt64(one) ^ side >> UInt64(other)) & 1 == 1 {
          cut[one] |= 1 << UInt64(other)
        }
      }
    case 15, 16: cut = cut.map { _ in 0 }
    case 17:
      lateness = random.chance(1, in: 3) ? 300_000_000 : 1_000_000
      loss = random.chance(1, in: 2) ? 0 : random.below(300)
    case 18: tell(node, .draining(random.chance(1, in: 2)))
    case 19: tell(node, .command(random.chance(1, in: 2) ? .restart : .reinit))
    case 20: if setup.worldFault == .marksInDumps { restoreDump() } else { takeSnapshot(of: node) }
    default: tell(node, .move(to: hosts[pickDatabase()].name))
    }
  }

  /// The dump is from before the present term.
  private mutating func restoreDump() {
    guard let node = hosts.firstIndex(where: \.isGateOpen), hosts[node].database?.role == .leader else { return }
    note("n\(node + 1) restores a dump")
    hosts[node].database!.log.append(
      .init(term: hosts[node].database?.log.last?.term, number: nextNumber, erasesMark: true))
    nextNumber += 1
  }

  mutating func stopAgent(_ node: Int, until: Int64? = nil) {
    guard hosts[node].service != nil else { return }
    note("n\(node + 1)'s agent dies")
    totals.crashes += 1
    hosts[node].service = nil
    hosts[node].isGateOpen = false
    hosts[node].hasLease = false
    hosts[node].stands = false
    queue.push(at: until ?? now + 1_000_000 + Int64(random.below(200_000_000)), .startAgent(node: node))
  }

  private mutating func stopDatabase(_ node: Int) {
    guard hosts[node].database != nil else { return }
    note("n\(node + 1)'s database dies")
    totals.crashes += 1
    hosts[node].database!.stop()
    // A torn write leaves a part of an entry at the end.
    hosts[node].database!.partial = Int(random.below(UInt64(SimulatedDatabase.scale)))
    if random.chance(1, in: 2) { tell(node, .databaseEnded) }
  }

  // MARK: Data

  mutating func write(_ node: Int) {
    guard let database = hosts[node].database, database.role == .leader, !database.isCloning else { return }
    // Programs on the machine itself write also behind a gate that is shut.
    let isKnown = newest.map { hosts[$0.node].database?.identity == database.identity } ?? false
    guard hosts[node].isGateOpen || (!isHealed && isKnown && random.chance(1, in: 5)) else { return }
    hosts[node].database!.log.append(.init(term: database.log.last?.term, number: nextNumber))
    nextNumber += 1
    totals.writes += 1
    show(node)
  }

  func isReplicating(_ node: Int) -> Bool {
    isReceiving(node)
      && hosts[node].database.map { own in
        own.source.flatMap { hosts[$0].database }.map(own.common) == own.log.count
      } == true
  }

  private func isReceiving(_ node: Int) -> Bool {
    guard let own = hosts[node].database, own.role == .follower, !own.isCloning, let source = own.source,
      now >= own.replaysUntil, let other = hosts[source].database, other.role != .stopped, !other.isCloning,
      isConnected(node, source), isConnected(source, node)
    else { return false }
    return own.comparedStart == other.start || setup.worldFault == .reconnectsUncompared
  }

  private mutating func replicate(_ node: Int) {
    guard isReceiving(node), let own = hosts[node].database, let source = own.source, let other = hosts[source].database
    else { return }
    let (log, common) = (other.log, own.common(with: other))
    guard common == own.log.count else {
      // A receiver compares no content. It takes other entries of the same term for its own, and writes over them.
      guard common < log.count, !log[common].isMark, !own.log[common].isMark, own.identity == other.identity else {
        return
      }
      note("n\(node + 1) overwrites its log from \(common) on")
      hosts[node].database!.log = log
      return checkStrandedWrites()
    }
    let had = hosts[node].database!.log.count
    let has = had + Int(random.below(UInt64(log.count - had + 1)))
    hosts[node].database!.log = Array(log[..<has])
    hosts[node].database!.partial = has < log.count ? Int(random.below(UInt64(SimulatedDatabase.scale))) : 0
    hosts[source].database!.flushed[node] = has
    show(source)
  }

  // MARK: What clients see

  mutating func opened(_ node: Int) {
    hosts[node].isGateOpen = true
    totals.openings += 1
    hosts[node].shown = 0
    guard case .leading(let leadership)? = hosts[node].service?.phase, let database = hosts[node].database else {
      return
    }
    checkRestore(servedBy: node)
    let term = leadership.registered.stamp.term
    if let newest, newest.term > term { return }
    newest = (term, node)
    checkUnfencedPrimary()
    let has = Set(database.log.map(\.number))
    let missing = excuse(known.subtracting(has), of: node)
    if !missing.isEmpty { fail("n\(node + 1) leads without \(missing.sorted().prefix(5))") }
    show(node)
  }

  /// Clients see what is acknowledged, and everything that the leader had at its promotion.
  mutating func show(_ node: Int) {
    guard hosts[node].isGateOpen, let database = hosts[node].database, database.role == .leader else { return }
    let names = hosts.map(\.name)
    let seen = max(hosts[node].floor, database.acknowledged { names[$0] })
    guard seen > hosts[node].shown else { return }
    let new = database.log[hosts[node].shown..<seen].map(\.number)
    hosts[node].shown = seen
    totals.acknowledged += new.count { !known.contains($0) }
    let news = Set(new).subtracting(known)
    known.formUnion(new)
    checkSecondDisk(of: news, on: node)
    guard let newest, newest.node != node, let later = hosts[newest.node].database, hosts[newest.node].isGateOpen else {
      return
    }
    let missing = news.subtracting(later.log.map(\.number))
    if !missing.isEmpty {
      fail("n\(node + 1) acknowledges \(missing.sorted()) that its successor n\(newest.node + 1) lacks")
    }
  }
}
