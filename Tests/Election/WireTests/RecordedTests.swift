// Heartbeats that the previous release and the oldest commit have sent: this release reads every part of them that it knows.

import Cryptography
import Foundation
import Primitives
import Testing
import Wire

@Suite("Datagrams of earlier releases") struct RecordedTests {
  static let samples = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("../../../integration/release/upgrade/samples").standardizedFileURL

  static func bytes(_ hexadecimal: Substring) -> [UInt8] {
    let digits = Array(hexadecimal)
    return stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
  }

  /// In each sample, n2 holds the VIP web and releases it.
  @Test("are signed, whole and understood", arguments: [("b983acc1", "0.3.0"), ("c00399a", "0.1.0")])
  func recorded(commit: String, version: String) throws {
    let folder = Self.samples.appendingPathComponent(commit)
    let line = try String(contentsOf: folder.appendingPathComponent("n1/cluster.key"), encoding: .utf8)
    let key = Self.bytes(try #require(line.split(separator: ":").last).prefix(64))
    var authenticator = HeartbeatAuthenticator(clusterKeys: [key])
    var senders: Set<UInt64> = []
    var holders: Set<UInt64> = []
    var releases = 0
    var versions: Set<String> = []
    let text = try String(contentsOf: folder.appendingPathComponent("frames/heartbeats"), encoding: .utf8)
    for line in text.split(separator: "\n") {
      try Self.bytes(line).withUnsafeBytes { bytes in
        let datagram = try Datagram.open(bytes, clusterID: StableHash.hash("lab"), authenticator: &authenticator).get()
        senders.insert(datagram.header.sender)
        releases += datagram.releases.count
        for position in 0..<datagram.vips.count where datagram.vips[position].role == .holder {
          if datagram.vips[position].vip == StableHash.hash("web") { holders.insert(datagram.header.sender) }
        }
        versions.insert(String(decoding: datagram.softwareVersion, as: UTF8.self))
      }
    }
    #expect(senders == Set(["n1", "n2", "n3"].map { StableHash.hash($0) }))
    #expect(holders == [StableHash.hash("n2")])
    #expect(releases > 0)
    #expect(versions.contains(version))
  }
}
