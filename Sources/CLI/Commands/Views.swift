// What `status`, `members`, `vips`, `pools`, `listeners` and `drain` print, as pure functions of the API's answers.

package import APIModel
internal import Control

package struct Views {
  package let style: Style
  /// For relative times.
  package let now: APITime
  var width: Int? { style.width }

  package init(style: Style, now: APITime) {
    self.style = style
    self.now = now
  }

  /// The first line is the verdict.
  package func status(_ status: APIStatus) -> String {
    let tone: Style.Tone =
      switch status.verdict {
      case .ok: .good
      case .degraded: .warning
      case .noQuorum, .critical: .bad
      }
    let folded = status.conditions.foldingNames
    let texts =
      folded.count < status.conditions.count ? folded.filter { $0.severity != .warning }.map(\.text) : status.reasons
    let reasons = texts.map(Words.printable).joined(separator: "; ")
    var text = style.paint(status.verdict.rawValue, tone) + (reasons.isEmpty ? "" : ": \(reasons)") + "\n"
    let place =
      status.membership.map(self.place)
      ?? status.cluster.map { "cluster \(Words.printable($0)), seen from \(Words.printable(status.node))" }
    text +=
      (place ?? "standalone balancer \(Words.printable(status.node))") + ", afloat \(Words.printable(status.version))"
    if let started = status.started { text += ", started \(Words.ago(started, now: now))" }
    text += "\n"
    if !status.vips.isEmpty { text += "\n" + vips(status.vips) }
    if !status.members.isEmpty { text += "\n" + memberSummary(status.members) }
    if let sessions = status.bgpSessions, !sessions.isEmpty { text += "\n" + bgpSummary(sessions) }
    if let summary = status.zone { text += "\n" + zone(summary) }
    if let membership = status.membership { text += "\n" + core(of: membership) }
    if !status.services.isEmpty { text += "\n" + serviceSummary(status.services) }
    if !status.pools.isEmpty { text += "\n" + poolSummary(status.pools) }
    if let dns = status.dns { text += "\n" + siteSummary(dns) }
    if !status.certificates.isEmpty { text += "\n" + certificateSummary(status.certificates) }
    text += switches(status.listeners)
    if !status.drains.isEmpty { text += "\n" + drainSummary(status) }
    if let run = status.rolling { text += "\n\(Words.printable(run.summary)) (see afloat rolling --status)\n" }
    for process in status.processes where process.state != "running" || process.restarts > 0 {
      let restarts = process.restarts > 0 ? ", restarted \(Words.count(process.restarts, "time"))" : ""
      text += "\nprocess \(Words.printable(process.name)): \(Words.printable(process.state))\(restarts)"
    }
    if text.last != "\n" { text += "\n" }
    if !status.warnings.isEmpty { text += "\n" }
    for warning in status.warnings { text += style.paint("warning:", .warning) + " \(Words.printable(warning))\n" }
    return text
  }

  /// Routes that operators sent elsewhere: nothing else in a status says why a pool is busy or idle.
  private func switches(_ listeners: [APIListener]) -> String {
    let switched = listeners.flatMap { listener in listener.switched.sorted { $0.key < $1.key } }
    let lines = switched.map { route, pool -> String in
      let words = " route \(route) goes to pool \(pool) (undo with afloat switch \(route) --back)"
      return style.paint("switched", .warning) + Words.printable(words) + "\n"
    }
    let text = lines.joined() + splits(listeners.flatMap { $0.splits ?? [] })
    return text.isEmpty ? "" : "\n" + text
  }

  private func memberSummary(_ members: [APIMember]) -> String {
    var table = Table([
      ("MEMBER", .left), ("ADDRESS", .left), ("STATE", .left), ("ROUND TRIP", .right), ("LOSS IN", .right),
      ("OUT", .right),
    ])
    for member in members {
      table.add(
        memberName(member), Cell(member.address), state(member), Cell(Words.milliseconds(member.rttMilliseconds)),
        Cell(Words.percent(member.lossIn)), Cell(Words.percent(member.lossOut)))
    }
    return table.text(style)
  }

  package func members(_ members: [APIMember]) -> String {
    guard !members.isEmpty else { return "no members: this is a standalone balancer\n" }
    let own = members.first { $0.isSelf }?.configuration
    var table = Table([
      ("MEMBER", .left), ("ADDRESS", .left), ("ROLE", .left), ("STATE", .left), ("ROUND TRIP", .right),
      ("LOSS IN", .right), ("OUT", .right), ("CONFIGURATION", .left), ("WORST STALL", .right), ("DETECTION", .right),
      ("VERSION", .left),
    ])
    for member in members {
      let differs = member.configuration != nil && own != nil && member.configuration != own
      let configuration = member.configuration.map { String($0.prefix(8)) + (differs ? " (differs)" : "") } ?? "-"
      table.add(
        memberName(member), Cell(member.address), Cell(member.role), state(member),
        Cell(Words.milliseconds(member.rttMilliseconds)), Cell(Words.percent(member.lossIn)),
        Cell(Words.percent(member.lossOut)), Cell(configuration, differs ? .warning : nil),
        Cell(Words.milliseconds(member.worstStallMilliseconds)), Cell(Words.milliseconds(member.detectionMilliseconds)),
        Cell(member.version ?? "-"))
    }
    return table.text(style) + paths(members) + memberFaults(members) + links(members)
  }

  private func memberName(_ member: APIMember) -> Cell { Cell(member.name + (member.isSelf ? " (here)" : ""), .strong) }

  private func state(_ member: APIMember) -> Cell {
    let tone: Style.Tone =
      switch member.state {
      case .alive: .good
      case .dead: .bad
      case .suspect, .starting, .draining, .drained: .warning
      }
    guard member.state == .dead, let heard = member.lastHeardMilliseconds, heard.isFinite, heard >= 1_000, heard < 1e15
    else {
      return Cell(member.state.rawValue, tone)
    }
    return Cell("dead, last seen \(Words.span(seconds: Int64(heard / 1_000))) ago", tone)
  }

  package func vips(_ vips: [APIVIP]) -> String {
    guard !vips.isEmpty else { return "no VIPs\n" }
    var table = Table([
      ("VIP", .left), ("ADDRESSES", .left), ("HOLDER", .left), ("SINCE", .left), ("FENCE", .left), ("CAUSE", .left),
    ])
    for vip in vips {
      table.add(
        Cell(vip.name, .strong), Cell(vip.addresses.joined(separator: ", ")),
        holder(vip),
        Cell(Words.ago(vip.since, now: now)),
        Cell(vip.fence), Cell(vip.cause.isEmpty ? "-" : vip.cause))
    }
    var text = table.text(style)
    for reach in vips.compactMap(\.reach) { text += Words.printable(reach.summary) + "\n" }
    for vip in vips where vip.keptForClients == true {
      text +=
        "this node has handed over VIP \(Words.printable(vip.name)), "
        + "but keeps the address, without answering ARP or NDP for it, until the open connections close\n"
    }
    let elected: [APIVIP] = vips.filter { $0.follows == nil }
    let lines: [(before: String, vip: String, after: String)] = elected.flatMap { vip in
      let next: [String] = vip.placement?.successorWords ?? []
      return (next.isEmpty ? [] : [("next for", vip.name, Words.few(next))])
        + (vip.placement?.excluded ?? []).filter { $0.cause != vip.ineligible }.map {
          ("\($0.node) is excluded from", vip.name, $0.cause)
        }
    }
    // Many VIPs share a line.
    for (key, alike) in Dictionary(grouping: lines, by: { [$0.before, $0.after] }).sorted(by: {
      $0.key.joined() < $1.key.joined()
    }) {
      text += Words.printable("\(key[0]) VIP \(Words.few(alike.map(\.vip))): \(key[1])") + "\n"
    }
    for vip in elected {
      guard let why = vip.ineligible else { continue }
      text += "this node is not eligible to hold VIP \(Words.printable(vip.name)): \(Words.printable(why))\n"
    }
    return text + memberShares(vips)
  }

  private func holder(_ vip: APIVIP) -> Cell {
    if vip.holders.count > 1 { return Cell(vip.holders.joined(separator: " and "), .bad) }
    return vip.holder.map { Cell($0, vip.holderToldBy == nil ? .good : .warning) } ?? Cell("nobody", .bad)
  }

  package func pools(_ pools: [APIPool]) -> String {
    guard !pools.isEmpty else { return "no pools\n" }
    var table = Table([
      ("POOL/SERVER", .left), ("ADDRESS", .left), ("STATE", .left), ("WEIGHT", .right), ("CONNECTIONS", .right),
      ("REQUESTS", .right), ("FAILURES", .right), ("ABANDONED", .right), ("LAST CHECK", .left),
    ])
    for pool in pools {
      let failed: Set<String> = Set(pool.failedServers.map(\.name))
      for server in pool.servers {
        table.add(
          Cell("\(pool.name)/\(server.name)", .strong), Cell(address(server)),
          state(of: server, hasFailed: failed.contains(server.name)),
          "\(server.weight)", "\(server.connections)", "\(server.requests)", "\(server.failures)",
          Cell(server.abandoned.map { "\($0)" } ?? "-"),
          Cell(server.lastCheck.isEmpty ? "not checked" : server.lastCheck))
      }
    }
    return table.text(style) + writers(of: pools)
  }

  /// A server may be down by design, in a pool whose check selects a role.
  func state(of server: APIServer, hasFailed: Bool) -> Cell {
    let tone: Style.Tone? =
      switch server.state {
      case .up, .backup: server.isOutlier ? .bad : .good
      case .down: hasFailed ? .bad : nil
      case .starting, .drain, .maint: .warning
      }
    return Cell(server.isReplica ? "replica" : server.state.rawValue, tone)
  }

  /// `192.0.2.21:8080 (app.example)` where a name stands for it.
  func address(_ server: APIServer) -> String {
    guard let name = server.hostName, !server.address.hasPrefix(name) else { return server.address }
    return "\(server.address) (\(name))"
  }

  package func listeners(_ listeners: [APIListener]) -> String {
    guard !listeners.isEmpty else { return "no listeners\n" }
    var table = Table([
      ("LISTENER", .left), ("BIND", .left), ("MODE", .left), ("POOL", .left), ("CONNECTIONS", .right),
      ("ACCEPTED", .right), ("REQUESTS", .right), ("REFUSED", .right),
    ])
    for listener in listeners {
      table.add(
        Cell(listener.name, .strong), Cell(PortRanges.text(listener.bind)), Cell(listener.mode),
        Cell(pools(listener)),
        "\(listener.connections)", "\(listener.accepted)", "\(listener.requests)", "\(listener.refused)")
    }
    return table.text(style)
  }

  /// `app`; `app (web/default: green)` where operators sent a route elsewhere.
  private func pools(_ listener: APIListener) -> String {
    let pool = listener.pool.isEmpty ? "-" : listener.pool
    let switched =
      listener.switched.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }
      + (listener.splits ?? []).filter(\.switched).map { "\($0.route): \($0.shares.words)" }
    return switched.isEmpty ? pool : "\(pool) (\(switched.joined(separator: ", ")))"
  }

  package func drains(_ drains: [APIDrain]) -> String {
    drains.map { drain in
      let (phase, tone): (String, Style.Tone) = phase(drain)
      let head: String = "drain \(drain.node): \(phase)"
      var line = head + ", requested by \(drain.by) \(Words.ago(drain.since, now: now))"
      if !drain.reason.isEmpty { line += " (\(drain.reason))" }
      if drain.phase == .draining, let deadline = drain.deadline {
        line += ", deadline \(Words.until(deadline, now: now))"
      }
      if drain.untilReboot { line += ", until it reboots" }
      if drain.untilHealthy == true { line += drain.untilReboot ? " and is healthy" : ", until it is healthy" }
      let text: String = lines(line)
      let painted: String = style.paint("drain", .quiet) + " \(drain.node): " + style.paint(phase, tone)
      return (text.hasPrefix(head) ? painted + text.dropFirst(head.count) : text)
        + blockers(of: drain, prefix: "waits for ")
    }.joined()
  }

  private func phase(_ drain: APIDrain) -> (String, Style.Tone) {
    switch drain.phase {
    case .draining: ("draining", .warning)
    case .drained: ("drained", .good)
    case .deadlinePassed: ("not empty at the deadline", .bad)
    }
  }

  /// Breaks between words where the terminal is too narrow. The later lines are indented further.
  package func lines(_ text: String, indent: Int = 0) -> String {
    var (rest, margin, all): (Cell, Int, String) = (Cell(text), indent, "")
    repeat {
      let room: Int = max(1, (width ?? .max) - margin)
      let (line, later): (String, String) = rest.text.count > room ? rest.split(at: room) : (rest.text, "")
      all += String(repeating: " ", count: margin) + line + "\n"
      (rest.text, margin) = (later, indent + 2)
    } while !rest.text.isEmpty
    return all
  }

  /// The first twelve, and the number of the others.
  func blockers(of drain: APIDrain, prefix: String = "") -> String {
    let limit: Int = 12
    let rest: Int = drain.blocking.count - limit
    return (drain.blocking.prefix(limit).map { prefix + $0.text } + (rest > 0 ? ["and \(rest) more"] : [])).map {
      lines($0, indent: 2)
    }.joined()
  }

  package func events(_ events: [APIEvent]) -> String {
    events.map { event in
      let steps = event.stepsMilliseconds.sorted { $0.key < $1.key }
        .map { "\($0.key) \(Words.milliseconds($0.value))" }.joined(separator: ", ")
      let line = "\(event.time)  \(event.node)  \(event.kind)  \(event.subject)  \(event.cause)"
      return Words.printable(line + (steps.isEmpty ? "" : "  [\(steps)]")) + "\n"
    }.joined()
  }
}

extension APIBlocker {
  /// `server app/n1 on n2: 3 connections`.
  var text: String {
    let place: String = node.isEmpty || kind == .node ? "" : " on \(node)"
    let noun: String = kind == .vip ? "VIP " : kind == .listener ? "" : "\(kind.rawValue) "
    return "\(noun)\(name)\(place): \(detail.isEmpty ? Words.count(connections, "connection") : detail)"
  }
}
