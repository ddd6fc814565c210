// The names of the checks, and the messages about paths. Other members learn only a check's bit, so a message follows from that.

package import Primitives

extension Checks {
  /// The names in the API.
  package static let named: [(check: Checks, name: String)] = [
    (.sessions, "sessions"), (.requirements, "requirements"), (.uplink, "uplink"), (.link, "link"),
    (.route(.v4), "route"),
    (.gateway(.v4), "gateway"), (.route(.v6), "route6"), (.gateway(.v6), "gateway6"), (.ports, "ports"),
    (.pools, "pools"), (.listeners, "listeners"), (.files, "files"), (.certificates, "certificates"),
    (.steering, "steering"), (.clients, "clients"), (.input, "input"), (.clock, "clock"),
  ]

  /// The first cause among these bad checks, as a predicate of the member. Nil if no path check is among them.
  package var pathFault: (predicate: String, remedy: String)? {
    if contains(.link) {
      return (
        "loses packets to all its neighbours", "check the cable, the switch port and the MTU of the VIP's interface"
      )
    }
    for family: IPAddress.Family in [.v4, .v6] {
      if contains(.route(family)) { return ("has no IPv\(family.rawValue) default route", "add the route") }
      if contains(.gateway(family)) {
        return ("gets no response from its IPv\(family.rawValue) gateway", "check the router and the switch")
      }
    }
    return contains(.uplink) ? ("has lost its link or its default route", "afloat vips on that node shows which") : nil
  }
}
