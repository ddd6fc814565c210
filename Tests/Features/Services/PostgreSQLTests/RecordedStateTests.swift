// The files that the hooks of earlier commits have left on a leader and on its predecessor, with the logical slot orders.

import Foundation
import PostgreSQL
import Testing

@Suite struct `The recorded state of the hooks` {
  private static let samples = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("../../../../integration/release/upgrade/samples").standardizedFileURL
  private static let nodes: [String] = ((try? FileManager.default.contentsOfDirectory(atPath: samples.path)) ?? [])
    .flatMap { ["\($0)/postgresql/leader", "\($0)/postgresql/replica"] }
    .filter { FileManager.default.fileExists(atPath: "\(samples.path)/\($0)") }.sorted()

  private func object(_ data: Data) throws -> [String: Any] {
    let parsed = try JSONSerialization.jsonObject(with: data)
    return try #require(parsed as? [String: Any])
  }

  @Test func `is there for the previous release`() { #expect(Self.nodes.contains("b983acc1/postgresql/leader")) }

  @Test(arguments: nodes) func `opens whole`(node: String) throws {
    let sample = "\(Self.samples.path)/\(node)"
    let root = FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString
    try FileManager.default.copyItem(atPath: sample, toPath: root)
    defer { try? FileManager.default.removeItem(atPath: root) }
    let first = StateFile(in: root + "/store")
    first.load()
    try first.migrateMarkers(from: root + "/etc")
    let file = StateFile(in: root + "/store")
    file.load()
    let state = file.value
    #expect(file.error == nil && state.phase == .intact)
    #expect(FileManager.default.contentsEqual(atPath: sample + "/etc/afloat.pass", andPath: root + "/etc/afloat.pass"))

    if let recorded = FileManager.default.contents(atPath: sample + "/store/state.json") {
      let opened = try object(JSONEncoder().encode(state))
      let stored = try object(recorded)
      let texts = try [stored, opened.filter { stored[$0.key] != nil }].map { (fields: [String: Any]) -> String in
        String(decoding: try JSONSerialization.data(withJSONObject: fields, options: .sortedKeys), as: UTF8.self)
      }
      #expect(texts[0] == texts[1])
      return
    }
    func lines(_ name: String) -> [String]? {
      (try? String(contentsOfFile: "\(sample)/\(name)", encoding: .utf8))?.split(separator: "\n").map(String.init)
    }
    #expect(state.ownsSynchronousList == (lines("etc/afloat.synchronous") != nil))
    #expect(state.keepsWALForRewind == (lines("etc/afloat.deposed") != nil))
    #expect(state.hadLoneCommits == (lines("etc/afloat.unreplicated") != nil))
    #expect(state.knownAddresses == lines("etc/afloat.members") ?? [])
    #expect(state.passwordKey == lines("etc/afloat.rotated")?.first)
    #expect(state.leadersSlots == lines("etc/afloat.slots") ?? [])
    #expect(state.ownSlots == lines("store/own-slots") ?? [])
    #expect(state.lostSlots == lines("store/lost-slots") ?? [])
    #expect(state.physicalSlots == lines("store/physical-slots") ?? [])
  }
}
