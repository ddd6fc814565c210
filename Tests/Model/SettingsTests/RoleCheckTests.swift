// Checks that log in, their password files, checks under `requires`, and the advice on backups.

import Control
import Primitives
import Settings
import Testing

@Suite struct `Settings of role checks` {
  private func file(_ keys: String) -> String { web.replacing("{servers:", with: "{\(keys), servers:") }

  private func vip(requiring entry: String) -> String {
    cluster + "vips: {main: {addresses: [192.0.2.100/24], requires: [\(entry)]}}\n"
  }

  private func load(_ text: String, password: String, mode: UInt32 = 0o600, isStart: Bool = false) throws
    -> Configuration
  {
    try LoadedConfiguration.load(path: "/etc/afloat.yaml", mayLackKeys: true, mayLackPages: isStart) {
      (path: String, _: Int) throws(FileFault) in
      if path == "/etc/afloat.yaml" { return FileContents(bytes: Array(text.utf8), mode: 0o644) }
      guard path == "/etc/pw" else { throw FileFault(cause: "absent", isAbsent: true) }
      return FileContents(bytes: Array(password.utf8), mode: mode)
    }.configuration
  }

  @Test(arguments: [
    ("{mysql: {password: hunter2}}", "must be file:PATH"), ("{mysql: {role: master}}", "did you mean primary"),
    ("{redis: {user: a}}", "needs a password"), ("{galera: yes, tls: yes}", "has no meaning"),
    ("{redis: {sentinels: {master: m, at: []}}}", "list from 1 to 9"), ("{dns: a..example}", "a DNS name"),
    ("{redis: {sentinels: {master: m, at: ['192.0.2.1:1', '192.0.2.1:1']}}}", "twice"),
    ("galera, tls: yes", "cannot log in"),
  ])
  func `refuse what cannot work`(_ check: String, _ words: String) {
    let lines = errors(file("check: \(check)")).joined()
    #expect(lines.contains(words) && !lines.contains("hunter2"), "\(lines)")
  }

  @Test func `read a password from a private file`() throws {
    let text = file("check: {postgresql: {role: primary, password: 'file:pw'}}")
    let loaded = try load(text, password: "two words\n")
    #expect(loaded.pools[0].check.login?.password?.text == "two words" && loaded.pools[0].mostPassing == 1)
    #expect(try loaded.changes(to: load(text, password: "other")) == ["password file /etc/pw changes"])
    #expect(throws: SettingsError.self) { try load(text, password: "a\nb\n") }
    #expect(throws: SettingsError.self) { try load(text, password: "a", mode: 0o644) }
    let started = try load(text, password: "a", mode: 0o644, isStart: true)
    #expect(started.pools[0].check.login?.password?.text == "a" && started.warnings.joined().contains("chmod 600"))
  }

  @Test func `aim a required check at the member, and keep its password from the elector`() throws {
    var loaded = try load(vip(requiring: "{check: {redis: {password: 'file:pw'}}}"), password: "hunter2")
    loaded.localize(for: try #require(NodeName("n2")))
    guard case .check(let check) = loaded.vips[0].requires[0].kind else {
      Issue.record("the requirement is no check")
      return
    }
    #expect("\(check.endpoint)" == "192.0.2.12:6379" && check.settings.login?.password?.text == "hunter2")
    let message = String(decoding: try MessageCoding.encode(loaded.vips[0]), as: UTF8.self)
    #expect(message.contains("redis on port 6379") && !message.contains("hunter2"))
  }

  @Test(arguments: [
    ("{check: tcp}", "needs a port"), ("{check: tcp, port: 80}", "move `port` into"),
    ("{check: none}", "over the network"),
    ("{check: dns, every: 1s}", "move it into"), ("{check: {script: /bin/true}}", "without `check`"),
  ])
  func `explain a wrong requirement`(_ entry: String, _ words: String) {
    #expect(errors(vip(requiring: entry)).joined().contains(words))
  }

  @Test(arguments: [
    ("tcp", "", true), ("http", "", false), ("tcp", "balance: first,", false), ("tcp", "expect_up: 1,", false),
  ])
  func `warn of several backups that would all get writes`(_ mode: String, _ keys: String, _ warns: Bool) throws {
    let text = """
      listeners: {db: {bind: "*:3306", mode: \(mode), pool: db}}
      pools:
        db: {\(keys) servers: {a: "192.0.2.21:1", b: {address: "192.0.2.22:1", backup: yes}, c: {address: "192.0.2.23:1", backup: yes}}}
      """
    #expect(try parse(text).advice.joined().contains("all become active together") == warns)
  }
}
