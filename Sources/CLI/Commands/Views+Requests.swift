// The failed requests and the busiest clients, as text.

package import APIModel
internal import Control

extension Views {
  /// `afloat explain request` shows more of a longer path.
  private static let longestRequest: Int = 48

  package func errors(_ response: APIErrors) -> String {
    if response.errors.isEmpty { return "no failed or slow request is recorded\n" + missing(response.missing) }
    var table: Table = Table([
      ("ID", .left), ("WHEN", .right), ("NODE", .left), ("CLIENT", .left), ("STATUS", .right), ("TIME", .right),
      ("SERVER", .left), ("REQUEST", .left), ("CAUSE", .left),
    ])
    for one in response.errors {
      let line: String = one.line ?? "(\(one.mode.rawValue) on \(one.listener))"
      table.add(
        Cell(one.id), Cell(Words.ago(one.time, now: now)), Cell(one.node), Cell(one.client),
        Cell(one.status?.description ?? "-", one.kind == .failed ? .bad : .warning),
        Cell(Words.milliseconds(one.times.total)),
        Cell(one.pool.map { "\($0)/\(one.servers.last?.server ?? "-")" } ?? "-"),
        Cell(line.count > Self.longestRequest ? line.prefix(Self.longestRequest - 1) + "…" : line), Cell(one.outcome))
    }
    return table.text(style) + missing(response.missing)
  }

  package func clients(_ response: APIClients) -> String {
    if response.clients.isEmpty { return "no client in the last 10 seconds\n" + missing(response.missing) }
    var table: Table = Table([("CLIENT", .left), ("REQ/S", .right), ("REQUESTS", .right), ("NODES", .left)])
    for one in response.clients {
      table.add(
        Cell(one.client), Cell(Words.decimal(one.requestsPerSecond, one.requestsPerSecond < 100 ? 1 : 0)),
        Cell(one.requests.description), Cell(one.nodes.joined(separator: ", ")))
    }
    return table.text(style) + missing(response.missing)
  }

  /// `afloat explain request`. A trusted proxy may have given the same ID to several requests.
  package func explanation(_ response: APIErrors) -> String {
    response.errors.map(explanation).joined(separator: "\n")
  }

  private func explanation(_ request: APIRecordedRequest) -> String {
    let subject: String = "\(request.mode == .http ? "request" : "connection") \(request.id)"
    let status: String = request.status.map { " with status \($0)" } ?? ""
    let summary: String =
      request.kind == .failed
      ? "\(subject) failed\(status): \(request.outcome)" : "\(subject) ended\(status): \(request.outcome)"
    let way: [String?] = [
      "listener \(request.listener) on \(request.node)", request.route.map { "route \($0)" },
      request.pool.map { "pool \($0)" },
    ]
    var steps: [String] = [
      "\(request.client) "
        + (request.line.map { "sent \($0)" } ?? (request.mode == .http ? "sent a request" : "connected")),
      "it reached " + way.compactMap { $0 }.joined(separator: ", "),
    ]
    steps += request.servers.map { "server \($0.server) was tried" + ($0.error.map { ": \($0)" } ?? "") }
    if request.servers.isEmpty { steps.append("no server was tried") }
    steps.append("it ended at \(request.time) (\(Words.ago(request.time, now: now)))")
    let spans: [(name: String, span: Double?)] = [
      ("queue", request.times.queue), ("connect", request.times.connect), ("first byte", request.times.firstByte),
      ("total", request.times.total),
    ]
    let times: [String] = spans.filter { $0.span != nil }.map { "\($0.name) \(Words.milliseconds($0.span))" }
    steps.append("times: " + times.joined(separator: ", "))
    return style.paint(Words.printable(summary), .strong) + "\n" + section("What happened", steps)
      + (request.advice.map { section("What to do", [$0]) } ?? "")
  }

  private func section(_ title: String, _ lines: [String]) -> String {
    "\n\(style.paint(title, .quiet))\n" + lines.map { "  - \(Words.printable($0))\n" }.joined()
  }

  private func missing(_ members: [APIMissingMember]) -> String {
    members.map { style.paint($0.words, .warning) + "\n" }.joined()
  }
}

extension APIMissingMember {
  var words: String { Words.printable("\(node) is not included: \(reason)") }
}

extension APIRecordedRequest {
  fileprivate var line: String? { method.map { [$0, path].compactMap { $0 }.joined(separator: " ") } }

  /// The access log's word `complete` would not say why the request is listed.
  fileprivate var outcome: String {
    if cause != "complete" { return kind == .slow ? "slow; \(end)" : end }
    return kind == .slow ? "slow response" : "error response of the server"
  }
}
