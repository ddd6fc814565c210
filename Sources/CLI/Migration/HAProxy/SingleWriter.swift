// A stick table with a single entry keeps all clients on one server, as `balance: one` does.

struct SingleWriter {
  /// These samples have the same value for all clients.
  static let samples: String = "dst dst_port int str be_id be_name always_true"
  private static let maximumServerCount: Int = 16

  private let rule: Directive
  private let backend: Section

  /// Nil unless the backend has such a table, and fits one pool.
  init?(_ backend: Section, _ servers: [Server]) {
    let rules: [Directive] = backend.all("stick")
    guard !backend.isHTTP, rules.count == 1, rules[0].words.count == 3, rules[0][1] == "on",
      Sample(rules[0][2]).name.isOne(of: Self.samples), (2...Self.maximumServerCount).contains(servers.count),
      servers.allSatisfy({ $0.line[0] == "server" && $0.portRule == servers[0].portRule })
    else { return nil }
    (rule, self.backend) = (rules[0], backend)
  }

  var keys: Mapping {
    rule.note(
      .changed,
      "The stick table becomes `balance: one`: all clients of all nodes get the same server, until it fails or is drained. "
        + "Afloat then resets its connections. The first choice is the first healthy server, as listed.")
    backend.take("balance")?.note(.needless, "No algorithm is needed, because one server gets all clients.")
    return Mapping(["balance": "one"])
  }
}
