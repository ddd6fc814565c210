// The name in a ClientHello, however the message is cut into records and segments.

import TLS
import Testing

private func vector(_ width: Int, _ bytes: [UInt8]) -> [UInt8] {
  (0..<width).reversed().map { UInt8(truncatingIfNeeded: bytes.count >> (8 * $0)) } + bytes
}
private func named(_ names: String...) -> [UInt8] {
  [0, 0] + vector(2, vector(2, names.flatMap { [0] + vector(2, Array($0.utf8)) }))
}
private func padding(_ count: Int) -> [UInt8] { [0, 21] + vector(2, [UInt8](repeating: 0, count: count)) }

private func hello(_ extensions: [UInt8], recordSize: Int = 16_384) -> [UInt8] {
  let start = [UInt8](repeating: 3, count: 34) + [0, 0, 2, 0x13, 1, 1, 0]
  let message = [1] + vector(3, start + vector(2, extensions))
  return stride(from: 0, to: message.count, by: recordSize).flatMap {
    [22, 3, 1] + vector(2, Array(message[$0...].prefix(recordSize)))
  }
}
private func read(_ bytes: some Sequence<UInt8>) -> ClientHello {
  Array(bytes).withUnsafeBufferPointer { ClientHello($0) }
}

@Suite struct ClientHelloTests {
  @Test(arguments: [1, 3, 50, 16_384]) func theNameComesWithTheLastByte(recordSize: Int) {
    let bytes = hello(padding(20) + named("Shop.Example.org."), recordSize: recordSize)
    #expect(bytes.indices.allSatisfy { read(bytes[..<$0]) == .incomplete })
    #expect(read(bytes) == .complete(name: "shop.example.org"))
    #expect(read(bytes + [20, 3, 3]) == read(bytes))
  }

  @Test func aClientMayNameNothing() { #expect(read(hello(padding(16_000))) == .complete(name: "")) }

  @Test func otherProtocolsShowAtTheFirstByte() { #expect(read("G".utf8) == .notTLS) }

  @Test func ambiguousAndHugeMessagesAreRefused() {
    for extensions in [named("a", "b"), named("a") + named("b"), named("a\0b"), padding(16_400), [0, 0, 0, 9]] {
      #expect(read(hello(extensions)) == .malformed)
    }
    #expect(read([22, 3, 1, 0, 0]) == .malformed)
  }
}
