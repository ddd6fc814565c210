// Fuzzes sessions of HAProxy's runtime socket, and the escaping of the statistics. The first byte is the size of the pieces.

import RuntimeAPI

private func steps(_ bytes: ArraySlice<UInt8>, pieceSize: Int, level: RuntimeSession.Level) -> [RuntimeSession.Step] {
  var (session, steps, rest) = (RuntimeSession(level: level), [RuntimeSession.Step](), bytes)
  for _ in 0...bytes.count where !session.isOver {
    session.receive(rest.isEmpty ? nil : Array(rest.prefix(pieceSize)))
    rest = rest.dropFirst(pieceSize)
    while case let before = session.level, let step = session.next() {
      precondition(session.level <= before, "the session has raised its level")
      if case .ask(.change) = step { precondition(before == .admin, "a change needs admin") }
      steps.append(step)
    }
  }
  precondition(session.isOver, "the session outlasts its input")
  return steps
}

@_cdecl("fuzz_socket")
public func fuzzRuntimeSocket(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let bytes = Array(UnsafeBufferPointer(start: data, count: size)).dropFirst()
  if bytes.isEmpty { return 0 }
  let whole = steps(bytes, pieceSize: size, level: .admin)
  precondition(whole == steps(bytes, pieceSize: Int(data[0]) + 16, level: .admin), "the pieces matter")
  for case .ask(.change) in steps(bytes, pieceSize: size, level: .operator) {
    preconditionFailure("a change needs admin")
  }
  let text = String(decoding: bytes.prefix(64), as: UTF8.self)
  let row = StatisticsRow(.server, proxy: text, number: 1, server: (text, 1))
  let plain = StatisticsRow(.server, proxy: "a", number: 1, server: ("a", 1))
  for case .ask(.showStat(let filter, _)) in whole { _ = filter.admits(row) }
  for format in [StatisticsText.Format.csv, .typed, .json] {
    let lines = [row, plain].map { StatisticsText.text([$0], as: format).utf8.count { $0 < 32 } }
    precondition(lines[0] == lines[1], "a name began a line")
  }
  let fields = [row, plain].map { ServerStateText.text([$0]).utf8.count { $0 <= 32 } }
  precondition(fields[0] == fields[1], "a name began a field")
  let tags = [row, plain].map { StatisticsText.page([$0], node: $0["pxname"], refreshes: true).utf8.count { $0 == 60 } }
  precondition(tags[0] == tags[1], "a name began a tag")
  return 0
}
