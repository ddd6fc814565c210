// The gate on further interfaces, where it fences only VIPs with a quorum. CGate/kernel/further.bpf.h has the rules.

internal import CGate
internal import Glibc
package import Kernel

extension KernelGate {
  /// Like `attach`, and replaces either kind of gate. An interface that has vanished meanwhile is no error.
  package borrowing func attach(toFurther link: NetworkLink) throws(GateFault) {
    let code = -afloat_gate_attach_further(gate, link.index)
    guard code == 0 || code == ENODEV else { throw GateFault("attach the kernel gate to \(link.name)", code: code) }
  }

  package borrowing func isAttached(toFurther link: NetworkLink) -> Bool {
    afloat_gate_is_attached_further(gate, link.index) == 1
  }

  /// The interface with this index is gone, or is no further interface any more. Its filters stay as they are.
  package borrowing func forgetFurther(_ index: UInt32) { afloat_gate_forget_further(gate, index) }
}
