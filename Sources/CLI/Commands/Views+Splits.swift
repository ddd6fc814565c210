// Routes that divide their clients between pools, with the sides next to each other.

internal import APIModel
internal import Control

extension Views {
  func splits(_ splits: [APISplit]) -> String {
    splits.map { split in
      let undo = split.switched ? " (undo with afloat switch \(split.route) --back)" : ""
      return (split.switched ? style.paint("switched", .warning) : "split")
        + Words.printable(" route \(split.route) goes to \(split.shares.words)\(undo)") + "\n"
    }.joined()
  }

  /// The totals of each side since the balancer started.
  func comparison(of splits: [APISplit], _ figures: BalancerFigures?) -> String {
    if splits.isEmpty { return "" }
    var table = Table([
      ("ROUTE", .left), ("POOL", .left), ("SHARE", .right), ("RESPONSES", .right), ("5XX", .right),
      ("FAILURES", .right),
      ("P50", .right), ("P99", .right),
    ])
    for split in splits {
      for share in split.shares {
        let pool = figures?.pools.first { $0.name == share.pool }
        let traffic = pool?.traffic ?? TrafficFigures()
        let (total, errors) = (traffic.responses.reduce(0, +), traffic.responses[4])
        let failures = pool?.servers.reduce(0) { $0 + $1.failures } ?? 0
        func quantile(_ part: Double) -> Cell {
          Cell(Words.milliseconds(LatencyBuckets.quantile(part, traffic.firstByte.counts).map { $0 / 1_000 }))
        }
        table.add(
          Cell(split.route, .strong), Cell(share.pool), "\(share.percent)%", "\(total)",
          Cell(total == 0 ? "-" : Self.rate(100 * Double(errors) / Double(total)) + "%", errors > 0 ? .bad : nil),
          "\(failures)",
          quantile(0.5), quantile(0.99))
      }
    }
    return "\n" + table.text(style)
  }
}
