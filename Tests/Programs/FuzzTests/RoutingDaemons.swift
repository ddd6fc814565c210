// Fuzzes whole polls of BIRD and FRR: no response traps them or garbles a log. A form feed separates the responses.

internal import BGP
internal import Primitives

@_cdecl("fuzz_bgp")
public func fuzzRoutingDaemons(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let addresses = ["203.0.113.10", "2001:db8:ffff::10"].compactMap { IPAddress($0) }
  for dialect in [BIRD(), FRR()] as [any Dialect] {
    var responses = UnsafeBufferPointer(start: data, count: size).split(separator: 12)[...]
    let texts: [String]
    do throws(DaemonError) {
      let state = try dialect.poll(sessions: [], addresses: addresses) { request in
        precondition(request.dropLast().allSatisfy { $0 >= 32 }, "a session's name began a second command")
        let response = responses.popFirst().map(Array.init) ?? []
        _ = dialect.isComplete(response)
        return response
      }
      texts = state.sessions.flatMap { [$0.name, $0.state, $0.lastError ?? ""] }
    } catch { texts = [error.message] }
    precondition(texts.allSatisfy { $0.utf8.count < 300 && $0.utf8.allSatisfy { (32..<127).contains($0) } })
  }
  return 0
}
