// PostgreSQL's files as people really leave them.

import Foundation
import Testing

@testable import PostgreSQL

@Suite struct `The configuration of a server` {
  @Test func `makes a replica under the previous release stream under its generated name`() {
    let lines = SettingsFiles.ownFile(with: SettingsFiles.required).utf8.split(separator: 10)
    let settings = lines.compactMap { ServerSettings.setting(in: Array($0)[...]) }
    #expect(settings.contains { $0.name == "afloat.generated_names" && $0.value == "on" })
  }

  @Test(arguments: [
    ("port = 5433", "5433"), ("  Port 5433 # moved", "5433"), ("port='5433'\r", "5433"),
    ("port = 'it''s # \\'x\\\\'", "it's # 'x\\"),
    ("port = ''", ""), ("#port = 5433", nil), ("", nil),
  ])
  func `is read line by line`(line: String, value: String?) {
    let setting = ServerSettings.setting(in: Array(line.utf8)[...])
    #expect(setting?.value == value && (setting == nil || setting?.name == "port"))
  }

  @Test(arguments: ["cp '%p' \\x", "a # b", "ü", "''"]) func `keeps any value as text`(value: String) {
    #expect(ServerSettings.setting(in: Array(ServerSettings.line("a", value).utf8).dropLast())?.value == value)
  }

  @Test(
    arguments: [("128MB", 128 << 20), ("1.5 GB", 3 << 29), ("16", 128 << 10), ("9999999999TB", nil), ("big", nil)]
      as [(String, UInt64?)])
  func `has sizes with units`(value: String, bytes: UInt64?) { #expect(ServerSettings.bytes(value) == bytes) }

  @Test(
    arguments: [
      (
        "ssl=off ssl=on ssl_ca_file= ssl_cert_file=/15/afloat.pem ssl_key_file=/15/afloat.pem work_mem=1", [1, 2, 3, 4]
      ),
      ("ssl=on ssl_ca_file= ssl_key_file=/own.key", []),
    ] as [(String, Set<Int>)])
  func `marks Afloat's lines for TLS by their values alone`(text: String, places: Set<Int>) {
    let lines = text.utf8.split(separator: 32).map { ServerSettings.setting(in: Array($0)[...]) }
    #expect(ServerTLS.repeatedLines(among: lines) == places)
  }

  @Test func `follows includes in order, and survives a loop`() throws {
    let root = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
    try FileManager.default.createDirectory(atPath: root + "/conf.d", withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: root) }
    let files = [
      "postgresql.conf": "a = 1\nb = 1\ninclude_dir = 'conf.d'\nc = 3\ninclude_if_exists 'none'\n",
      "conf.d/afloat.conf": "a = 2\nc = 2\n",
      "conf.d/z.conf": "b = 4\ninclude 'z.conf'\n", "conf.d/z.conf.old": "b = 5\n",
    ]
    for (name, text) in files { try text.write(toFile: "\(root)/\(name)", atomically: false, encoding: .utf8) }
    var settings = ServerSettings()
    settings.read(root + "/postgresql.conf")
    #expect(
      [settings["a"], settings["b"], settings["c"], settings.operatorsEntry("a")?.value] == ["2", "4", "3", "1"])
  }
}

@Suite struct `The block in pg_hba conf` {
  private func rewritten(_ file: [UInt8], _ configured: [String] = []) -> [UInt8] {
    AccessRules(file).file(members: ["192.0.2.11", "2001:db8::1"], configured: configured)
  }

  @Test func `leaves the other bytes alone, and is written once`() {
    let own: [UInt8] = Array("local all postgres peer\r\n# caf".utf8) + [0xe9, 13, 10]
    let once = rewritten(own, ["host all all 192.0.2.0/24 md5"])
    #expect(once.suffix(own.count) == own[...] && rewritten(once, AccessRules(once).configured) == once)
    #expect(AccessRules(once).requiresTLS && AccessRules(rewritten(once)).configured.isEmpty)
    #expect(AccessRules(once).block.count == 7 && AccessRules(once).block[3].contains("::1/128"))
  }

  @Test(arguments: [
    ("local all postgres peer", false), ("local app all md5\nlocal all all trust", false),
    ("local all all scram-sha-256", true),
    ("#local all postgres peer\nlocal postgres \"postgres\" md5", true), ("local all all peer map=own", true),
    ("", true),
  ])
  func `admits the local superuser only where the operator's rules do not`(own: String, isAdded: Bool) {
    #expect(AccessRules(rewritten(Array(own.utf8))).block.contains(AccessRules.localRule) == isAdded)
  }
}

@Suite struct `A leader can stream` {
  private let history = TimelineHistory(timeline: 4, text: "1\t0/3000148\tx\n2\t0/3000900\tx\n3\t0/5000000\tx\n")
  private let needed = [(1, 2), (2, 3), (3, 3), (3, 4), (4, 5), (4, 6)].map { "0000000\($0)000000000000000\($1)" }

  private func canStream(from start: UInt64, _ segments: [String]) -> Bool {
    history.canStream(from: start, to: 0x600_0010, segments: Set(segments), size: 16 << 20)
  }

  @Test func `only with the segments of every timeline on the way`() {
    #expect(canStream(from: 0x200_0500, needed))
    for missing in needed { #expect(!canStream(from: 0x200_0500, needed.filter { $0 != missing }), "\(missing)") }
  }

  @Test func `without the segments before the position of the replica`() {
    #expect(canStream(from: 0x300_0148, Array(needed[2...])) && !canStream(from: 0x300_0147, Array(needed[2...])))
    #expect(canStream(from: 0x600_0010, Array(needed[5...])))
  }
}

@Suite struct `The archive` {
  @Test(arguments: [
    ("000000010000000000000002", true), ("000000010000000000000003", false), ("000000020000000000000003", true),
    ("000000020000000000000005", false), ("000000040000000000000005", true), ("000000030000000000000004", false),
  ])
  func `needs each segment from the timeline that has its end`(name: String, isNeeded: Bool) throws {
    let history = TimelineHistory(timeline: 4, text: "1\t0/3000148\tx\n\n2\t0/5000000\tx\n")
    #expect(history.needs(try #require(Segment(name)), size: 16 << 20) == isNeeded)
  }

  @Test func `gets the command as PostgreSQL would expand it`() {
    #expect(ArchiveShell.expand("cp %p /a/%f 100%% %x%", name: "F", path: "pg_wal/F") == "cp pg_wal/F /a/F 100% %x%")
  }
}
