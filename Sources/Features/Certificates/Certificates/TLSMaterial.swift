// Everything that a balancer holds for TLS, and the updates that lead from one such state to another.

package import Control

package struct TLSMaterial: Sendable {
  package struct Listener: Sendable {
    /// By identifier.
    package var certificates: [String: ServedCertificate] = [:]
    package var ticketKeys: [[UInt8]]?
    package var thumbprint: String?
    package var securedNames: [String]?
  }

  /// An update is closed when its PEM text reaches this size, so that no message holds up either process for long.
  package static let updateByteCount = 1 << 20

  package var listeners: [String: Listener] = [:]
  package var files: [String: String] = [:]

  package init() {}

  /// Adds the material of `next` and removes nothing, so that both configurations of a reload can be served.
  package mutating func include(_ next: TLSMaterial) {
    files.merge(next.files) { _, new in new }
    listeners.merge(next.listeners) { old, new in
      var both = old
      both.certificates.merge(new.certificates) { _, new in new }
      return both
    }
  }

  /// Removals come in the last update, so no name is without a certificate in between.
  package func updates(since old: TLSMaterial, byteCount limit: Int = Self.updateByteCount) -> [TLSUpdate] {
    var updates: [TLSUpdate] = []
    var open = TLSUpdate()
    var size = 0
    func makeRoom(for text: String) {
      if size >= limit {
        updates.append(open)
        (open, size) = (TLSUpdate(), 0)
      }
      size += text.utf8.count
    }
    for (path, text) in files where old.files[path] != text {
      makeRoom(for: text)
      open.files[path] = text
    }
    for (name, listener) in listeners {
      let before = old.listeners[name]
      if listener.ticketKeys != before?.ticketKeys {
        open.listeners[name, default: .init()].ticketKeys = listener.ticketKeys
      }
      if listener.thumbprint != before?.thumbprint {
        open.listeners[name, default: .init()].thumbprint = listener.thumbprint
      }
      if listener.securedNames != before?.securedNames {
        open.listeners[name, default: .init()].securedNames = listener.securedNames
      }
      for (identifier, certificate) in listener.certificates where before?.certificates[identifier] != certificate {
        makeRoom(for: certificate.pem)
        open.listeners[name, default: .init()].added.append(certificate)
      }
    }
    for (name, listener) in listeners {
      let gone = old.listeners[name]?.certificates.keys.filter { listener.certificates[$0] == nil } ?? []
      if !gone.isEmpty { open.listeners[name, default: .init()].removed = gone }
    }
    open.removedListeners = old.listeners.keys.filter { listeners[$0] == nil }
    open.removedFiles = old.files.keys.filter { files[$0] == nil }
    return open == TLSUpdate() ? updates : updates + [open]
  }
}
