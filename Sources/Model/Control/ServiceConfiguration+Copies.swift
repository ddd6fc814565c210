// The difference between services with data and without.

extension ServiceConfiguration {
  /// Nodes hold copies of its data. Otherwise any node may lead, and the service ends with the lease.
  package var hasCopies: Bool {
    switch kind {
    case .postgresql: true
    case .unit: false
    case .run: programs?.follow != nil
    }
  }
}
