// A reload that drops `client_crl`, or names an older list, admits revoked clients again. `apply` compares its bundles instead.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Reload {
  /// A longer file is no usable revocation list.
  private static let maximumListByteCount: Int = 16 << 20

  func risksOfRevocations(_ reader: any TLSFileReader) -> [Risk] {
    func facts(_ path: String) -> TLSFileFacts {
      reader.facts(of: (try? ConfigurationFiles.read(path, Self.maximumListByteCount).bytes) ?? [], entry: nil)
    }
    return before.listeners.compactMap { old -> Risk? in
      let new: ListenerConfiguration? =
        configuration.listeners.first { $0.name == old.name }
        ?? configuration.listeners.first { $0.bind.contains(where: old.bind.contains) }
      guard let path: String = old.tls?.clients?.revocations, let tls = new?.tls, tls.clients?.revocations != path
      else { return nil }
      let (present, next): (TLSFileFacts, TLSFileFacts?) = (facts(path), tls.clients?.revocations.map(facts))
      // The list in use may have lost its file already.
      guard !present.readmitted(by: next).isEmpty || next == nil && present.revocations.isEmpty else { return nil }
      return Risk(
        .trustLost, "listener \(old.name) would admit the client certificates that \(path) has revoked",
        remedy: "keep the current client_crl")
    }
  }
}
