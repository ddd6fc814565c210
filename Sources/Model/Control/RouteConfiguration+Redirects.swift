// Browsers store a permanent redirect for ever unless it says otherwise, so no rollback could take it back.

extension RouteConfiguration {
  package static let redirectSeconds: Int = 3_600

  package var isPermanentRedirect: Bool {
    if case .redirect(_, let status) = action { status == 301 || status == 308 } else { false }
  }

  /// False if the operator decides the lifetime.
  package var hasBoundedRedirect: Bool {
    let edited: [String] = responseFields.remove + (responseFields.set + responseFields.add).map(\.name)
    return isPermanentRedirect && !edited.contains { ["cache-control", "expires"].contains($0.lowercased()) }
  }
}
