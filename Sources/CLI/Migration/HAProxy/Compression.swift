// `compression` lines as `compress`. A backend's algorithms and types each take precedence over the frontend's.

struct Compression {
  private(set) var yaml: YAML?
  /// The line that hides Accept-Encoding from servers.
  private(set) var offload: Directive?

  init(frontend: Section, backend: Section) {
    func lines(_ keywords: String) -> [Directive] {
      [backend, frontend].map { $0.all("compression").filter { $0[1].isOne(of: keywords) }.map { $0.take() } }
        .first { !$0.isEmpty } ?? []
    }
    let algorithms = lines("algo algo-res").filter { $0.words(from: 2) != ["identity"] }
    guard !algorithms.isEmpty,
      [frontend, backend].flatMap({ $0.all("compression", "direction") }).last?[2] != "request"
    else { return }
    for line in algorithms {
      line.note(
        line.words.contains("gzip") ? .changed : .incomplete,
        "This line becomes `compress` with gzip; Afloat has no deflate. Event streams stay uncompressed. "
          + "Compressible responses always get Vary: Accept-Encoding. "
          + "Remove `with` to offer zstd and Brotli too.")
    }
    let types = lines("type type-res").flatMap { $0.words(from: 2) }.map { $0.parts(";")[0].lowercased() }
      .filter { $0.isMade(of: "/+-._") }.map { $0 + "*" }
    yaml = .of([
      "with": .list(["gzip"]), "types": .list((lines("type type-res").isEmpty ? ["*"] : types.distinct).map(YAML.text)),
      "at_least": .word("\(lines("minsize-res").last.flatMap { UInt16($0[2]) } ?? 0)B"),
    ])
    // HAProxy ignores `offload` in a defaults section.
    let own: [Directive] = [frontend, backend].flatMap { proxy in
      proxy.lines(starting: ["compression offload"]).filter { line in !proxy.inherited.contains { $0 === line } }
    }
    offload = own.take("compression", "offload")
  }
}
