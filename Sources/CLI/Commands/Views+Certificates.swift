// The output of `afloat certificates`, and the lines about certificates in `status`.

package import APIModel
internal import Control

extension Views {
  static let usualCertificateCount = 40
  private static let shownNameCount = 2

  package func certificates(_ rows: [APICertificate], all: Bool) -> String {
    guard !rows.isEmpty else { return "no certificates\n" }
    func urgency(_ row: APICertificate) -> (Int, Int64) {
      (
        row.fault != nil ? 0 : row.state == .superseded ? 3 : row.state == .valid ? 2 : 1,
        row.notAfter?.unixNanoseconds ?? 0
      )
    }
    let shown = rows.sorted { urgency($0) < urgency($1) }.prefix(all ? rows.count : Self.usualCertificateCount)
    var table = Table(
      ["NAMES", "USED BY", "STATE", "EXPIRES", "KEY", "ISSUER", "RENEWED BY", "FILE"].map { ($0, .left) })
    var notes = ""
    for row in shown {
      let user = (row.listener ?? row.pool ?? "") + (row.use == .listener ? "" : " (\(row.use.rawValue))")
      table.add(
        Cell(names(of: row)), Cell(user), state(of: row), Cell(end(row.notAfter)), Cell(row.key ?? "-"),
        Cell(row.issuer ?? "-"), Cell(row.renewer ?? "-"), Cell(row.acmeName == nil ? row.file : "acme"))
      if let fault = row.fault { notes += style.paint("warning:", .warning) + " \(Words.printable(fault))\n" }
      if let note = row.note {
        notes += Words.printable("\(row.acmeName == nil ? "warning" : names(of: row)): \(note)") + "\n"
      }
    }
    var text = table.text(style)
    if shown.count < rows.count {
      let counts = Dictionary(
        rows.map { ($0.state == .ending ? "expiring" : $0.state.rawValue, 1) }, uniquingKeysWith: +)
      let states = counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }.joined(separator: ", ")
      text +=
        "\(rows.count) certificates (\(states)), of which \(shown.count) are shown; pass a host name, or use --all\n"
    }
    return text + (notes.isEmpty ? "" : "\n" + notes)
  }

  func certificateSummary(_ summaries: [APICertificateSummary]) -> String {
    var table = Table([("LISTENER", .left), ("CERTIFICATES", .right), ("NEXT EXPIRY", .left), ("NAME", .left)])
    for one in summaries {
      table.add(Cell(one.listener), "\(one.count)", Cell(end(one.notAfter)), Cell(one.name ?? "-"))
    }
    return table.text(style)
  }

  private func names(of row: APICertificate) -> String {
    guard !row.names.isEmpty else { return "-" }
    let more = row.names.count - Self.shownNameCount
    return row.names.prefix(Self.shownNameCount).joined(separator: ", ") + (more > 0 ? " +\(more)" : "")
  }

  private func state(of row: APICertificate) -> Cell {
    switch row.state {
    case .valid: Cell("valid", .good)
    case .superseded: Cell("superseded", .quiet)
    case .early: Cell("not yet valid", .warning)
    case .ending: Cell("expiring", .warning)
    case .missing: Cell("missing", .warning)
    case .expired, .unusable: Cell(row.state.rawValue, .bad)
    }
  }

  private func end(_ time: APITime?) -> String {
    guard let time else { return "-" }
    return "\(time.description.prefix(10)), \(time < now ? Words.ago(time, now: now) : Words.until(time, now: now))"
  }
}
