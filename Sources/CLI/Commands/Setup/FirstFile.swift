// The short, commented configuration that `afloat init` writes.

internal import Control
package import Primitives
internal import Settings

package struct FirstFile {
  package enum Purpose {
    /// The machines' own programs serve the VIP.
    case plain
    /// Without `servers`, it runs on the members.
    case application(port: UInt16, listener: UInt16, isTCP: Bool, servers: [String])
    /// With Debian's VERSION/NAME.
    case postgresql(cluster: String, port: UInt16, rules: FirstAccessRules)
  }

  package var name: String
  package var node: NodeName
  package var interface: String
  package var address: IPAddress
  package var vip: AddressPrefix
  package var purpose: Purpose
  package var isVirtualMachine = false
  /// The host routes packets, as for containers.
  package var forwardsPackets: Bool = false
  /// Programs on the members hold connections to the VIP, which a false alarm would reset.
  package var mayUseVIP: Bool = false
  /// The kernel gate cannot be loaded here, so nothing undoes a false alarm.
  var lacksGate: Bool = false
  /// These are YAML already.
  var requirements: [String] = []
  var reach: String?
  var announcement: VIPConfiguration.Announcement { reach == nil ? .arp : .cloud }
  var cloud: [String] = []

  package init(
    name: String, node: NodeName, interface: String, address: IPAddress, vip: AddressPrefix, purpose: Purpose
  ) {
    (self.name, self.node, self.interface, self.address, self.vip, self.purpose) = (
      name, node, interface, address, vip, purpose
    )
  }

  private func quoted(_ value: some CustomStringConvertible) -> String {
    vip.address.family == .v4 ? "\(value)" : "\"\(value)\""
  }

  /// The operator's text as one YAML value.
  static func scalar(_ text: String) -> String {
    let isPlain: Bool = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "./_-".contains($0)) }
    if isPlain, text.first ?? "-" != "-", text.lowercased() != "null" { return text }
    return "'" + text.unicodeScalars.map { $0 == "'" ? "'" + "'" : $0.value < 32 ? " " : String($0) }.joined() + "'"
  }

  private func vipEntry(requiring all: [String]) -> String {
    let keys: [String?] = [
      "addresses: [\(quoted(vip))]", reach.map { "reach: \($0)" },
      all.isEmpty ? nil : "requires: [\(all.joined(separator: ", "))]",
    ]
    return "{\(keys.compactMap(\.self).joined(separator: ", "))}"
  }

  /// A false alarm is harmless only for a VIP that moves by ARP, and for connections that end on the holder itself.
  package var profile: (name: String, effect: String)? {
    guard isVirtualMachine else { return nil }
    switch purpose {
    case .application where announcement == .arp && !mayUseVIP && !lacksGate,
      .plain where announcement == .arp && !forwardsPackets && !mayUseVIP && !lacksGate:
      return ("vm-fast", "connections survive short VM pauses")
    default: return ("vm", "slower failover that tolerates VM pauses")
    }
  }

  package var text: String {
    let transport: String = announcement == .arp ? "" : "  transport: unicast         # clouds deliver no multicast\n"
    let provider: String = cloud.isEmpty ? "" : "cloud:\n" + cloud.map { "  \($0)\n" }.joined()
    let profile: String =
      profile.map { "  profile: \($0.name)\(String(repeating: " ", count: 18 - $0.name.count))# \($0.effect)\n" } ?? ""
    return """
      # The same file runs on every member. Edit it on any of them, then run: afloat apply
      # /usr/share/doc/afloat/docs/reference/configuration.md describes every key.

      cluster:
        name: \(name)
        interface: \(interface)
        key: file:cluster.key
        apply: yes                 # root on any member may change this file on all
      \(transport)\(profile)  members:                   # afloat invite --member adds one
          \(node): \(quoted(address))

      \(provider)\(work)

      """
  }

  private var work: String {
    switch purpose {
    case .plain:
      return "vips:\n  main: \(vipEntry(requiring: requirements))"
    case .application(let port, let listener, let isTCP, let servers):
      // Members cannot probe a cloud's VIP, so the pool shows whether a holder is cut off.
      let further: [String] = (announcement == .arp ? [] : ["{pool: app}"]) + requirements
      let listed: [String] = servers.enumerated().map { place, host in
        "\n      s\(place + 1): " + Self.scalar(host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)")
      }
      let pool: String =
        servers.isEmpty ? " {members: yes, port: \(port)}    # your application, on each member" : listed.joined()
      let isKubernetes: Bool = isTCP && port == 6443
      let check: String =
        isKubernetes
        ? Self.kubernetesCheck
        : "# check: {http: /healthz}              # without it, a server is healthy if it accepts connections"
      return """
        vips:
          web: \(vipEntry(requiring: further.isEmpty ? [] : ["balancer"] + further))

        listeners:
          web: {bind: ["*:\(listener)"], \(isTCP ? "mode: tcp, " : "")pool: app\(isKubernetes ? ", timeouts: {drain: 30s}" : "")}

        pools:
          app:
            servers:\(pool)
            timeouts: {connect: 500ms}             # after this, a request tries another \(servers.isEmpty ? "member's application" : "server")
            \(check)
        """
    case .postgresql(let cluster, let port, let rules):
      let lines = """
        vips:
          db: \(vipEntry(requiring: []))
        services:
          db:
            kind: postgresql
            vip: db
            ports: [\(port)]
            postgresql:
              cluster: \(cluster)
        \(rules.yaml.map { "      " + $0 }.joined(separator: "\n"))
        """
      let waiting = lines.split(separator: "\n").map { ConfigurationEditor.waitingMark + $0 }
      return (["# A database needs three voters. Afloat uncomments these lines when the third voter joins."] + waiting)
        .joined(separator: "\n")
    }
  }
}

extension FirstFile {
  /// An API server accepts connections before it is ready, and without its etcd. Its clients keep their connections for hours.
  fileprivate static let kubernetesCheck: String = """
    # An API server without anonymous access responds with 401.
        check: {http: /readyz, tls: {verify: no}, expect: {status: [200, 401]}, every: 1s, timeout: 3s}
        on_down: reset
    """
}
