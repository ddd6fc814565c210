// The timing of members whose heartbeats use a bond.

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
    let text = """
      cluster: {name: c, interface: bond0, key: "file:k", members: {n1: 192.0.2.11, n2: 192.0.2.12}, \(key)}
      vips: {web: {addresses: [192.0.2.100/24]}}
      """
    let cluster = try Configuration.parse(Array(text.utf8), file: "afloat.yaml").cluster
    #expect(cluster?.deadAfter(outlasting: .milliseconds(silence)) == expected)
  }

  @Test func `the doctor warns of a shorter detection time or lease`() {
    let (short, long) = (TimeSpan.milliseconds(120), TimeSpan.milliseconds(200))
    #expect(BondLook.judge(silence: long, detection: long, shortestLease: nil).isEmpty)
    #expect(BondLook.judge(silence: long, detection: short, shortestLease: nil).map(\.level) == [.warning])
    #expect(BondLook.judge(silence: long, detection: long, shortestLease: short).map(\.level) == [.warning])
  }
}
