// A port that another program had when the agent started. The agent runs without it, and opens it once it is free.

internal import Kernel
package import Primitives

package struct BusyPort: Hashable, Sendable {
  package let endpoint: Endpoint
  /// The setting that asks for it, such as `listener web`.
  package let setting: String
  /// UDP is needed there too.
  package let needsUDP: Bool

  package init(_ endpoint: Endpoint, setting: String, needsUDP: Bool = false) {
    (self.endpoint, self.setting, self.needsUDP) = (endpoint, setting, needsUDP)
  }

  package var isFree: Bool {
    do {
      try ListeningSocket.checkIsFree(endpoint)
      if needsUDP { _ = try DatagramSocket.open(endpoint) }
      return true
    } catch { return false }
  }

  /// The inodes of the sockets that are in its way.
  package var sockets: Set<UInt64> {
    PortOwner.sockets(at: endpoint, isUDP: false).union(needsUDP ? PortOwner.sockets(at: endpoint, isUDP: true) : [])
  }
}

/// A part whose own ports get the clients of VIPs, and may be busy.
package protocol PortOpening: Sendable {
  var busyPorts: [BusyPort] { get }
  /// Is never called during a reload.
  func openFreePorts()
}
