// The zone's part of a member's report. Release 0.3.0 leaves a member without it out of all work on the zone.

import APIModel
import AgentKit
import Control
import Foundation
import Intents
import Primitives
import Quorum
import Testing
import Zone

@testable import ZoneFeature

private final class IdleNode: NodeControls {
  var view: NodeView { NodeView() }
  func changes() -> AsyncStream<Void> { AsyncStream { _ in } }
  func setOrders(_ orders: [ServerOrder]) {}
  func setSwitches(_ switches: [RouteSwitch]) {}
  func setDraining(_ draining: Bool, for reason: DrainReason) {}
  func setIntentsDigest(_ digest: UInt64) {}
  func setVoters(_ standing: VoterStanding) {}
  func setService(_ wish: ServiceWish) {}
  func move(_ request: APIMoveRequest) async throws -> APIMoveAnswer { throw CancellationError() }
  func record(_ kind: String, subject: String, cause: String) {}
  func figures(of scope: FiguresScope?) async throws -> BalancerFigures { throw CancellationError() }
}

@Suite struct `The report of a core member` {
  private struct Released: Decodable { var zoneDigest: UInt64? }

  @Test func `has the digest of an empty registry too`() throws {
    let (node, directory) = (NodeName("n1")!, FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString)
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let elector = ElectorConfiguration(
      clusterName: "zone-a", node: node, interfaces: ["lo"], group: Endpoint("127.0.0.1:7076")!,
      keys: [[UInt8](repeating: 9, count: 32)], heartbeat: .milliseconds(10), deadAfter: 3, aloneAfter: .seconds(5),
      members: [MemberConfiguration(name: node, addresses: [IPAddress("127.0.0.1")!], role: .voter)], vips: [],
      digest: 0)
    // Neither the channel nor the zone's port is started.
    let cluster = try Cluster(
      ClusterPlan(cluster: elector, balancer: nil, drainTimeout: .seconds(60), version: "0"), controls: IdleNode(),
      directory: directory)
    var step = ClusterStep(node: node, intents: Intents())
    try ZoneCore(cluster, store: ZoneStore(directory: directory)).step(&step)
    let read = try MessageCoding.decode(Released.self, from: MessageCoding.encode(step.report))
    #expect(read.zoneDigest == ZoneRegister().digest)
  }
}
