// Log formats whose value is the same for every connection to one bind, so a route can write it.

enum BindValue {
  case port, scheme

  init?(format: String) {
    switch format {
    case "%[dst_port]", "%fp": self = .port
    case "%[ssl_fc,iif(https,http)]": self = .scheme
    default: return nil
    }
  }

  /// Nil where connections differ.
  func text(for bind: Bind) -> String? {
    switch self {
    case .port: bind.ports.count == 1 && !bind.acceptsProxy ? "\(bind.ports.lowerBound)" : nil
    case .scheme: bind.tls == nil ? "http" : "https"
    }
  }
}
