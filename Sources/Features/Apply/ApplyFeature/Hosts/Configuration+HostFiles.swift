// The files that a member needs to serve a VIP. Outside the configuration's directory, the operator has to provide them.

internal import Control
internal import Primitives
internal import Settings

extension Configuration {
  var servedDirectories: [String] {
    staticRoutes.map(\.root) + pools.compactMap { if case .files(let root, _) = $0.whenAllDown { root } else { nil } }
  }

  var errorPagePaths: [String] {
    (listeners.compactMap(\.errorPages) + pools.compactMap(\.errorPages)).joined().map(\.path)
  }

  func mayHoldVIPs(_ node: NodeName) -> Bool { cluster?.members.first { $0.name == node }?.role == .voter }
}
