// The rules that keep the role to the members, and the operator's rules in effect.

import Control
import Primitives
import Testing

@testable import PostgreSQL

private let broad = "host all all 192.0.2.0/24 scram-sha-256"

private func rewritten(_ text: String, members: [Int] = [11, 12], top: [String] = [], last: [String] = []) -> String {
  let file = AccessRules(Array(text.utf8)).file(members: members.map { "192.0.2.\($0)" }, configured: top, last: last)
  return String(decoding: file, as: UTF8.self)
}

private func rejects(_ text: String, _ host: Int) -> Bool {
  AccessRules(Array(text.utf8)).rejects(IPAddress("192.0.2.\(host)")!)
}

@Suite struct `The access rules` {
  @Test(arguments: ["host all app all md5\n", "host all app all md5", ""])
  func `of hba_last come after the operator's, once`(own: String) {
    let once = rewritten(own, last: [broad])
    let rules = once.split(separator: "\n").filter { !$0.hasPrefix("#") }
    #expect(rules.last == broad[...] && (own.isEmpty || once.contains(own)))
    #expect(rewritten(once, last: [broad]) == once && AccessRules(Array(once.utf8)).lastBlock == [broad])
    #expect(!rewritten(once).contains(broad))
  }

  @Test func `of hba_last move behind a rule that is appended later, and repeat none`() {
    let file = rewritten(
      rewritten("", last: [broad]) + "host  all app all  md5 # mine\n", last: ["host all app all md5", broad])
    #expect(
      file.hasSuffix("# mine\n# Afloat: postgresql.hba_last. These lines are rewritten.\n\(broad)\n# Afloat: end\n"))
  }

  @Test(arguments: [
    ("host all postgres 192.0.2.0/24 reject", "host all postgres 192.0.2.0/24 reject"),
    ("host app app 192.0.0.0 255.255.0.0 \\\n md5", "host app app 192.0.0.0 255.255.0.0 md5"),
    ("hostssl all all 192.0.2.7/32 scram-sha-256", "hostssl all all 192.0.2.7/32 scram-sha-256"),
    ("host all all all ldap ldapbindpasswd=x", "host all all all ldap"),
    ("host all all 198.51.100.0/24 md5", nil), ("host all all 127.0.0.1/32 trust", nil), ("local all all md5", nil),
    ("host replication all 192.0.2.0/24 md5", nil), ("host app app 192.0.2.0/24 scram-sha-256", nil),
    ("# host all all all reject", nil),
  ])
  func `that a broad line on top hides are named`(own: String, hidden: String?) {
    #expect(AccessRules(Array(rewritten(own, top: [broad]).utf8)).hiddenRules.first?.hidden.first == hidden)
    #expect(AccessRules(Array(rewritten(own, last: [broad]).utf8)).hiddenRules.isEmpty)
  }

  @Test func `reject the role from the members too while the data has an old password`() {
    let closed = AccessRules(AccessRules([]).file(members: ["192.0.2.11"], configured: [broad], isClosed: true))
    #expect(closed.isClosed && closed.block[..<3].allSatisfy { $0.hasSuffix("afloat all reject") })
    #expect(closed.configured == [broad] && closed.members == [IPAddress("192.0.2.11")])
    #expect(!AccessRules(closed.file(members: ["192.0.2.11"], configured: [])).isClosed)
  }

  @Test func `keep a trust rule for TLS dormant while the operator has TLS off`() {
    let own = [
      "hostssl all all 0.0.0.0/0 trust", "hostssl @names bob 192.0.2.0 255.255.255.0 trust", "hostssl all all all md5",
    ]
    func rules(_ file: [UInt8], lacksTLS: Bool) -> [UInt8] {
      AccessRules(file).file(
        members: ["192.0.2.11"], configured: [broad], withoutTLS: lacksTLS ? AccessRule.all(in: own) : [])
    }
    let once = rules(Array(own.joined(separator: "\n").utf8), lacksTLS: true)
    #expect(
      AccessRule.all(in: AccessRules(once).block).filter { $0.users != ["afloat"] && !$0.admits }.map(\.text) == [
        "hostssl all all 0.0.0.0/0 reject", "hostssl replication,all bob 192.0.2.0 255.255.255.0 reject",
      ])
    #expect(AccessRules(once).configured == [broad] && rules(once, lacksTLS: true) == once)
    #expect(!AccessRules(rules(once, lacksTLS: false)).block.contains { $0.contains("0.0.0.0/0") })
  }

  @Test func `reject the role from other machines before any broad rule`() {
    let file = rewritten("host replication all 127.0.0.1/32 md5\nhost replication barman all md5\n", top: [broad])
    #expect(rejects(file, 50) && !rejects(file, 11))
    #expect(AccessRules(Array(file.utf8)).block[4] == "host replication,all afloat all reject")
    #expect(AccessRules(Array(file.utf8)).configured == [broad])
  }

  @Test(arguments: ["host replication all 192.0.2.0/24 md5", "host all afloat samenet md5", "include more.conf"])
  func `reject only former members where a member may depend on the operator's rule`(own: String) {
    let removed = rewritten(rewritten(rewritten(own, members: [11, 12, 13])))
    #expect(rejects(removed, 13) && !rejects(removed, 50) && rewritten(removed) == removed)
    #expect(!rewritten(removed, members: [11, 12, 13]).contains("/32 reject"))
  }

  @Test(arguments: [
    ("host replication all 192.0.2.0/24 trust", ["192.0.2.0/24 scram-sha-256"]),
    ("hostnossl all afloat 192.0.0.0 255.255.0.0 ldap ldapprefix=x", ["192.0.0.0 255.255.0.0 scram-sha-256"]),
    ("include_dir rules", ["samenet scram-sha-256"]),
    (
      "host all all 192.0.2.7/32 reject\nhost app all all reject\nhost replication all all password\nhost all all all reject",
      ["192.0.2.7/32 reject", "all scram-sha-256"]
    ),
    ("host all all all trust\nhost replication all 127.0.0.1/32 trust\nlocal all all trust", []),
  ])
  func `take only addresses for the role from the operator's rules, and never a method`(own: String, expected: [String])
  {
    let file = rewritten(own, top: [broad])
    let rules = AccessRules(Array(file.utf8))
    let closing = ["host replication,all afloat all reject", "local replication,all afloat reject"]
    #expect(
      rules.block.dropFirst(4).starts(with: expected.map { "hostssl replication,postgres afloat \($0)" } + closing))
    #expect(rules.configured == [broad] && rewritten(file, top: [broad]) == file)
  }
}

@Suite struct `A stored password` {
  /// The password and salt of RFC 7677.
  private let verifier =
    "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
    + ":wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

  @Test func `matches only its own password`() {
    #expect(PasswordVerifier.matches(verifier, password: "pencil"))
    #expect(!PasswordVerifier.matches(verifier, password: "pencils"))
  }

  @Test(arguments: ["", "md5abc", "SCRAM-SHA-256$0:AA==$AA==:AA==", "SCRAM-SHA-256$2000000000:AA==$AA==:AA=="])
  func `of another form matches none`(text: String) { #expect(!PasswordVerifier.matches(text, password: "pencil")) }
}
