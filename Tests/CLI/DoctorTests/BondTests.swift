// The timing of members whose heartbeats use a bond.

import Control
import Doctor
import Foundation
import Kernel
import Primitives
import Settings
import Testing

struct BondTests {
  @Test func `a VLAN shares the silence of its bond, and a second network ends it`() throws {
    let root = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
    defer { try? FileManager.default.removeItem(atPath: root) }
    let bonding = "\(root)/vlan/lower_bond0/bonding"
    try FileManager.default.createDirectory(atPath: bonding, withIntermediateDirectories: true)
    try "100\n".write(toFile: "\(bonding)/miimon", atomically: false, encoding: .utf8)
    try "200\n".write(toFile: "\(bonding)/downdelay", atomically: false, encoding: .utf8)
    #expect(Bond.longestSilence(of: ["vlan"], in: root) == .milliseconds(400))
    #expect(Bond.longestSilence(of: ["vlan", "eth1"], in: root) == .zero)
  }

  @Test(arguments: [("", 0, 3), ("", 200, 20), ("", 9_000, 100), ("profile: lan", 200, 3)] as [(String, Int64, Int)])
  func `only the default timing grows`(key: String, silence: Int64, expected: Int) throws {
    #expect(try elector(cluster: key, silence: silence).deadAfter == expected)
  }

  @Test(
    arguments: [
      ("", 0, 120), ("", 200, 230), ("", 9_000, 1_000), ("heartbeat: 40ms", 0, 120), ("dead_after: 30", 200, 230),
      ("profile: lan", 200, 120), ("profile: vm-fast", 200, 600), ("profile: vm-fast", 700, 730),
    ] as [(String, Int64, Int64)])
  func `only the default lease grows`(key: String, silence: Int64, expected: Int64) throws {
    let made: ElectorConfiguration = try elector(cluster: key, silence: silence)
    let (grown, written): (TimeSpan, TimeSpan) = (.milliseconds(expected), .milliseconds(150))
    let ofVIPs: [TimeSpan?] = [nil, grown, written, grown, written]
    #expect(made.vips.map(\.lease) == ofVIPs)
    #expect(made.services.map(\.lease) == [grown, written])
  }

  private func elector(cluster key: String, silence: Int64) throws -> ElectorConfiguration {
    let text = """
      cluster: {name: c, interface: bond0, key: "file:k", members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}, \(key)}
      vips:
        a: {addresses: [192.0.2.100/24]}
        b: {addresses: [192.0.2.101/24], quorum: majority}
        c: {addresses: [192.0.2.102/24], quorum: majority, lease: 150ms}
        d: {addresses: [192.0.2.103/24]}
        e: {addresses: [192.0.2.104/24]}
      services:
        c: {kind: unit, units: [one.service], vip: d}
        d: {kind: unit, units: [two.service], vip: e, lease: 150ms}
      """
    var configuration: Configuration = try Configuration.parse(Array(text.utf8), file: "afloat.yaml")
    configuration.bondSilence = .milliseconds(silence)
    let node: NodeName = try #require(NodeName("n1"))
    return try #require(configuration.elector(node: node, keys: []))
  }

  @Test func `the doctor warns of a shorter detection time or lease`() {
    let (short, long) = (TimeSpan.milliseconds(120), TimeSpan.milliseconds(200))
    #expect(BondLook.judge(silence: long, detection: long, shortestLease: nil).isEmpty)
    #expect(BondLook.judge(silence: long, detection: short, shortestLease: nil).map(\.level) == [.warning])
    #expect(BondLook.judge(silence: long, detection: long, shortestLease: short).map(\.level) == [.warning])
  }
}
