// Pools with `balance: one`: their defaults, and the settings that they refuse.

import Control
import Primitives
import Settings
import Testing

@Suite struct `Settings of a pool with one writer` {
  private func file(_ keys: String, mode: String = "tcp", servers: String = "{a: '192.0.2.21:6379'}") -> String {
    "listeners: {db: {bind: ['*:7000'], mode: \(mode), pool: db}}\n"
      + "pools: {db: {balance: one, \(keys), servers: \(servers)}, other: {servers: {a: '192.0.2.9:1'}}}\n"
  }

  @Test(arguments: [
    "affinity: source", "slow_start: 5s", "when_all_down: {pool: other}", "on_down: finish", "passive: {failures: 3}",
  ])
  func `refuse a key that contradicts it`(_ key: String) {
    #expect(errors(file(key)).joined().contains("cannot be used with `balance: one`"))
  }

  @Test func `need a tcp listener and fixed servers`() {
    #expect(errors(file("check: tcp", mode: "http")).joined().contains("set `mode: tcp`"))
    #expect(
      errors(file("check: tcp", servers: "{dns: db.example, port: 1}")).joined().contains("the same fixed servers"))
    let many = (1...17).map { "s\($0): '192.0.2.\($0):1'" }.joined(separator: ", ")
    #expect(errors(file("check: tcp", servers: "{\(many)}")).joined().contains("at most 16"))
  }

  @Test(arguments: [("", 250), (", every: 1s", 1_000)])
  func `ask the Sentinels often`(_ timing: String, _ milliseconds: Int64) throws {
    let text = file(
      "on_down: reset, passive: none, check: {redis: {sentinels: {master: m, at: '192.0.2.1:1'}}\(timing)}")
    let pool = try Configuration.parse(Array(text.utf8), file: "/afloat.yaml").pools[0]
    #expect(
      pool.check.every == .milliseconds(milliseconds) && pool.check.down == pool.check.every && pool.check.rise == 1)
    #expect(pool.queue.timeout == .seconds(30))
  }

  @Test(arguments: [("{redis: {role: primary}}", 2), ("{redis: {role: primary}, down: 9s}", 9), ("redis", 5)])
  func `keep checking a server that may be promoted`(_ check: String, _ seconds: Int64) throws {
    let pool = try Configuration.parse(Array(file("check: \(check)").utf8), file: "/afloat.yaml").pools[0]
    #expect(pool.check.down == .seconds(seconds))
  }

  @Test func `warn that separate sites choose a writer each`() throws {
    let sites =
      "sites: {a: 192.0.2.100, b: 198.51.100.100}\n"
      + "dns: {zone: ha.example.com, site: a, key: 'file:key', names: {shop: {}}}\n"
    let configuration = try Configuration.parse(Array((file("check: tcp") + sites).utf8), file: "/afloat.yaml")
    #expect(configuration.advice.contains { $0.contains("each site chooses its own writer") })
  }

  @Test(arguments: [("192.0.2.21", true), ("192.0.2.22", false)])
  func `warn of two pools with one server`(_ address: String, _ warns: Bool) throws {
    let text = file("check: tcp").replacing(
      "{servers: {a: '192.0.2.9:1'}}", with: "{balance: one, servers: {b: '\(address):6379'}}")
    let configuration = try Configuration.parse(Array(text.utf8), file: "/afloat.yaml")
    #expect(configuration.advice.contains { $0.contains("pools db and other share servers") } == warns)
  }

  @Test(arguments: ["127.0.0.1:3306", "[::1]:3306", "localhost:3306"])
  func `refuse a loopback server only in a cluster`(_ address: String) {
    let cluster = "cluster: {name: lab, interface: eth0, key: 'file:key', members: {n1: 192.0.2.11, n2: 192.0.2.12}}\n"
    let text = file("check: tcp", servers: "{a: '\(address)'}")
    #expect(errors(cluster + text).joined().contains("another server on each member"))
    #expect((try? Configuration.parse(Array(text.utf8), file: "/afloat.yaml")) != nil)
  }

  @Test func `give a witness the check's password`() throws {
    let members = "{n1: 192.0.2.11, n2: 192.0.2.12, w: {address: 192.0.2.13, role: witness}}"
    let text =
      "cluster: {name: lab, interface: eth0, key: 'file:key', members: \(members)}\n"
      + file("check: {galera: {password: 'file:pw'}}")
    let configuration = try Configuration.parse(Array(text.utf8), file: "/e/afloat.yaml")
    #expect(configuration.filesOfWitness(file: "/e/afloat.yaml").paths.contains("/e/pw"))
  }
}
