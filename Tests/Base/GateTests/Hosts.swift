// Hosts for the gate's tests: network namespaces under one root of the control groups, and sockets on them.

import Glibc
import Kernel
import Primitives
import Synchronization
import Testing

/// Runs `body` on a thread with a fresh network namespace.
func inOwnNetwork(_ body: @escaping @Sendable () throws -> Void) throws {
  let result = try Threads.alone("own-network") {
    Result {
      try Threads.leaveNetwork()
      try body()
    }
  }
  try result.get()
}

/// In the calling thread's network namespace.
func run(_ command: String) { #expect(system(command) == 0, "\(command)") }

/// The calling thread is on the host that was made or entered last.
final class Host {
  private let network: FileDescriptor

  init() throws {
    try Threads.leaveNetwork()
    network = try FileDescriptor(owning: checkedCall("open") { open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC) })
    run("ip link set lo up")
  }

  func enter() {
    typealias Enter = @convention(c) (Int32, Int32) -> Int32
    let enter = unsafeBitCast(dlsym(nil, "setns"), to: Enter.self)
    #expect(enter(network.raw, 0) == 0)
  }

  /// A cable between two hosts, with interfaces of one name.
  func plug(_ link: String, _ addresses: [String], into other: Host, _ otherAddresses: [String]) {
    enter()
    run("ip link add \(link) type veth peer name \(link) netns /proc/\(getpid())/fd/\(other.network.raw)")
    for (host, addresses) in [(other, otherAddresses), (self, addresses)] {
      host.enter()
      for address in addresses { run("ip addr add \(address) dev \(link)" + (address.contains(":") ? " nodad" : "")) }
      run("ip link set \(link) up")
    }
  }
}

enum Transport: CaseIterable { case tcp, udp }

/// A socket of the host that the calling thread is on.
final class TestSocket {
  /// For an answer that comes, on a busy machine.
  static let patience: Int32 = 5000
  /// For one that must not.
  static let doubt: Int32 = 250

  let descriptor: FileDescriptor
  let transport: Transport

  init(_ transport: Transport, at endpoint: Endpoint) throws {
    let kind = Int32((transport == .tcp ? SOCK_STREAM : SOCK_DGRAM).rawValue | SOCK_CLOEXEC.rawValue)
    let family = endpoint.address.family == .v4 ? AF_INET : AF_INET6
    let made = try FileDescriptor(owning: checkedCall("make a socket") { socket(family, kind, 0) })
    let raw = made.raw
    var on: Int32 = 1
    setsockopt(raw, SOL_SOCKET, SO_REUSEADDR, &on, 4)
    try Self.with(endpoint) { address, length in _ = try checkedCall("bind") { bind(raw, address, length) } }
    descriptor = made
    self.transport = transport
  }

  private init(accepted descriptor: consuming FileDescriptor) {
    self.descriptor = descriptor
    transport = .tcp
  }

  private static func with(
    _ endpoint: Endpoint, _ body: (UnsafePointer<sockaddr>, socklen_t) throws -> Void
  ) throws {
    var storage = sockaddr_in6()
    var length = socklen_t(MemoryLayout<sockaddr_in6>.size)
    storage.sin6_port = endpoint.port.bigEndian
    withUnsafeMutableBytes(of: &storage) { bytes in
      let isV4 = endpoint.address.family == .v4
      bytes.storeBytes(of: UInt16(isV4 ? AF_INET : AF_INET6), as: UInt16.self)
      bytes.baseAddress!.advanced(by: isV4 ? 4 : 8).copyMemory(
        from: endpoint.address.bytes, byteCount: endpoint.address.bytes.count)
      if isV4 { length = socklen_t(MemoryLayout<sockaddr_in>.size) }
    }
    try withUnsafePointer(to: &storage) {
      try $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { try body($0, length) }
    }
  }

  func listen() { #expect(Glibc.listen(descriptor.raw, 16) == 0) }

  func accept() throws -> TestSocket {
    let raw = descriptor.raw
    return TestSocket(accepted: FileDescriptor(owning: try checkedCall("accept") { Glibc.accept(raw, nil, nil) }))
  }

  /// Whether it is connected in time. One of UDP is at once.
  func connect(to endpoint: Endpoint, within patience: Int32 = patience) throws -> Bool {
    let raw = descriptor.raw
    _ = fcntl(raw, F_SETFL, O_NONBLOCK)
    try Self.with(endpoint) { address, length in _ = Glibc.connect(raw, address, length) }
    var event = pollfd(fd: raw, events: Int16(POLLOUT), revents: 0)
    return poll(&event, 1, patience) > 0 && PeerSocket.pendingError(raw, "") == nil
  }

  /// False if the kernel has refused it.
  @discardableResult
  func send(_ bytes: [UInt8]) -> Bool { Glibc.send(descriptor.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) > 0 }

  @discardableResult
  func send(_ bytes: [UInt8], to endpoint: Endpoint) throws -> Bool {
    let raw = descriptor.raw
    var sent = 0
    try Self.with(endpoint) { sent = sendto(raw, bytes, bytes.count, 0, $0, $1) }
    return sent > 0
  }

  /// How many bytes come in time; 0 if none.
  func receive(within patience: Int32 = patience) -> Int {
    var event = pollfd(fd: descriptor.raw, events: Int16(POLLIN), revents: 0)
    guard poll(&event, 1, patience) > 0 else { return 0 }
    var bytes = [UInt8](repeating: 0, count: 65536)
    return max(0, recv(descriptor.raw, &bytes, bytes.count, 0))
  }
}
