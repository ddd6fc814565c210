// The state file of the hooks: its released format, damage, and the migration from the marker files of every release.

import Foundation
import PostgreSQL
import Testing

@Suite final class `The state file` {
  /// Its directory `etc` stands for PostgreSQL's configuration, and `store` for Afloat's directory beside the data.
  private let root = FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString

  @Test func `counts the former members of the previous release among the holders of its password`() {
    var state = StoredState()
    state.knownAddresses = ["192.0.2.14", "192.0.2.11"]
    #expect(state.holders(ofPassword: "7.0") == state.knownAddresses)
    (state.holdersPassword, state.passwordHolders) = ("7.1", ["192.0.2.11"])
    #expect(state.holders(ofPassword: "7.1") == ["192.0.2.11"] && state.holders(ofPassword: "7.2").isEmpty)
  }

  init() throws {
    for name in ["etc", "store"] {
      try FileManager.default.createDirectory(atPath: "\(root)/\(name)", withIntermediateDirectories: true)
    }
  }

  deinit { try? FileManager.default.removeItem(atPath: root) }

  private func write(_ files: [String: String]) throws {
    for (name, text) in files { try text.write(toFile: "\(root)/\(name)", atomically: false, encoding: .utf8) }
  }

  private func exists(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(root)/\(name)") }

  private func opened() -> StateFile {
    let file = StateFile(in: root + "/store")
    file.load()
    return file
  }

  // MARK: Marker files

  private static let markersOf4031d2b = ["etc/afloat.rewinding": ""]
  private static let addedInF5cb036 = [
    "etc/afloat.deposed": "", "etc/afloat.synchronous": "", "etc/afloat.ahead": "n1\n5.n1\n",
    "etc/afloat.temporary": "max_connections = '200'\nmax_wal_senders = '20'\n", "etc/afloat.wal": "/srv/wal disk\n",
    "etc/afloat.slots": "orders\nusers\n", "store/own-slots": "orders\n", "store/lost-slots": "audit\n",
    "store/physical-slots": "barman\n", "store/former-slot": "standby2\n",
    "store/leader": "000000020000000000000007\norders\nusers\n",
  ]
  private static let addedIn02926c84 = [
    "etc/afloat.unreplicated": "", "etc/afloat.members": "192.0.2.11\n2001:db8::1\n", "etc/afloat.rotated": "4711\n",
    "etc/afloat.primary": "50331976\n", "etc/afloat.restarted": "50331976\n50332096\n",
  ]

  /// The facts of the markers up to commit f5cb036.
  private var stateOfF5cb036: StoredState {
    var state = StoredState()
    state.phase = .torn
    (state.keepsWALForRewind, state.ownsSynchronousList) = (true, true)
    state.aheadOf = "n1"
    state.aheadTerm = "5.n1"
    state.temporarySettings = ["max_connections": "200", "max_wal_senders": "20"]
    state.walDisk = "/srv/wal disk"
    state.leadersSlots = ["orders", "users"]
    state.ownSlots = ["orders"]
    state.lostSlots = ["audit"]
    state.lostAt = 1_700_000_000
    state.physicalSlots = ["barman"]
    state.formerSlot = "standby2"
    state.unarchivedSegment = "000000020000000000000007"
    state.expectedSlots = ["orders", "users"]
    return state
  }

  private var stateOf02926c84: StoredState {
    var state = stateOfF5cb036
    state.hadLoneCommits = true
    state.knownAddresses = ["192.0.2.11", "2001:db8::1"]
    state.passwordKey = "4711"
    return state
  }

  /// Returns the state that the next process reads. The markers must be gone by then, but for that of torn data.
  private func migrated(_ markers: [String: String]...) throws -> StoredState {
    for files in markers { try write(files) }
    if exists("store/lost-slots") {
      try FileManager.default.setAttributes(
        [.modificationDate: Date(timeIntervalSince1970: 1_700_000_000)], ofItemAtPath: root + "/store/lost-slots")
    }
    try opened().migrateMarkers(from: root + "/etc")
    let left = markers.flatMap { Array($0.keys) }.filter { exists($0) }
    #expect(left.allSatisfy { $0 == "etc/afloat.rewinding" })
    return opened().value
  }

  @Test func `is not created after c00399a, which had no markers`() throws {
    let state = try migrated()
    #expect(state == StoredState())
    #expect(!exists("store/state.json"))
  }

  @Test func `takes over the marker of 4031d2b, which had no directory for it`() throws {
    try FileManager.default.removeItem(atPath: root + "/store")
    try write(["etc/afloat.pass": "*:*:*:afloat:secret\n"])
    let state = try migrated(Self.markersOf4031d2b)
    var expected = StoredState()
    expected.phase = .torn
    #expect(state == expected)
    #expect(exists("etc/afloat.pass"))
  }

  @Test func `takes over the markers of f5cb036`() throws {
    let state = try migrated(Self.markersOf4031d2b, Self.addedInF5cb036)
    #expect(state == stateOfF5cb036)
  }

  @Test func `takes over the markers of 02926c84, and keeps their facts at the next start`() throws {
    let state = try migrated(Self.markersOf4031d2b, Self.addedInF5cb036, Self.addedIn02926c84)
    let later = try migrated()
    #expect(state == stateOf02926c84 && later == state)
  }

  @Test func `takes over the slots of a leader without an archive`() throws {
    let state = try migrated(["store/leader": "\norders\n"])
    #expect(state.unarchivedSegment == nil && state.expectedSlots == ["orders"])
  }

  @Test func `ignores markers once it exists`() throws {
    _ = try migrated(["etc/afloat.rotated": "1\n"])
    let state = try migrated(Self.markersOf4031d2b)
    #expect(state.phase == .intact && !exists("etc/afloat.rewinding"))
  }

  // MARK: Formats

  /// Every later release must read this text.
  private static let format1 = """
    {"aheadOf":"n1","aheadTerm":"5.n1","expectedSlots":["orders","users"],"format":1,"formerSlot":"standby2",
    "hadLoneCommits":true,"keepsWALForRewind":true,"knownAddresses":["192.0.2.11","2001:db8::1"],
    "leadersSlots":["orders","users"],"lostAt":1700000000,"lostSlots":["audit"],"ownSlots":["orders"],
    "ownsSynchronousList":true,"passwordKey":"4711","phase":"replaying","physicalSlots":["barman"],"rewoundFrom":"17.5",
    "temporarySettings":{"max_connections":"200","max_wal_senders":"20"},
    "unarchivedSegment":"000000020000000000000007","walDisk":"/srv/wal disk"}
    """

  @Test func `of format 1 opens`() throws {
    try write(["store/state.json": Self.format1])
    var expected = stateOf02926c84
    expected.phase = .replaying
    expected.rewoundFrom = "17.5"
    let file = opened()
    #expect(file.error == nil && file.value == expected)
  }

  /// Returns the reason. Neither a change nor a migration may touch the file or the markers.
  private func refusal(of text: String) throws -> String {
    try write(["store/state.json": text, "etc/afloat.deposed": ""])
    let file = opened()
    let changed: Void? = try? file.update { $0.phase = .torn }
    let moved: Void? = try? file.migrateMarkers(from: root + "/etc")
    let isRefused = changed == nil && moved == nil
    let kept = try String(contentsOfFile: root + "/store/state.json", encoding: .utf8)
    #expect(isRefused && kept == text)
    #expect(exists("etc/afloat.deposed"))
    return file.error ?? ""
  }

  @Test(arguments: ["", "{\"format\":1,\"pha", "{\"format\":1}", "[]"])
  func `that is corrupt stays as it is`(text: String) throws {
    let reason = try refusal(of: text)
    #expect(reason.contains("state.json is corrupt"))
  }

  @Test func `of a newer format stays as it is`() throws {
    let reason = try refusal(of: Self.format1.replacingOccurrences(of: "\"format\":1", with: "\"format\":2"))
    #expect(reason.contains("is from a newer release"))
  }

  @Test func `works again once the operator has removed a corrupt one`() throws {
    try write(["store/state.json": "{"])
    let file = opened()
    try FileManager.default.removeItem(atPath: root + "/store/state.json")
    file.load()
    try file.update { $0.hadLoneCommits = true }
    #expect(file.error == nil)
    #expect(opened().value.hadLoneCommits)
  }
}
