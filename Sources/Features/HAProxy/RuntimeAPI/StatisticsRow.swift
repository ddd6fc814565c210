// One row of HAProxy's statistics, and the filter of `show stat`.

package struct StatisticsRow: Equatable, Sendable {
  package enum Kind: Int, Sendable { case frontend, backend, server }

  /// HAProxy's first 77 columns, in its order. Monitors read them by position too.
  package static let columns: [String] = """
    pxname svname qcur qmax scur smax slim stot bin bout dreq dresp ereq econ eresp wretr wredis status weight act bck chkfail \
    chkdown lastchg downtime qlimit pid iid sid throttle lbtot tracked type rate rate_lim rate_max check_status check_code \
    check_duration hrsp_1xx hrsp_2xx hrsp_3xx hrsp_4xx hrsp_5xx hrsp_other hanafail req_rate req_rate_max req_tot cli_abrt \
    srv_abrt comp_in comp_out comp_byp comp_rsp lastsess last_chk last_agt qtime ctime rtime ttime agent_status agent_code \
    agent_duration check_desc agent_desc check_rise check_fall check_health agent_rise agent_fall agent_health addr cookie \
    mode algo
    """.split(separator: " ").map(String.init)

  package let kind: Kind
  /// A column without a value is empty.
  private var texts: [String: String]
  private var counts: [String: UInt64]

  /// `server` is the name and the number of a server's row.
  package init(_ kind: Kind, proxy: String, number: Int, server: (name: String, number: Int)? = nil) {
    self.kind = kind
    texts = ["pxname": proxy, "svname": server?.name ?? (kind == .frontend ? "FRONTEND" : "BACKEND")]
    counts = ["pid": 1, "iid": UInt64(number), "sid": UInt64(server?.number ?? 0), "type": UInt64(kind.rawValue)]
  }

  package subscript(column: String) -> String {
    get { texts[column] ?? counts[column].map(String.init) ?? "" }
    set { texts[column] = newValue }
  }

  /// Several listeners or pools can make up one proxy, so counts add up.
  package mutating func add(_ count: some BinaryInteger, to column: String) {
    counts[column, default: 0] &+= UInt64(clamping: count)
  }
}

/// `show stat PROXY TYPES SERVER`, where -1 stands for all.
package struct StatisticsFilter: Equatable, Sendable {
  private var proxy: String = "-1"
  /// One bit for each `StatisticsRow.Kind`.
  private var kinds: Int = -1
  private var server: Int = -1

  package init?(_ words: [String]) {
    if words.isEmpty { return }
    guard words.count == 3, let kinds: Int = Int(words[1]), let server: Int = Int(words[2]) else { return nil }
    (proxy, self.kinds, self.server) = (words[0], kinds, server)
  }

  package func admits(_ row: StatisticsRow) -> Bool {
    ["-1", row["iid"], row["pxname"]].contains(proxy) && kinds & 1 << row.kind.rawValue != 0
      && (server == -1 || row.kind != .server || row["sid"] == "\(server)")
  }
}
