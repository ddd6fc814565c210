// Notices a `forwarded.client` header that the trusted proxies do not send, as after a typo.

internal import Control

extension DataPlane {
  /// A proxy's own health checks name no client, so a few such requests mean nothing.
  private static let suspiciousRun: UInt64 = 100

  var unknownClientWarnings: [String] {
    zip(configuration.listeners, layout.listeners).compactMap { listener, slot in
      guard let header = listener.forwardedClient,
        counters.contains(where: { $0.listeners[slot].layers.unknownInARow.current >= Self.suspiciousRun })
      else { return nil }
      return "listener \(listener.name): recent requests of trusted proxies have no address in \(header), "
        + "so their clients all count as the proxy (set forwarded.client to their header, or to none)"
    }
  }
}
