// The certificates of `api.tls`. The agent's keeper watches their files with those of the listeners, and hands them here.

package import Control
internal import Synchronization
internal import TLS

package final class APICertificates: Sendable {
  private struct State {
    var certificates: [String: ServedCertificate] = [:]
    var vault: TLSVault?
  }
  private let state = Mutex(State())

  package init() {}

  /// Replaces all, by identifier. Open connections go on.
  package func serve(_ certificates: [String: ServedCertificate]) {
    state.withLock { if $0.certificates != certificates { $0 = State(certificates: certificates) } }
  }

  /// Nil without a usable certificate. A client that connects by address sends no name, so the local `address` chooses for it.
  func accept(on listener: ListenerConfiguration, name: String, address: String?, _ wire: TLSWire) -> TLSSession? {
    var listener = listener
    listener.http2 = .no
    guard let secure = SecureListener(listener) else { return nil }
    let vault = state.withLock { state in
      if let vault = state.vault { return vault }
      let vault = TLSVault()
      var update = TLSUpdate()
      update.listeners[listener.name, default: .init()].added = Array(state.certificates.values)
      vault.apply(update)
      vault.prepare(secure)
      state.vault = vault
      return vault
    }
    return vault.accept(on: secure, name: name.isEmpty ? address ?? "" : name, worker: 0, wire)
  }
}
