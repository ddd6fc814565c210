// Sockets that send one member's heartbeats: a host that does not answer fills its own, and nothing else.

import Primitives
import Testing

@testable import Kernel

@Suite("Sockets for one member's heartbeats")
struct HeartbeatSpeakerTests {
  @Test(
    "take nothing that arrives at the port they send from",
    arguments: [("239.255.70.76:7076", "127.0.0.1"), ("[ff02::7076]:7076", "::1")])
  func receiveNothing(group: String, address: String) throws {
    let received = try inOwnNetwork { () throws -> ([UInt8], [Int32]) in
      try Network.bringUpLoopback()
      let group = Endpoint(group)!
      let own = IPAddress(address)!
      let before = try HeartbeatSpeaker(group: group)
      let socket = try HeartbeatSocket(group: group, loopback: true)
      try socket.join(interface: 1, source: own)
      let after = try HeartbeatSpeaker(group: group)
      let doctor = try HeartbeatSocket(group: group, groupOnlyOn: 1, loopback: true)
      try doctor.join(interface: 1, source: own)
      let to = SocketAddress(Endpoint(address: own, port: 7076))
      let from = SocketAddress(Endpoint(address: own, port: 0))
      var codes: [Int32] = []
      for byte in 0..<40 {
        let bytes = [UInt8(byte)]
        codes.append(
          bytes.withUnsafeBytes {
            byte % 2 == 0
              ? before.send($0, to: to, from: from, interface: 1) : after.send($0, to: to, from: from, interface: 1)
          })
      }
      var batch = DatagramBatch()
      let count = batch.receive(from: socket)
      return ((0..<count).map { batch[$0].bytes[0] }, codes)
    }
    guard let received else { return }
    #expect(received.0 == Array(0..<40))
    #expect(received.1.allSatisfy { $0 == 0 })
  }
}
