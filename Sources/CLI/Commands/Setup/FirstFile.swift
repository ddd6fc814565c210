// The short, commented configuration that `afloat init` writes.

package import Primitives
internal import Settings

package struct FirstFile {
  package enum Purpose {
    case application(port: UInt16, listener: UInt16)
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

  package var text: String {
    let profile =
      isVirtualMachine ? "  profile: vm                # a virtual machine may stall; lan fails over faster\n" : ""
    return """
      # The same file runs on every member. Edit it on any of them, then run: afloat apply
      # /usr/share/doc/afloat/docs/reference/configuration.md describes every key.

      cluster:
        name: \(name)
        interface: \(interface)
        key: file:cluster.key
        apply: yes                 # root on any member may change this file on all
      \(profile)  members:                   # afloat invite --member adds one
          \(node): \(quoted(address))

      \(work)

      """
  }

  private var work: String {
    switch purpose {
    case .application(let port, let listener):
      return """
        vips:
          web: {addresses: [\(quoted(vip))]}

        listeners:
          web: {bind: ["*:\(listener)"], pool: app}

        pools:
          app:
            servers: {members: yes, port: \(port)}    # your application, on each member
            timeouts: {connect: 500ms}             # after this, a request tries another member's application
            # check: {http: /healthz}              # without it, a server is healthy if it accepts connections
        """
    case .postgresql(let cluster, let port, let rules):
      let lines = """
        vips:
          db: {addresses: [\(quoted(vip))]}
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
