// Fuzzes the reader of ClientHellos: it looks at nothing behind the input, a verdict stays when more bytes come, and a name is clean.

import TLS

@_cdecl("fuzz_hello")
public func fuzzClientHello(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let result = ClientHello(UnsafeBufferPointer(start: data, count: size))
  for count in [size / 2, max(0, size - 1)] {
    let early = ClientHello(UnsafeBufferPointer(start: data, count: count))
    require(early == .incomplete || early == result, "a verdict was taken back")
  }
  switch result {
  case .complete(let name):
    require(name.utf8.count <= 255 && name.utf8.allSatisfy { $0 > 32 && $0 < 127 && $0 &- 65 >= 26 }, "an unclean name")
  case .incomplete: require(size < ClientHello.largestByteCount, "a message without an end")
  case .notTLS, .malformed: break
  }
  return 0
}
