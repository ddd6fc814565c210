// The doctor's verdicts and commands for rule sets recorded from firewalld 1.3 and ufw 0.36, without their empty chains.

import Control
import Doctor
import FirewallRules
import Primitives
import Settings
import Testing

@Suite("The doctor with firewalld and ufw") struct FirewallManagerTests {
  private typealias NFT = FirewallTests

  static let cluster: String = """
    cluster:
      name: lab
      interface: eth0
      key: file:cluster.key
      members: {n1: 192.0.2.11, n2: 192.0.2.12}

    """
  static func web(_ binds: String = #""*:80""#, addresses: String = "192.0.2.100/24") -> String {
    """
    vips:
      web: {addresses: [\(addresses)]}
    listeners:
      web: {bind: [\(binds)], pool: app}
    pools:
      app: {servers: {s: 192.0.2.21:8080}}

    """
  }

  static func judge(
    _ firewall: Firewall, _ text: String = FirewallManagerTests.web(), sockets: String = "", zonePort: UInt16? = nil,
    outputs: [String: String] = [:]
  ) throws -> [Finding] {
    let file = try Configuration.parse(Array((cluster + text).utf8), file: "afloat.yaml")
    let elector = try #require(file.elector(node: NodeName("n1")!, keys: []))
    let programs = ProgramSocket.read(sockets) { $0 == 7 ? "0::/system.slice/dnsmasq.service" : "0::/init.scope" }
    let facts = FirewallLook.Facts(firewall: firewall, sockets: programs) { _, arguments in
      outputs[arguments.joined(separator: " ")] ?? ""
    }
    return FirewallLook.judge(facts, elector, file, zonePort: zonePort)
  }

  static func commands(_ findings: [Finding]) -> [String] {
    let remedy: String = findings.compactMap(\.remedy).first { $0.contains("run: ") } ?? ""
    return remedy.split(separator: "run: ").dropFirst().flatMap { $0.split(separator: " && ") }.map { String($0) }
  }

  // MARK: firewalld

  static func port(_ kind: String, _ number: Int, _ verdict: String = FirewallTests.accept) -> String {
    NFT.match(NFT.field(kind, "dport"), "\(number)") + ", " + verdict
  }
  static let igmp: String = NFT.match(NFT.meta("l4proto"), #""igmp""#) + ", " + NFT.accept
  static let afloat: [String] = [port("tcp", 7076), port("udp", 7076), igmp]
  static let reject: String = #"{"reject": {"type": "icmpx", "expr": "admin-prohibited"}}"#

  /// `sources` binds networks of 24 bits to zones. Only the zone `public` has `allowed` and `denied`.
  static func firewalld(_ allowed: [String], denied: [String] = [], sources: [String: String] = [:]) throws -> Firewall
  {
    func to(_ verb: String, _ chain: String) -> String { #"{"\#(verb)": {"target": "filter_\#(chain)"}}"# }
    let established: String = NFT.match(#"{"ct": {"key": "state"}}"#, #"{"set": ["established", "related"]}"#)
    let bound: [String] = sources.map { network, zone in
      NFT.match(NFT.field("ip", "saddr"), #"{"prefix": {"addr": "\#(network)", "len": 24}}"#) + ", "
        + to("goto", "IN_\(zone)")
    }
    var chains: [String: [String]] = [
      "INPUT": [established + ", " + NFT.accept, to("jump", "INPUT_ZONES"), reject],
      "INPUT_ZONES": bound + [to("goto", "IN_public")], "IN_trusted": [NFT.accept], "IN_drop": [NFT.drop],
    ]
    for zone in ["public", "internal"] {
      chains["IN_\(zone)"] = [to("jump", "IN_\(zone)_deny"), to("jump", "IN_\(zone)_allow"), reject]
      chains["IN_\(zone)_deny"] = zone == "public" ? denied : []
      chains["IN_\(zone)_allow"] = zone == "public" ? allowed : []
    }
    let table: String = #""family": "inet", "table": "firewalld""#
    var items: [String] = []
    for (name, rules) in chains {
      let hook: String = name == "INPUT" ? #", "type": "filter", "hook": "input", "policy": "accept""# : ""
      items.append(#"{"chain": {\#(table), "name": "filter_\#(name)"\#(hook)}}"#)
      items += rules.map { #"{"rule": {\#(table), "chain": "filter_\#(name)", "handle": 9, "expr": [\#($0)]}}"# }
    }
    let json: String = #"{"nftables": [\#(items.joined(separator: ", "))]}"#
    return Firewall(try NFTables.read(json: Array(json.utf8), wording: ""))
  }

  @Test func `the command opens every needed flow, with IGMP and the zone's port`() throws {
    let ports: String = "--zone=public --add-port=80/tcp --add-port=7076/tcp --add-port=7077/tcp --add-port=7076/udp"
    let protocols: String = "--zone=public --add-protocol=igmp"
    let expected: [String] = [ports, protocols, "--permanent \(ports)", "--permanent \(protocols)"]
    #expect(Self.commands(try Self.judge(Self.firewalld([]), zonePort: 7077)) == expected.map { "firewall-cmd \($0)" })
    #expect(try Self.judge(Self.firewalld(Self.afloat + [Self.port("tcp", 80)])).isEmpty)
  }

  @Test(arguments: [
    (port("tcp", 80, #"{"redirect": {"port": 8080}}"#), true),
    (port("tcp", 80, #"{"dnat": {"addr": "192.0.2.21"}}"#), true),
    (port("tcp", 81, #"{"redirect": {"port": 80}}"#), false),
    (#"{"dnat": {"addr": {"map": {"key": \#(NFT.field("tcp", "dport")), "data": "@published"}}}}"#, false),
  ])
  func `a NAT rule that takes a listener's clients is a warning`(rule: String, isTaken: Bool) throws {
    let table: String = #""family": "inet", "table": "nat""#
    let json: String = """
      {"nftables": [{"chain": {\(table), "name": "in", "type": "nat", "hook": "prerouting"}},
        {"rule": {\(table), "chain": "in", "handle": 9, "expr": [\(rule)]}}]}
      """
    let found = try Self.judge(Firewall(try NFTables.read(json: Array(json.utf8), wording: "")))
    let message =
      #""rule 9" in chain in of table inet nat redirects client connections to listener web at 192.0.2.100:80"#
    #expect(found.map(\.message) == (isTaken ? [message] : []) && found.allSatisfy { $0.level == .warning })
  }

  @Test func `a trusted network hides a closed port only if it is the VIP's own`() throws {
    let other = try Self.judge(Self.firewalld(Self.afloat, sources: ["203.0.113.0": "trusted"]))
    #expect(other.map(\.level) == [.warning])
    #expect(Self.commands(other).first == "firewall-cmd --zone=public --add-port=80/tcp")
    #expect(try Self.judge(Self.firewalld(Self.afloat, sources: ["192.0.2.0": "trusted"])).map(\.level) == [.note])
  }

  @Test func `the command opens the zone that a source is bound to, but no blocklist`() throws {
    let firewall = try Self.firewalld(Self.afloat, sources: ["192.0.2.0": "internal", "198.51.100.0": "drop"])
    let commands: [String] = Self.commands(try Self.judge(firewall))
    #expect(commands.first == "firewall-cmd --zone=internal --add-port=80/tcp --add-port=7076/tcp --add-port=7076/udp")
    #expect(commands.contains("firewall-cmd --zone=public --add-port=80/tcp"))
    #expect(!commands.contains { $0.contains("--zone=drop") })
  }

  @Test func `a rich rule is named instead of a command`() throws {
    let found = try Self.judge(Self.firewalld(Self.afloat, denied: [Self.port("tcp", 80, Self.reject)]))
    #expect(found.map(\.level) == [.failure])
    #expect(Self.commands(found).isEmpty)
    #expect(found.first?.remedy?.contains("filter_IN_public_deny") == true)
  }

  @Test func `a port that only a runtime rule opens is a warning`() throws {
    let firewall = try Self.firewalld(Self.afloat + [Self.port("tcp", 80)])
    var outputs: [String: String] = [
      "--zone=public --list-all": "public\n  services: afloat http ssh\n  ports: \n",
      "--permanent --zone=public --list-all": "public\n  services: afloat ssh\n  ports: \n",
      "--info-service=http": "http\n  ports: 80/tcp\n  protocols: \n",
    ]
    let found = try Self.judge(firewall, outputs: outputs)
    #expect(found.map(\.level) == [.warning])
    #expect(Self.commands(found) == ["firewall-cmd --permanent --zone=public --add-port=80/tcp"])
    outputs["--permanent --zone=public --list-all"] = "public\n  services: afloat ssh\n  ports: 79-81/tcp\n"
    #expect(try Self.judge(firewall, outputs: outputs).isEmpty)
  }

  @Test func `whole ranges and the member's own address are judged`() throws {
    let found = try Self.judge(Self.firewalld(Self.afloat), Self.web(#""*:8100-8199", "192.0.2.11:81""#))
    #expect(Self.commands(found).first == "firewall-cmd --zone=public --add-port=81/tcp --add-port=8100-8199/tcp")
  }

  @Test func `the link between sites is opened, and the API is only named`() throws {
    let more: String = """
      api: {listen: ["192.0.2.11:7780"], token: file:api.token, tls: auto}
      sites: {berlin: 192.0.2.100, helsinki: 198.51.100.10}
      dns:
        site: berlin
        zone: ha.example.com
        key: file:sites.key
        names:
          www: {prefer: [berlin, helsinki]}
      """
    let found = try Self.judge(Self.firewalld(Self.afloat + [Self.port("tcp", 80)]), Self.web() + more)
    #expect(
      Self.commands(found).first == "firewall-cmd --zone=public --add-port=53/tcp --add-port=53/udp --add-port=7078/udp"
    )
    #expect(found.contains { $0.level == .note && $0.message.contains("192.0.2.11:7780") })
  }

  static let sockets: String = """
    udp UNCONN 0 0  0.0.0.0:53   0.0.0.0:* users:(("dnsmasq",pid=7,fd=4))
    tcp LISTEN 0 32 [::]:53      [::]:*    users:(("dnsmasq",pid=7,fd=5))
    tcp LISTEN 0 32 127.0.0.1%lo:953 0.0.0.0:* users:(("dnsmasq",pid=7,fd=6))
    tcp LISTEN 0 64 *:111        *:*       users:(("rpcbind",pid=8,fd=4))
    """

  @Test(arguments: ["{unit: dnsmasq}", "{process: dnsmasq}"])
  func `only the ports of a followed program are opened`(requirement: String) throws {
    let vip: String = "vips:\n  web: {addresses: [192.0.2.100/24], requires: [\(requirement)]}\n"
    let found = try Self.judge(Self.firewalld(Self.afloat), vip, sockets: Self.sockets)
    #expect(found.map(\.level) == [.warning])
    #expect(Self.commands(found).first == "firewall-cmd --zone=public --add-port=53/tcp --add-port=53/udp")
  }

  @Test func `a VIP with unknown ports is not ok behind a closed firewall`() throws {
    let vip: String = "vips:\n  web: {addresses: [192.0.2.100/24]}\n"
    #expect(try Self.judge(Self.firewalld(Self.afloat), vip).map(\.level) == [.note])
    #expect(try Self.judge(Self.firewalld([NFT.accept]), vip).isEmpty)
  }

  // MARK: ufw

  /// With `IPV6=no`, ufw drops all IPv6 traffic.
  static func ufw(_ rules: String) -> Firewall {
    let save: String = """
      *filter
      :INPUT DROP [0:0]
      :ufw-before-input - [0:0]
      :ufw-user-input - [0:0]
      -A INPUT -j ufw-before-input
      -A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
      -A ufw-before-input -j ufw-user-input
      -A ufw-user-input -p tcp -m multiport --dports 7076,7077 -j ACCEPT
      -A ufw-user-input -p udp -m multiport --dports 7076,7078,7079 -j ACCEPT
      \(rules)
      """
    return Firewall(IPTables.read(save, family: .v4) + IPTables.read("*filter\n:INPUT DROP [0:0]", family: .v6))
  }

  @Test(arguments: ["deny 80/tcp", "allow log 80/tcp"])
  func `an existing rule for the port is deleted first`(rule: String) throws {
    let added: String = "Added user rules:\nufw deny 1:1023/tcp\nufw \(rule) comment 'a b'\n"
    let firewall = Self.ufw("-A ufw-user-input -p tcp -m multiport --dports 1:1023 -j DROP")
    let expected: [String] = [
      "ufw prepend allow to 224.0.0.0/4 proto igmp", "ufw delete \(rule)", "ufw prepend allow 80/tcp",
    ]
    #expect(Self.commands(try Self.judge(firewall, outputs: ["show added": added])) == expected)
  }

  @Test func `ufw without IPv6 gets no command, and drops neighbour discovery`() throws {
    let firewall = Self.ufw("-A ufw-user-input -p igmp -j ACCEPT\n-A ufw-user-input -p tcp -m tcp --dport 80 -j ACCEPT")
    let found = try Self.judge(
      firewall, Self.web(#""*:80", "[::]:80""#, addresses: #"192.0.2.100/24, "2001:db8::100/64""#))
    #expect(found.map(\.level) == [.failure, .warning])
    #expect(Self.commands(found).isEmpty)
    #expect(found.last?.message.hasSuffix("neighbour discovery for 2001:db8::100") == true)
  }
}
