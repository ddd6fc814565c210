// Shows the addresses of a listener, with three or more ports in a row as a range.

internal import Primitives

enum PortRanges {
  static func text(_ binds: [String]) -> String {
    var runs: [[String]] = []
    for bind in binds {
      if let last = runs.last?.last.flatMap({ Endpoint($0) }),
        Endpoint(bind) == Endpoint(address: last.address, port: last.port &+ 1)
      {
        runs[runs.count - 1].append(bind)
      } else {
        runs.append([bind])
      }
    }
    return runs.flatMap { $0.count < 3 ? $0 : ["\($0[0])-\(Endpoint($0[$0.count - 1])?.port ?? 0)"] }.joined(
      separator: ", ")
  }
}
