// Datagrams that earlier releases have sent: this one reads every part of them that it knows.

import Cryptography
import Foundation
import Primitives
import Testing
import Wire

@Suite("Datagrams of earlier releases") struct RecordedTests {
  static let samples = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("../../../integration/release/upgrade/samples").standardizedFileURL
  static let releases = ["0.1.0"]

  static func bytes(_ hexadecimal: Substring) -> [UInt8] {
    let digits = Array(hexadecimal)
    return stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
  }

  @Test("are signed, whole and understood", arguments: releases) func recorded(_ release: String) throws {
    let folder = Self.samples.appendingPathComponent(release)
    let line = try String(contentsOf: folder.appendingPathComponent("cluster.key"), encoding: .utf8)
    let key = Self.bytes(try #require(line.split(separator: ":").last).prefix(64))
    var authenticator = HeartbeatAuthenticator(clusterKeys: [key])
    var senders: Set<UInt64> = []
    var holders: Set<UInt64> = []
    var releases = 0
    var versions: Set<String> = []
    let text = try String(contentsOf: folder.appendingPathComponent("datagrams"), encoding: .utf8)
    for line in text.split(separator: "\n") {
      try Self.bytes(line).withUnsafeBytes { bytes in
        let datagram = try Datagram.open(bytes, clusterID: StableHash.hash("lab"), authenticator: &authenticator).get()
        senders.insert(datagram.header.sender)
        releases += datagram.releases.count
        for position in 0..<datagram.vips.count where datagram.vips[position].role == .holder {
          holders.insert(datagram.header.sender)
          #expect(datagram.vips[position].vip == StableHash.hash("web"))
        }
        versions.insert(String(decoding: datagram.softwareVersion, as: UTF8.self))
      }
    }
    #expect(senders == Set(["n1", "n2", "n3"].map { StableHash.hash($0) }))
    #expect(holders == Set(["n1", "n3"].map { StableHash.hash($0) }))
    #expect(releases > 0)
    #expect(versions.contains(release))
  }
}
