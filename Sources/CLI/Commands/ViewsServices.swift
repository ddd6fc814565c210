// What `services` prints, and its table in `status`, as pure functions of the API's answers.

package import APIModel
internal import Control

extension Views {
  /// A line for each, for `status`.
  func serviceSummary(_ services: [APIService]) -> String {
    var table = Table([
      ("SERVICE", .left), ("LEADER", .left), ("SINCE", .left), ("STATE", .left), ("COULD LEAD", .left),
    ])
    for service in services {
      let others: [String] = service.placement?.successorWords ?? []
      table.add(
        Cell(service.name, .strong), service.leader.map { Cell($0, .good) } ?? Cell("nobody", .bad),
        Cell(Words.ago(service.since, now: now)), state(service),
        others.isEmpty ? Cell("nobody else", .warning) : Cell(others.joined(separator: ", ")))
    }
    return table.text(style)
  }

  private func state(_ service: APIService) -> Cell {
    let tone: Style.Tone =
      switch service.state {
      case "leading": .good
      case "no leader": .bad
      default: .warning
      }
    let isPausedToo = service.paused && service.state != "paused"
    return Cell(service.state + (isPausedToo ? ", paused" : ""), tone)
  }

  /// For each service a line of its own, and its members.
  package func services(_ services: [APIService]) -> String {
    guard !services.isEmpty else { return "no services\n" }
    return services.map { service in
      let hasCopies = service.members.contains { $0.counts != nil }
      let ofCopies: [(title: String, alignment: Table.Alignment)] =
        hasCopies ? [("SYNCHRONOUS", .left), ("POSITION", .left)] : []
      var table = Table([("MEMBER", .left), ("ROLE", .left)] + ofCopies + [("WHY", .left)])
      for member in service.members {
        let tone: Style.Tone? = member.role == "leader" ? .good : member.fit == false ? .warning : nil
        let copy = hasCopies ? [Cell(member.counts == true ? "yes" : "no"), Cell(position(member, service))] : []
        table.rows.append(
          [Cell(member.name, .strong), Cell(member.role, tone)] + copy
            + [Cell(member.reason.isEmpty ? "-" : member.reason)])
      }
      return headline(service) + "\n" + table.text(style)
    }.joined(separator: "\n")
  }

  /// The servers of a PostgreSQL service and their slots. Empty for other kinds.
  package func databases(of service: APIService) -> String {
    var servers = Table([
      ("SERVER", .left), ("TIMELINE", .right), ("REPLAY LAG", .right), ("ARCHIVE BACKLOG", .right),
      ("PENDING RESTART", .left),
    ])
    var slots = Table([("SLOT", .left), ("ON", .left), ("KIND", .left), ("ACTIVE", .left), ("RETAINED WAL", .right)])
    var remarks = ""
    let end = service.members.first { $0.name == service.leader }?.position
    func distance(_ from: UInt64?, to: UInt64?) -> Cell {
      Cell(from.flatMap { from in to.map { Self.size(Double($0 > from ? $0 - from : 0)) } } ?? "-")
    }
    for member in service.members {
      guard let database = member.database else { continue }
      servers.add(
        Cell(member.name, .strong), Cell(database.timeline.map(String.init) ?? "-"),
        distance(database.replayedPosition, to: end),
        Cell(database.archiveBacklog.map(String.init) ?? "-"),
        database.pendingRestart.isEmpty
          ? Cell("-")
          : Cell(
            database.pendingRestart.map { $0 == "program" ? "updated binary" : $0 }.joined(separator: ", "), .warning))
      // The idle slots of a replica keep nothing.
      for slot in database.slots where member.name == service.leader || slot.restartPosition != nil {
        slots.add(
          Cell(slot.name, .strong), Cell(member.name), Cell(slot.kind), Cell(slot.active ? "yes" : "no"),
          distance(slot.restartPosition, to: member.position))
      }
      remarks += (database.problems + database.notes).map { Words.printable("\(member.name): \($0)") + "\n" }.joined()
    }
    let parts =
      [servers, slots].filter { !$0.rows.isEmpty }.map { $0.text(style) } + (remarks.isEmpty ? [] : [remarks])
    return parts.map { "\n" + $0 }.joined()
  }

  /// `db: led by n1 since 3 h, term 17; each write is in 1 other copy before it is acknowledged`.
  private func headline(_ service: APIService) -> String {
    let span = service.since.map {
      " for \(Words.span(seconds: ($0.distance(to: now)) / 1_000_000_000))"
    }
    var text = style.paint(Words.printable(service.name), .strong) + ": "
    if let leader = service.leader {
      text += "led by " + style.paint(Words.printable(leader), .good) + (span ?? "")
    } else {
      text += style.paint(Words.printable(service.state), service.state == "promoting" ? .warning : .bad) + (span ?? "")
    }
    if let term = service.term { text += ", term \(term)" }
    if let vip = service.vip { text += ", with VIP \(Words.printable(vip))" }
    if let copies = service.acknowledgements {
      text += "; each write reaches \(Words.count(copies, "replica")) before it is acknowledged"
    }
    if service.paused {
      text +=
        "\n" + style.paint("paused", .warning)
        + Words.printable(": nothing is started, stopped or promoted until you run afloat resume \(service.name)")
    }
    return text
  }

  private func position(_ member: APIServiceMember, _ service: APIService) -> String {
    if let behind = member.behindBytes { return behind == 0 ? "up to date" : "\(Self.size(Double(behind))) behind" }
    guard let position = member.position else { return "-" }
    guard service.kind == "postgresql" else { return "\(position)" }
    // As PostgreSQL writes positions in its log.
    return String(position >> 32, radix: 16, uppercase: true) + "/"
      + String(position & 0xffff_ffff, radix: 16, uppercase: true)
  }
}

extension APITime {
  fileprivate func distance(to other: APITime) -> Int64 { max(0, other.unixNanoseconds - unixNanoseconds) }
}
