// Services behind the kernel gate, as the agent's warden keeps them. Needs root and eBPF; what the gate lets through is tested in
// GateTests.

import API
import Agent
import AgentKit
import Control
import Glibc
import Kernel
import Primitives
import Testing

private func configuration(_ services: [String: [UInt16]], vips: [String] = []) -> ElectorConfiguration {
  let node = NodeName("n1")!
  return ElectorConfiguration(
    clusterName: "z", node: node, interfaces: ["lo"], group: Endpoint("239.255.70.76:7076")!,
    keys: [[UInt8](repeating: 9, count: 32)], heartbeat: .milliseconds(10), deadAfter: 3, aloneAfter: .seconds(5),
    members: [MemberConfiguration(name: node, addresses: [IPAddress("192.0.2.11")!], role: .voter)],
    vips: vips.map {
      VIPConfiguration(
        name: $0, addresses: [AddressPrefix("192.0.2.100/32")!], interface: "lo", prefer: nil, failback: .never,
        announce: .seconds(60))
    },
    services: services.sorted { $0.key < $1.key }.map {
      LeasedService(ServiceConfiguration(name: $0.key, kind: .unit, ports: $0.value))
    }, digest: 0)
}

/// Runs `body` on a host of its own with a warden. `isPowerful`: one that may load eBPF.
private func withWarden(isPowerful: Bool = true, _ body: @escaping @Sendable (GateWarden) throws -> Void) throws {
  try Threads.alone("warden") {
    Result {
      try Threads.leaveNetwork()
      let netlink = try NetlinkConnection()
      for link in try netlink.links() { try netlink.setUp(interface: link.index) }
      if !isPowerful { becomeNobody() }
      let warden = try GateWarden()
      defer { warden.end() }
      try body(warden)
    }
  }.get()
}

/// The calling thread, for good. (The C library would take all threads along.)
private func becomeNobody() {
  typealias Call = @convention(c) (Int, Int) -> Int
  #if arch(arm64)
    let setuid = 146
  #else
    let setuid = 105
  #endif
  #expect(unsafeBitCast(dlsym(nil, "syscall"), to: Call.self)(setuid, 65534) == 0)
}

@Suite("Services behind the kernel gate", .serialized, .enabled(if: geteuid() == 0, "namespaces need root"))
struct GateWardenTests {
  @Test("each has a slot beside the VIPs', keeps it over reloads, and begins shut") func slots() throws {
    try withWarden { warden in
      guard let deadlines = warden.deadlines else { return }
      let first = configuration(["db": [7432], "queue": []], vips: ["web"])
      warden.guardVIPs(of: first)
      let slots = try #require(warden.slots)
      #expect(Set(slots.keys) == ["web", "service db", "service queue"] && Set(slots.values).count == 3)
      #expect(warden.view == GateView(fenced: ["web", "service db", "service queue"]))
      warden.electorKnows(slots)
      let database = try #require(slots["service db"])
      deadlines.open(database, until: .distantFuture)

      let second = configuration(["db": [7432, 7433], "another": [7434]])
      warden.guardVIPs(of: second)
      let later = try #require(warden.slots)
      #expect(later.count == 4 && later["service db"] == database)
      #expect(deadlines.deadline(of: database) == .distantFuture)
      let new = try #require(later["service another"])
      #expect(deadlines.deadline(of: new) == Instant(nanoseconds: 0))
      #expect(!warden.view.fenced.contains("service another"), "the elector would not open it yet")
      warden.electorKnows(later)
      #expect(warden.view.fenced.contains("service another"))
    }
  }

  @Test("without eBPF the reason is said in words for services") func withoutGate() throws {
    try withWarden(isPowerful: false) { warden in
      warden.guardVIPs(of: configuration(["db": [7432]]))
      #expect(warden.slots == nil && warden.view.fenced.isEmpty)
      #expect(warden.view.warnings.count == 1 && warden.view.warnings[0].contains("so this node cannot lead services"))
    }
  }
}
