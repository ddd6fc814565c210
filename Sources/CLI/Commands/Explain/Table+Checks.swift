// Members against checks. A check that is unknown on all members has no column.

internal import APIModel

extension Table {
  init(_ members: [APIMemberChecks]) {
    let names: [String] = Set(members.flatMap { $0.good + $0.bad }).sorted()
    self.init((["member"] + names).map { ($0.uppercased(), .left) })
    rows = members.map { member in
      [Cell(member.node)]
        + names.map {
          member.bad.contains($0)
            ? Cell("bad", .bad) : member.good.contains($0) ? Cell("good", .good) : Cell("unknown", .quiet)
        }
    }
  }
}
