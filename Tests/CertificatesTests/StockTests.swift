// The stock over time, and the updates that follow from it. Formats and layouts are tested in integration/certificates.

import Certificates
import Control
import Foundation
import Primitives
import Settings
import Testing

@Suite final class StockTests {
  private static let day: Int64 = 86_400
  private let folder = NSTemporaryDirectory() + "afloat-" + UUID().uuidString
  private let now = Int64(Date().timeIntervalSince1970) + 3600
  private var stock: CertificateStock

  init() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let text = "listeners: {web: {bind: '*:443', routes: [{respond: {}}], tls: {certificates: \(folder)}}}"
    let listeners = try Configuration.parse(Array(text.utf8), file: "afloat.yaml").listeners
    stock = CertificateStock(uses: CertificateUse.all(listeners, [], stateDirectory: nil))
  }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  private func issue(_ file: String, name: String = "www.example.org", days: Int = 90, key: String? = nil) throws {
    let words = "req -x509 -noenc -newkey ed25519 -subj /CN=\(name) -days \(days)".split(separator: " ").map(
      String.init)
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/openssl")
    process.arguments = words + ["-out", "\(folder)/\(file).crt", "-keyout", "\(folder)/\(key ?? file).key"]
    process.standardError = FileHandle.nullDevice
    try process.run()
    process.waitUntilExit()
    try #require(process.terminationStatus == 0)
  }

  private func look(day: Int64 = 0, budget: TimeSpan = .seconds(60), isPatient: Bool = false) -> CertificateSurvey {
    stock.look(now: now + day * Self.day, budget: budget, isPatient: isPatient)
    return CertificateSurvey(stock, now: now + day * Self.day)
  }

  @Test func `a certificate of 90 days is ending for its last 18`() throws {
    try issue("a")
    #expect([-1, 71, 72, 90].map { look(day: $0).rows[0].state } == [.early, .valid, .ending, .expired])
    #expect(look().holds(at: now + 71 * Self.day) && !look().holds(at: now + 72 * Self.day))
  }

  @Test func `an expired certificate yields to a valid wildcard`() throws {
    try issue("a", days: 10)
    try issue("b", name: "*.example.org")
    let survey = look(day: 20)
    #expect(survey.material.listeners["web"]?.certificates.values.map(\.names) == [["*.example.org"]])
    #expect(survey.findings.map(\.kind) == [.doubt])
  }

  @Test func `without time a new file is served unchecked and withdrawn later`() throws {
    try issue("a")
    try issue("a", key: "other")
    #expect(look(budget: .zero).rows.map(\.state) == [.valid])
    #expect(look().rows.map(\.state) == [.unusable])
  }

  @Test func `a replacement is never served unchecked`() throws {
    try issue("a")
    let before = look().material
    try issue("a", name: "other.example.org", key: "other")
    #expect(look(budget: .zero).material.updates(since: before).isEmpty)
    #expect(look().material.updates(since: before).isEmpty)
    #expect(look().findings.map(\.kind) == [.refused])
  }

  @Test func `a removed file is missed once before it counts`() throws {
    try issue("a")
    _ = look()
    try FileManager.default.removeItem(atPath: folder + "/a.crt")
    #expect(look(isPatient: true).rows.count == 1)
    #expect(look(isPatient: true).rows.isEmpty)
  }

  @Test func `updates hold only changes and remove last`() throws {
    for file in ["a", "b"] { try issue(file) }
    let before = look().material
    try FileManager.default.removeItem(atPath: folder + "/a.crt")
    for file in ["c", "d"] { try issue(file) }
    let updates = look().material.updates(since: before, byteCount: 1).compactMap { $0.listeners["web"] }
    #expect(updates.map(\.added.count) == [1, 1] && updates.map(\.removed.count) == [0, 1])
    var both = before
    both.include(look().material)
    #expect(both.listeners["web"]?.certificates.count == 4)
  }
}
