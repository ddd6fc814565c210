// Judges the sides of each split in the rounds of `EjectionWatch`.

internal import Balancing
internal import Control
internal import Health
internal import Primitives
internal import Synchronization

struct SplitWatch {
  private struct Split {
    let fingerprint: UInt64
    var sides: EjectionGroup = EjectionGroup()
  }

  private var splits: [RouteIdentity: Split] = [:]

  /// Routes with equal shares eject a side together, so a client never mixes two releases.
  mutating func judge(
    _ plane: DataPlane, _ registry: ServerRegistry, _ pools: [String: PoolJudge], _ round: inout EjectionRound
  ) {
    let routes = SplitRoute.all(in: plane)
    let before = exchange(&splits, with: [:])
    if routes.isEmpty { return }
    let places = Dictionary(plane.configuration.pools.enumerated().map { ($1.name, $0) }) { first, _ in first }
    // By fingerprint, with a bit for each side.
    var ejected: [UInt64: UInt64] = [:]
    for route in routes {
      guard let split = before[route.identity], split.fingerprint == route.fingerprint else { continue }
      ejected[route.fingerprint, default: 0] |= route.ejectedSides(in: split.sides)
    }
    // A proof concerns all routes, and the finding should name one that has traffic.
    func isBusy(_ route: SplitRoute) -> Bool { before[route.identity]?.sides.isIdle == false }
    for route in routes.filter(isBusy) + routes.filter({ !isBusy($0) }) {
      let samples = route.shares.indices.map { side in
        plane.sample { $0.sampler(route: route.slot, side: side).pointee.take() }
      }
      // The first samples after a change may be of the earlier sides.
      guard var split = before[route.identity], split.fingerprint == route.fingerprint else {
        splits[route.identity] = Split(fingerprint: route.fingerprint)
        continue
      }
      let proofs: [ServerComparison.Proof?] = route.shares.map { share in
        guard let pool = pools[share.pool], !pool.comparisons.isEmpty, let place = places[share.pool] else {
          return nil
        }
        let serving: [Int] = registry.pools[place].filter { registry.servers[$0]?.takesClients == true }
        return pool.proof(ofSide: serving.compactMap { registry.servers[$0]?.traffic.identity })
      }
      if !split.sides.isIdle || samples.contains(where: { $0.seen != 0 }) || proofs.contains(where: { $0 != nil }) {
        let elsewhere = ejected[route.fingerprint, default: 0] & ~route.ejectedSides(in: split.sides)
        judge(&split.sides, of: route, samples, proofs, ejected: elsewhere, places, plane, registry, &round)
        ejected[route.fingerprint] = elsewhere | route.ejectedSides(in: split.sides)
      }
      splits[route.identity] = split
    }
    for route in routes {
      let order = route.fingerprint | ejected[route.fingerprint, default: 0]
      plane.shared.ejectedSides[route.slot].store(order, ordering: .relaxed)
    }
  }

  private func judge(
    _ group: inout EjectionGroup, of route: SplitRoute, _ samples: [ResponseSample],
    _ proofs: [ServerComparison.Proof?], ejected: UInt64,
    _ places: [String: Int], _ plane: DataPlane, _ registry: ServerRegistry, _ round: inout EjectionRound
  ) {
    let places = route.shares.compactMap { places[$0.pool] }
    precondition(places.count == route.shares.count, "a snapshot has every pool that its routes name")
    let members = places.enumerated().map { side, place in
      let isServing =
        ejected >> side & 1 == 0 && registry.pools[place].contains { registry.servers[$0]?.takesClients == true }
      let isRelieved = round.relieved.contains(route.shares[side].pool)
      if isRelieved { group.forgive(UInt64(side)) }
      var member = EjectionGroup.Member(
        identity: UInt64(side), role: isServing ? .serving : .ejected, weight: route.shares[side].weight,
        settings: plane.configuration.pools[place].passiveSettings?.forSide,
        sample: isRelieved ? ResponseSample() : samples[side])
      member.proof = proofs[side]
      return member
    }
    let earlier = group.findings
    let window = places.reduce(TimeSpan.zero) { max($0, plane.configuration.pools[$1].errorWindow) }
    group.judge(members, window: window, now: round.now)
    for (side, place) in places.enumerated() {
      let (finding, pool) = (group.findings[UInt64(side)], route.shares[side].pool)
      let scope = "in the split of route \(route.identity.name), "
      round.tell(earlier[UInt64(side)], finding, of: pool, scope: scope, countedAt: place, plane)
      guard let finding else { continue }
      round.add(.side, of: pool, "\(scope)pool \(pool) \(finding.words(plane.configuration.pools[place].controlPath))")
    }
  }
}

/// A route with at least two pools that have a share, in the order of its `SplitPlan`.
private struct SplitRoute {
  let identity: RouteIdentity
  let slot: Int
  let shares: [PoolShare]
  let fingerprint: UInt64

  static func all(in plane: DataPlane) -> [SplitRoute] {
    zip(plane.configuration.listeners, plane.layout.routes).flatMap { listener, slots in
      zip(listener.routes, slots).compactMap { route, slot -> SplitRoute? in
        let shares = route.shares.filter { $0.weight > 0 }
        if shares.count < 2 { return nil }
        return SplitRoute(
          identity: RouteIdentity(listener: listener.name, name: route.name), slot: slot, shares: shares,
          fingerprint: SplitPlan.fingerprint(of: shares.map { ($0.pool, $0.weight) }))
      }
    }
  }

  func ejectedSides(in group: EjectionGroup) -> UInt64 {
    shares.indices.reduce(0) { $0 | (group.isEjected(UInt64($1)) ? 1 << UInt64($1) : 0) }
  }
}
