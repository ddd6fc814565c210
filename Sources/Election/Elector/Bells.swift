// The elector's `HeartbeatBell`s. The kernel copies each of the host's UDP datagrams for a bell's filter, so there is one bell
// per address family, and none while the heartbeat thread reads eagerly anyway.

import Control
import Kernel
import Primitives
import Wire

struct Bells {
  /// If this is 0, a bell misses all datagrams that arrive in a VRF. It applies to IPv6 too.
  private static let vrfSetting: String = "/proc/sys/net/ipv4/raw_l3mdev_accept"

  /// One per family.
  private var groups: [Endpoint] = []
  private var open: [HeartbeatBell] = []
  private let token: UInt64

  init(_ configuration: ElectorConfiguration, token: UInt64) {
    self.token = token
    for path in configuration.interfaces.indices {
      let group: Endpoint = configuration.group(ofPath: path)
      if !groups.contains(where: { $0.address.family == group.address.family }) { groups.append(group) }
    }
  }

  /// If false, every datagram must wake the heartbeat thread.
  var areOpen: Bool { !open.isEmpty }

  /// For the start and for reloads. Opens all bells or none. A bell leaves the poller when it is closed.
  mutating func follow(usesLeases: Bool, in poller: borrowing Poller) {
    if usesLeases || (try? Files.read(Self.vrfSetting, limit: 32))?.first == UInt8(ascii: "0") { return open = [] }
    guard open.isEmpty else { return }
    do throws(SystemError) {
      for group in groups {
        let bell: HeartbeatBell = try HeartbeatBell(
          group: group, quietFlag: HeartbeatFlags.routine.rawValue, flagsOffset: DatagramLayout.flagsOffset)
        try poller.add(bell.descriptor.raw, .read, token: token)
        open.append(bell)
      }
    } catch { open = [] }
  }

  func clear() { for bell in open { bell.clear() } }
}
