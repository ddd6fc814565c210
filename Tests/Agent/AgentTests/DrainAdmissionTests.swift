// Which drains are refused, in which words, and what they would take from pools.

import APIModel
import Agent
import AgentKit
import Control
import Drains
import Intents
import Primitives
import Testing

private let (n1, n2, n3) = (NodeName("n1")!, NodeName("n2")!, NodeName("n3")!)
private let drain = DrainIntent(reason: "", sinceUnixNanoseconds: 1, by: "root")

private func members(alive: [Bool] = [true, true, true], mayHold: [Bool] = [true, true, true]) -> [DrainAdmission
  .Member]
{
  [n1, n2, n3].enumerated().map { .init(name: $1, alive: alive[$0], mayHold: mayHold[$0]) }
}

extension DrainAdmission {
  fileprivate func refusal(of node: NodeName) -> Refusal? {
    do { _ = try RiskJudge(.drain, subject: "cannot drain \(node)").judge(objections(to: node).map(Risk.init)) } catch {
      return error
    }
    return nil
  }
}

@Suite struct `A request to drain` {
  @Test func `is accepted while others can serve`() {
    #expect(DrainAdmission(members: members(), drains: [:], maximumDraining: 1).refusal(of: n1) == nil)
  }

  @Test func `is refused beside another drain, with the override and its price`() {
    let loss = PoolLoss(pool: "app", total: 3, left: 1, missing: ["n2 is drained"], standIn: nil)
    let admission = DrainAdmission(members: members(), drains: [n2: drain], maximumDraining: 1, losses: [loss])
    #expect(
      admission.refusal(of: n1)?.description
        == "cannot drain n1: n2 is draining or drained already, and cluster.max_draining is 1 (undrain n2 first, or override "
        + "with --force --yes, but then only n3 would be left to hold the VIPs, pool app would have 1 of 3 servers)"
    )
    #expect(admission.refusal(of: n2) == nil)
    #expect(DrainAdmission(members: members(), drains: [n2: drain], maximumDraining: 2).refusal(of: n1) == nil)
    let gone = DrainAdmission(members: members(), drains: [NodeName("n9")!: drain], maximumDraining: 1)
    #expect(gone.refusal(of: n1) == nil)
  }

  @Test func `is refused for the last node that can serve`() {
    for members in [
      members(alive: [true, false, false]), members(alive: [true, false, true], mayHold: [true, true, false]),
    ] {
      let admission = DrainAdmission(members: members, drains: [:], maximumDraining: 1)
      #expect(admission.refusal(of: n1)?.description.hasPrefix("cannot drain n1: no other node is alive") == true)
    }
  }

  @Test func `is refused for a voter that the majority needs`() {
    var admission = DrainAdmission(members: members(alive: [true, true, false]), drains: [:], maximumDraining: 1)
    #expect(admission.refusal(of: n1) == nil)
    admission.voters = [n1, n2, n3]
    #expect(admission.refusal(of: n1)?.description.contains("would not form a majority (bring n3 back first") == true)
    #expect(admission.refusal(of: n3) == nil)
    admission.members = members()
    #expect(admission.refusal(of: n1) == nil)
    admission.brokenLinks = [[n2, n3]]
    #expect(admission.refusal(of: n1)?.description.contains("repair the links") == true)
    #expect(admission.refusal(of: n2) == nil)
  }

  @Test func `is refused for the last server that works, not for the only one`() {
    func refusal(_ loss: PoolLoss) -> String? {
      DrainAdmission(members: members(), drains: [:], maximumDraining: 1, losses: [loss]).refusal(of: n1)?.description
    }
    let outage = PoolLoss(pool: "app", total: 2, left: 0, missing: ["n2 is down (status 500)"], standIn: nil)
    #expect(
      refusal(outage)
        == "cannot drain n1: pool app has no other working server: n2 is down (status 500) (restore a server first, or override "
        + "with --force --yes, but then the clients of pool app will not be served)")
    #expect(refusal(PoolLoss(pool: "app", total: 2, left: 0, missing: ["n2 is down"], standIn: "sorry")) == nil)
    #expect(refusal(PoolLoss(pool: "app", total: 2, left: 1, missing: [], standIn: nil)) == nil)
    let single = PoolLoss(pool: "app", total: 1, left: 0, missing: [], standIn: nil)
    #expect(refusal(single) == nil)
    #expect(single.warning == "warning: pool app has no other server: its clients are not served")
  }
}

@Suite struct `What a drain takes from pools` {
  private let balancer: BalancerConfiguration = {
    func pool(_ name: String, _ nodes: [NodeName], standIn: String? = nil) -> PoolConfiguration {
      var pool = PoolConfiguration(
        name: name, balance: .roundRobin, affinity: .none,
        servers: nodes.map { ServerConfiguration(name: $0.text, endpoint: Endpoint("192.0.2.1:80")!, member: $0) },
        check: HealthCheckConfiguration(kind: .none))
      if let standIn { pool.whenAllDown = .pool(standIn) }
      return pool
    }
    let listener = ListenerConfiguration(name: "web", mode: .http, bind: [], pool: "app")
    return BalancerConfiguration(
      node: "n1", threads: 1, cookieKeys: [], listeners: [listener],
      pools: [pool("app", [n1, n2, n3], standIn: "spare"), pool("spare", [n3]), pool("unused", [n1])])
  }()

  private func losses(_ states: [ServerState], spare: ServerState = .down, drained: NodeName? = nil) throws
    -> [PoolLoss]
  {
    func status(_ name: String, _ state: ServerState) -> ServerStatus {
      ServerStatus(
        name: name, endpoint: Endpoint("192.0.2.1:80")!, state: state, weight: 100, connections: 0, requests: 0,
        failures: 0,
        lastCheck: state == .down ? "refused" : "")
    }
    var intents = Intents()
    if let drained { try intents.setDrain(drain, of: drained, author: n1) }
    let status = BalancerStatus(
      pools: [
        PoolStatus(name: "app", servers: zip(["n1", "n2", "n3"], states).map(status)),
        PoolStatus(name: "spare", servers: [status("n3", spare)]),
        PoolStatus(name: "unused", servers: [status("n1", .up)]),
      ], listeners: [], warnings: [])
    return PoolLoss.losses(of: n1, balancer, status, intents: intents)
  }

  @Test func `is nothing where the node has no server that works`() throws {
    #expect(try losses([.down, .up, .up]) == [])
  }

  @Test func `counts servers that take clients, and says why others do not`() throws {
    #expect(try losses([.up, .up, .up]) == [PoolLoss(pool: "app", total: 3, left: 2, missing: [], standIn: nil)])
    let alone = try losses([.up, .down, .maint])
    #expect(
      alone == [
        PoolLoss(
          pool: "app", total: 3, left: 0, missing: ["n2 is down (refused)", "n3 is in maintenance"], standIn: nil)
      ])
    #expect(alone[0].isOutage)
    // The balancer may not have followed that drain yet.
    #expect(try losses([.up, .up, .down], drained: n2)[0].missing == ["n2 is drained", "n3 is down (refused)"])
  }

  @Test func `is no outage while another pool stands in`() throws {
    let loss = try losses([.up, .down, .down], spare: .up)[0]
    #expect(loss.standIn == "spare" && !loss.isOutage)
  }
}
