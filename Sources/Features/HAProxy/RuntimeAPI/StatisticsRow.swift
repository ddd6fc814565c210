// One row of HAProxy's statistics, and the filter of `show stat`.

package struct StatisticsRow: Equatable, Sendable {
  package enum Kind: Int, Sendable { case frontend, backend, server }

  package let kind: Kind
  /// By the name of a `StatisticsColumn`, or of a field of `ServerStateText`.
  private var texts: [String: String]
  private var counts: [String: UInt64]

  /// `server` is the name and the number of a server's row.
  package init(_ kind: Kind, proxy: String, number: Int, server: (name: String, number: Int)? = nil) {
    self.kind = kind
    texts = ["pxname": proxy, "svname": server?.name ?? (kind == .frontend ? "FRONTEND" : "BACKEND")]
    counts = ["pid": 1, "iid": UInt64(number), "sid": UInt64(server?.number ?? 0), "type": UInt64(kind.rawValue)]
  }

  /// Nil if the column does not apply to this row.
  package func value(_ column: String) -> String? { texts[column] ?? counts[column].map(String.init) }

  package subscript(column: String) -> String {
    get { value(column) ?? "" }
    set { texts[column] = newValue }
  }

  /// Several listeners or pools can make up one proxy, so counts add up.
  package mutating func add(_ count: some BinaryInteger, to column: String) {
    counts[column, default: 0] &+= UInt64(clamping: count)
  }

  package mutating func add(_ counts: KeyValuePairs<String, UInt64>) {
    for (column, count) in counts { add(count, to: column) }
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

  /// An unknown name is an error, whereas an unknown number only selects nothing.
  package var hasName: Bool { (Int(proxy) ?? 0) == 0 }
  /// Nil selects all servers.
  package var serverNumber: Int? { server == -1 ? nil : server }

  package func admits(proxy name: String, number: Int) -> Bool {
    proxy == "-1" || proxy == name || proxy == "\(number)"
  }
  package func admits(_ kind: StatisticsRow.Kind) -> Bool { kinds & 1 << kind.rawValue != 0 }

  /// For a row of an admitted proxy.
  package func admits(_ row: StatisticsRow) -> Bool {
    admits(row.kind) && (server == -1 || row.kind != .server || row["sid"] == "\(server)")
  }
}
