// Fuzzes the name server: each response fits its limit, belongs to its query, and is never answered in turn.

import DNS
import Primitives

private let table: ZoneTable = {
  let addresses = ["192.0.2.1", "2001:db8::1", "2001:db8::2", "2001:db8::3"].compactMap { IPAddress($0) }
  var table = ZoneTable(
    zone: "ha.example", servers: (1...4).map { ("ns-\(String(repeating: "s", count: 50))\($0).ha.example", addresses) },
    names: ["www.ha.example", "api.eu.ha.example", "new.ha.example"], negativeTTL: 30, until: .distantFuture)
  table.set("www.ha.example", to: .addresses(addresses, ttl: 30), until: .distantFuture)
  table.set("api.eu.ha.example", to: .alias(ZoneTable.encode("copy.example"), ttl: 30), until: .distantFuture)
  return table
}()

@_cdecl("fuzz_dns")
public func fuzzQuery(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let now = Instant(nanoseconds: 0)
  for way in [Response.Way.datagram, .truncated, .stream] {
    let out = UnsafeMutableBufferPointer<UInt8>.allocate(
      capacity: way == .stream ? Response.largestByteCount : Response.largestDatagram)
    defer { out.deallocate() }
    guard let response = table.respond(to: UnsafeBufferPointer(start: data, count: size), by: way, now: now, into: out)
    else { continue }
    precondition((12...out.count).contains(response.byteCount) && out[0] == data[0] && out[1] == data[1])
    precondition(way != .truncated || response.byteCount <= size, "a limited source gets more than it sent")
    precondition(way != .stream || out[2] & 2 == 0, "a response over TCP is truncated")
    let echoed = Array(out.prefix(response.byteCount))
    precondition(echoed.withUnsafeBufferPointer { table.respond(to: $0, by: way, now: now, into: out) } == nil)
  }
  return 0
}
