// The gate of services' ports, by real sockets on hosts that share one root of the control groups.

import Gate
import Glibc
import Kernel
import Primitives
import Testing

private let port: UInt16 = 7432
private let slot = 9

/// A family's addresses: the one that the service's socket is bound to, and those of the hosts.
private struct Family: Sendable, CustomStringConvertible {
  let description: String
  let anywhere: IPAddress
  let service: IPAddress
  let client: IPAddress
  let member: IPAddress

  init(_ description: String, at anywhere: String, _ network: String) {
    self.description = description
    self.anywhere = IPAddress(anywhere)!
    service = IPAddress(network + "11")!
    client = IPAddress(network + "201")!
    member = IPAddress(network + "12")!
  }

  static let all = [
    Family("IPv4", at: "0.0.0.0", "192.0.2."), Family("IPv6", at: "::", "2001:db8::"),
    Family("IPv4 on a socket of both", at: "::", "192.0.2."),
  ]

  var listening: Endpoint { Endpoint(address: anywhere, port: port) }
  var target: Endpoint { Endpoint(address: service, port: port) }
}

/// The host with the service, and another that is client and member in one, by its addresses.
private struct Pair {
  let service: Host
  let outside: Host

  init() throws {
    service = try Host()
    outside = try Host()
    service.plug(
      "eth0", ["192.0.2.11/24", "2001:db8::11/64"], into: outside,
      ["192.0.2.201/24", "192.0.2.12/24", "2001:db8::201/64", "2001:db8::12/64"])
  }
}

/// Attached for the host that the calling thread is on.
private func guardedGate() throws -> KernelGate {
  let gate = try KernelGate()
  try gate.guardPort(port, by: slot)
  for family in Family.all { try gate.admitMember(family.member) }
  try gate.attachPorts()
  return gate
}

private func expectAttached(_ gate: borrowing KernelGate) {
  let isAttached = gate.hasPortsAttached()
  #expect(isAttached)
}

/// Whether a TCP connection from the calling thread's host comes about.
private func connects(from source: IPAddress, to target: Endpoint, expected: Bool) throws -> Bool {
  try TestSocket(.tcp, at: Endpoint(address: source, port: 0)).connect(
    to: target, within: expected ? TestSocket.patience : TestSocket.doubt)
}

/// On hosts of its own, and takes away what it has left on `Pair.service`.
private func withHosts(_ body: @escaping @Sendable (Pair) throws -> Void) throws {
  try inOwnNetwork {
    let hosts = try Pair()
    defer {
      hosts.service.enter()
      #expect(throws: Never.self) { try KernelGate.detachPorts() }
    }
    hosts.service.enter()
    try body(hosts)
  }
}

@Suite("Gate of services' ports", .enabled(if: isPermitted, "eBPF needs root")) struct PortsTests {
  @Test("members reach a primary only under its lease", arguments: Family.all)
  private func primary(family: Family) throws {
    try withHosts { hosts in
      let gate = try guardedGate()
      let deadlines = try GateDeadlines(mapping: try gate.deadlines())
      let listener = try TestSocket(.tcp, at: family.listening)
      listener.listen()
      deadlines.setPrimary(true, slot)
      #expect(try connects(from: family.service, to: family.target, expected: true), "from the host itself")
      hosts.outside.enter()
      #expect(try !connects(from: family.member, to: family.target, expected: false), "without a lease")
      deadlines.holdLease(slot, until: .distantFuture)
      #expect(try connects(from: family.member, to: family.target, expected: true))
      #expect(
        try !connects(from: family.client, to: family.target, expected: false), "the lease alone admits no client")
      deadlines.holdLease(slot, until: Clock.boot)
      #expect(try !connects(from: family.member, to: family.target, expected: false), "the lease has ended")
      deadlines.setPrimary(false, slot)
      #expect(try connects(from: family.member, to: family.target, expected: true), "a replica")
    }
  }

  @Test("clients connect while the slot is open, members and the host itself also otherwise", arguments: Family.all)
  private func connections(family: Family) throws {
    try withHosts { hosts in
      let gate = try guardedGate()
      let deadlines = try GateDeadlines(mapping: try gate.deadlines())
      let listener = try TestSocket(.tcp, at: family.listening)
      listener.listen()
      let unguarded = Endpoint(address: family.service, port: port + 1)
      let other = try TestSocket(.tcp, at: unguarded)
      other.listen()
      hosts.outside.enter()
      #expect(try !connects(from: family.client, to: family.target, expected: false), "shut from the start")
      #expect(try connects(from: family.member, to: family.target, expected: true))
      #expect(try connects(from: family.client, to: unguarded, expected: true))
      deadlines.open(slot, until: .distantFuture)
      #expect(try connects(from: family.client, to: family.target, expected: true))
      deadlines.open(slot, until: Clock.boot + .milliseconds(1))
      usleep(1000)
      #expect(try !connects(from: family.client, to: family.target, expected: false), "the deadline has passed")
      hosts.service.enter()
      #expect(try connects(from: family.service, to: family.target, expected: true), "from the host itself")
      run("tc qdisc add dev eth0 clsact && tc qdisc del dev eth0 clsact")
      hosts.outside.enter()
      #expect(try !connects(from: family.client, to: family.target, expected: false), "it does not hang on clsact")
      try gate.releasePort(port)
      #expect(try connects(from: family.client, to: family.target, expected: true), "no longer guarded")
    }
  }

  @Test(
    "a connection stands still in both directions while the slot is shut, and goes on afterwards", arguments: Family.all
  )
  private func standstill(family: Family) throws {
    try withHosts { hosts in
      let gate = try guardedGate()
      let deadlines = try GateDeadlines(mapping: try gate.deadlines())
      deadlines.open(slot, until: .distantFuture)
      let listener = try TestSocket(.tcp, at: family.listening)
      listener.listen()
      hosts.outside.enter()
      let client = try TestSocket(.tcp, at: Endpoint(address: family.client, port: 0))
      #expect(try client.connect(to: family.target))
      let served = try listener.accept()
      client.send([1])
      #expect(served.receive() == 1)
      deadlines.shut(slot)
      client.send([1, 2])
      served.send([1, 2, 3])
      #expect(served.receive(within: TestSocket.doubt) == 0)
      #expect(client.receive(within: TestSocket.doubt) == 0)
      deadlines.open(slot, until: .distantFuture)
      #expect(served.receive() == 2)
      #expect(client.receive() == 3)
    }
  }

  @Test("datagrams count as well, in fragments too", arguments: Family.all, [10, 5000])
  private func datagrams(family: Family, size: Int) throws {
    let datagram = [UInt8](repeating: 7, count: size)
    try withHosts { hosts in
      let gate = try guardedGate()
      let deadlines = try GateDeadlines(mapping: try gate.deadlines())
      let server = try TestSocket(.udp, at: family.listening)
      hosts.outside.enter()
      let client = try TestSocket(.udp, at: Endpoint(address: family.client, port: 7000))
      let member = try TestSocket(.udp, at: Endpoint(address: family.member, port: 7000))
      for isOpen in [false, true] {
        if isOpen { deadlines.open(slot, until: .distantFuture) }
        try client.send(datagram, to: family.target)
        #expect(server.receive(within: isOpen ? TestSocket.patience : TestSocket.doubt) == (isOpen ? size : 0))
        #expect(try server.send(datagram, to: Endpoint(address: family.client, port: 7000)) == isOpen)
        #expect(client.receive(within: isOpen ? TestSocket.patience : TestSocket.doubt) == (isOpen ? size : 0))
        try member.send(datagram, to: family.target)
        #expect(server.receive() == size)
        #expect(try server.send(datagram, to: Endpoint(address: family.member, port: 7000)))
        #expect(member.receive() == size)
      }
    }
  }

  @Test("another host under the same root of the control groups is its own master") func otherHost() throws {
    try withHosts { hosts in
      let second = try Host()
      second.plug("eth1", ["198.51.100.11/24"], into: hosts.outside, ["198.51.100.201/24"])
      let (client, target) = (IPAddress("198.51.100.201")!, Endpoint("198.51.100.11:\(port)")!)
      second.enter()
      let listener = try TestSocket(.tcp, at: Family.all[0].listening)
      listener.listen()
      let server = try TestSocket(.udp, at: Family.all[0].listening)
      hosts.service.enter()
      let gate = try guardedGate()
      hosts.outside.enter()
      #expect(try connects(from: client, to: target, expected: true))
      let datagrams = try TestSocket(.udp, at: Endpoint(address: client, port: 7000))
      try datagrams.send([1], to: target)
      #expect(server.receive() == 1)
      #expect(try server.send([1], to: Endpoint(address: client, port: 7000)))
      #expect(datagrams.receive() == 1)
      // With a gate of its own it shuts out whom it wants, and takes nothing from the first.
      second.enter()
      do {
        let own = try guardedGate()
        hosts.outside.enter()
        #expect(try !connects(from: client, to: target, expected: false))
        second.enter()
        expectAttached(own)
      }
      #expect(try KernelGate.detachPorts())
      #expect(try !KernelGate.detachPorts())
      expectAttached(gate)
      hosts.outside.enter()
      #expect(try connects(from: client, to: target, expected: true))
    }
  }

  @Test("a later agent's takes the place of an earlier one's, shut") func replaced() throws {
    try withHosts { hosts in
      let listener = try TestSocket(.tcp, at: Family.all[0].listening)
      listener.listen()
      let (client, target) = (Family.all[0].client, Family.all[0].target)
      do {
        let earlier = try guardedGate()
        try GateDeadlines(mapping: try earlier.deadlines()).open(slot, until: .distantFuture)
        try earlier.attachPorts()
        expectAttached(earlier)
      }
      hosts.outside.enter()
      #expect(try connects(from: client, to: target, expected: true), "its agent is gone, the gate is not")
      hosts.service.enter()
      let later = try guardedGate()
      hosts.outside.enter()
      #expect(try !connects(from: client, to: target, expected: false))
      try GateDeadlines(mapping: try later.deadlines()).open(slot, until: .distantFuture)
      #expect(try connects(from: client, to: target, expected: true), "nothing of the earlier one is left")
    }
  }
}
