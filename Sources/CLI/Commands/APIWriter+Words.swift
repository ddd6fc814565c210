// The writer of a pool with `balance: one`, as `status`, `pools` and `explain` print it.

internal import APIModel

extension APIWriter {
  func words(now: APITime) -> String {
    guard let server else { return "no writer is chosen yet" }
    let doubt: String = confirmed ? "" : "; the voters have not confirmed it for this node"
    return "the writer is \(server), chosen \(Words.ago(since, now: now)) because \(cause)\(doubt)"
  }
}

extension Views {
  func writers(of pools: [APIPool]) -> String {
    pools.compactMap { pool in pool.writer.map { Words.printable("pool \(pool.name): \($0.words(now: now))") + "\n" } }
      .joined()
  }
}
