// Edits of a file's text, the scope of a change, and the keys for unlike nodes.

import Control
import Primitives
import Settings
import Testing

@Suite struct `One file for all members` {
  static let head = "cluster:\n  name: a\n  interface: eth0\n  key: file:cluster.key # secret\n"
  static let tail = "\n# the front\nvips:\n  web: {addresses: [192.0.2.100/24]}\n"
  static let layouts = [
    head + "  members: # all\n    n1: 192.0.2.11 # first\n    n2:\n      address: 192.0.2.12 # it's second\n" + tail,
    head + "  members: {n1: 192.0.2.11, \"n2\": {address: '192.0.2.12'}} # all\n" + tail,
    head + "  members: {\n    n1: 192.0.2.11, # a, b}\n    n2: 192.0.2.12,\n  }\n  heartbeat: 20ms\n" + tail,
    "cluster: {name: a, members: {n1: 192.0.2.11, n2: 192.0.2.12}, key: [file:cluster.key], interface: eth0}" + tail,
    "\u{feff}" + (head + "  members:\n    n1: 192.0.2.11\n    n2: 192.0.2.12\n" + tail).replacing("\n", with: "\r\n"),
    tail + head + "  members:\n    n1: 192.0.2.11\n    n2: 192.0.2.12",
  ]

  func parse(_ text: String) throws -> Configuration {
    try Configuration.parse(Array(text.utf8), file: "/etc/afloat/afloat.yaml")
  }
  func text(_ editor: ConfigurationEditor) -> String { String(decoding: editor.bytes, as: UTF8.self) }
  func names(_ editor: ConfigurationEditor) throws -> [String]? {
    try parse(text(editor)).cluster?.members.map(\.name.text)
  }

  /// The caller compares the members, so the editor may give up on an odd text. It must not damage the rest.
  @Test(arguments: layouts) func `changes nothing but the members in a mutated text`(_ layout: String) {
    let pieces = [
      " ", "\n", "\r", "\t", "#", " # é", "\"", "'", "{", "}", "[", ",", ":", "- ", "? ", "&a ", "|", "\u{85}",
      "\u{2028}",
    ]
    var (random, editedCount) = (SeededRandom(seed: 1), 0)
    for _ in 0..<300 {
      var scalars = Array(layout.unicodeScalars)
      for _ in 0...random.below(2) {
        let place = Int(random.below(UInt64(scalars.count)))
        scalars.replaceSubrange(
          place..<place + Int(random.below(2)), with: pieces.randomElement(using: &random)!.unicodeScalars)
      }
      let mutated = String(String.UnicodeScalarView(scalars))
      var editor = ConfigurationEditor(Array(mutated.utf8))
      editor.append("n3", "192.0.2.13", to: ["cluster", "members"])
      editor.remove("n1", from: ["cluster", "members"])
      guard let before = try? parse(mutated), let after = try? parse(text(editor)),
        after.cluster?.members.map(\.name.text) == ["n2", "n3"]
      else { continue }
      editedCount += 1
      #expect(ChangeScope(from: before, to: after, keysDiffer: false).other == [], "\(mutated.debugDescription)")
    }
    #expect(editedCount > 0)
  }

  @Test(arguments: layouts) func `gets and loses members and keys in every layout`(_ layout: String) throws {
    var editor = ConfigurationEditor(Array(layout.utf8))
    editor.append("n3", "{address: 192.0.2.13, role: witness}", to: ["cluster", "members"])
    #expect(try names(editor) == ["n1", "n2", "n3"])
    for name in ["n1", "n2", "n3"] {
      var shorter = editor
      shorter.remove(name, from: ["cluster", "members"])
      #expect(try names(shorter) == ["n1", "n2", "n3"].filter { $0 != name })
    }
    editor.replace("key", in: ["cluster"], by: " [file:new, file:old]")
    #expect(try parse(text(editor)).cluster?.keyFiles.map(\.path) == ["new", "old"])
    #expect(text(editor).contains("# the front") && text(editor).contains("# secret") == layout.contains("# secret"))
  }

  @Test func `tells permanent changes from those that a trial can undo`() throws {
    let pool = "listeners: {web: {bind: ['*:80'], pool: app}}\npools: {app: {servers: {members: yes, port: 8080}}}\n"
    let before = Self.layouts[1] + pool
    func scope(_ old: String, _ new: String) throws -> ChangeScope {
      ChangeScope(from: try parse(before), to: try parse(before.replacing(old, with: new)), keysDiffer: false)
    }
    let joined = try scope("{n1:", "{n0: 192.0.2.10, n1:")
    #expect(joined.permanent == ["members"] && joined.other.isEmpty && joined.voterChangeCount == 1)
    #expect(try scope("8080", "8081").permanent.isEmpty)
    #expect(try scope("8080", "8081").other == ["pools.app.servers.port: 8080 → 8081"])
    let both = try parse(before.replacing("{n1:", with: "{n0: 192.0.2.10, n1:").replacing("8080", with: "8081"))
    #expect(try ChangeScope(from: parse(before), to: both, keysDiffer: false).other == scope("8080", "8081").other)
    #expect(try !scope("*:80", "*:81").other.isEmpty)
  }

  @Test func `gives a member its own interface, also for the VIPs`() throws {
    let text = Self.head + "  members: {n1: 192.0.2.11, n2: {address: 192.0.2.12, interface: ens3}}\n" + Self.tail
    for (name, interface) in [("n1", "eth0"), ("n2", "ens3")] {
      var configuration = try parse(text)
      configuration.localize(for: try #require(NodeName(name)))
      #expect(configuration.cluster?.interfaces == [interface] && configuration.vips.map(\.interface) == [interface])
    }
    #expect(throws: SettingsError.self) { try parse(text.replacing("ens3", with: "[ens3, ens4]")) }
  }

  @Test func `names scripts, certificates and secrets, but no flag of one node`() throws {
    let text = """
      cluster: {name: a, interface: eth0, key: file:cluster.key, members: {n1: 192.0.2.11}}
      vips: {web: {addresses: [192.0.2.100/24], on_change: /etc/afloat/hook, requires: [{file: /etc/afloat/ready}]}}
      listeners: {web: {bind: ["*:443"], pool: app, tls: {certificates: certs}}}
      pools: {app: {servers: {members: yes, port: 8080}}}
      api: {listen: member:7780, tls: auto}
      """
    let named = try parse(text).namedFiles(in: Array(text.utf8), file: "/etc/afloat/afloat.yaml")
    #expect(
      named.paths == Set(["api.token", "authority.key", "certs", "cluster.key", "hook"].map { "/etc/afloat/" + $0 }))
    #expect(named.generated == ["/etc/afloat/api.token", "/etc/afloat/authority.key"])
  }
}
