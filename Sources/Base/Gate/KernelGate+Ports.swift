// The gate of services' ports, with deadlines among those of VIPs: past the one of a service only this host, and usually the
// cluster's members, reach its ports. What it lets through is said in CGate/kernel/ports.bpf.h.

internal import CGate
internal import Kernel
package import Primitives

extension KernelGate {
  /// Sockets of this network namespace on `port`, TCP and UDP, serve others than members only while `slot` is open.
  package borrowing func guardPort(_ port: UInt16, by slot: Int) throws(GateFault) {
    let code = afloat_gate_guard_port(gate, port, UInt32(slot))
    guard code == 0 else { throw GateFault(ports: "add port \(port) to the kernel gate", code: -code) }
  }

  package borrowing func releasePort(_ port: UInt16) throws(GateFault) {
    let code = afloat_gate_release_port(gate, port)
    guard code == 0 else { throw GateFault(ports: "remove port \(port) from the kernel gate", code: -code) }
  }

  /// Guarded ports are open to this address, except those of a primary without its lease.
  package borrowing func admitMember(_ address: IPAddress) throws(GateFault) {
    let code = afloat_gate_admit(gate, address.mappedBytes)
    guard code == 0 else {
      throw GateFault(ports: "exempt \(address) from the kernel gate for service ports", code: -code)
    }
  }

  package borrowing func dismissMember(_ address: IPAddress) throws(GateFault) {
    let code = afloat_gate_dismiss(gate, address.mappedBytes)
    guard code == 0 else {
      throw GateFault(ports: "stop exempting \(address) from the kernel gate for service ports", code: -code)
    }
  }

  /// Attaches it for this network namespace, in the place of an earlier agent's if there is one, beside other programs.
  package borrowing func attachPorts() throws(GateFault) {
    let code = afloat_gate_attach_ports(gate)
    guard code == 0 else { throw GateFault(ports: "attach the kernel gate for service ports", code: -code) }
  }

  /// Whether this gate, and not another agent's, is attached.
  package borrowing func hasPortsAttached() -> Bool { afloat_gate_has_ports(gate) == 1 }

  /// Whether a program listens on the port outside this process's cgroup namespace, where the gate does not reach.
  package static func misses(_ port: UInt16) -> Bool {
    guard afloat_gate_sees_branch() == 1 else { return false }
    let listeners = [false, true].flatMap { (try? ConnectionTable.sockets(isUDP: $0)) ?? [] }
    return listeners.filter { $0.local.port == port }.compactMap(\.cgroup).contains {
      afloat_gate_misses_group($0) == 1
    }
  }

  /// Removes it, or an earlier agent's, from this network namespace. False if there was none.
  @discardableResult
  package static func detachPorts() throws(GateFault) -> Bool {
    let count = afloat_gate_detach_ports()
    guard count >= 0 else { throw GateFault(ports: "remove the kernel gate for service ports", code: -count) }
    return count > 0
  }
}
