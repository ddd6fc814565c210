// Fuzzes sessions of HAProxy's runtime socket, and the escaping of the statistics. The first byte is the size of the pieces.

import RuntimeAPI

private func steps(_ bytes: ArraySlice<UInt8>, pieceSize: Int, isAdmin: Bool) -> [RuntimeSession.Step] {
  var (session, steps, rest) = (RuntimeSession(isAdmin: isAdmin), [RuntimeSession.Step](), bytes)
  for _ in 0...bytes.count where !session.isOver {
    session.receive(rest.isEmpty ? nil : Array(rest.prefix(pieceSize)))
    rest = rest.dropFirst(pieceSize)
    while let step = session.next() { steps.append(step) }
  }
  precondition(session.isOver, "the session outlasts its input")
  return steps
}

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzRuntimeSocket(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let bytes = Array(UnsafeBufferPointer(start: data, count: size)).dropFirst()
  if bytes.isEmpty { return 0 }
  let whole = steps(bytes, pieceSize: size, isAdmin: true)
  precondition(whole == steps(bytes, pieceSize: Int(data[0]) + 16, isAdmin: true), "the pieces matter")
  for case .ask(.change) in steps(bytes, pieceSize: size, isAdmin: false) {
    preconditionFailure("a change needs admin")
  }
  let text = String(decoding: bytes.prefix(64), as: UTF8.self)
  let row = StatisticsRow(.server, proxy: text, number: 1, server: (text, 1))
  for case .ask(.showStat(let filter)) in whole { _ = filter.admits(row) }
  precondition(StatisticsText.csv([row]).utf8.count { $0 < 32 } == 1, "a name began a line")
  let plain = StatisticsRow(.server, proxy: "a", number: 1, server: ("a", 1))
  let tags = [row, plain].map { StatisticsText.page([$0], node: $0["pxname"], refreshes: true).utf8.count { $0 == 60 } }
  precondition(tags[0] == tags[1], "a name began a tag")
  return 0
}
