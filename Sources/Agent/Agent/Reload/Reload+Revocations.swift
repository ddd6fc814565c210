// A reload that drops `client_crl`, or names an older list, admits revoked clients again. `apply` compares its bundles instead.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Reload {
  /// A longer file is no usable revocation list.
  private static let maximumListByteCount: Int = 16 << 20

  func risksOfRevocations(_ reader: any TLSFileReader) async -> [Risk] {
    var risks: [Risk] = []
    for old in before.listeners {
      let new: ListenerConfiguration? =
        configuration.listeners.first { $0.name == old.name }
        ?? configuration.listeners.first { $0.bind.contains(where: old.bind.contains) }
      guard let path: String = old.tls?.clients?.revocations, let tls = new?.tls, tls.clients?.revocations != path
      else { continue }
      let next: TLSFileFacts? = tls.clients?.revocations.map {
        reader.facts(of: (try? ConfigurationFiles.read($0, Self.maximumListByteCount).bytes) ?? [], entry: nil)
      }
      if await reader.factsInUse(ofList: path).readmitted(by: next).isEmpty { continue }
      risks.append(
        Risk(
          .trustLost, "listener \(old.name) would admit the client certificates that \(path) has revoked",
          remedy: "keep the current client_crl"))
    }
    return risks
  }
}
