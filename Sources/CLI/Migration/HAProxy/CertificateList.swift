// The certificates of a bind with their demands on clients. An entry of a crt-list can override the bind's `verify`.

struct CertificateList {
  struct Demand: Hashable {
    var verify: String
    var authorities: String?
    var revocations: String?
  }

  private struct Entry {
    var file: String
    var demand: Demand
    var names: [String] = []
  }

  private var entries: [Entry] = []
  private let common: Demand

  var files: [String] { entries.map(\.file) }

  /// Nil if a list is unreadable.
  init?(_ options: Options, _ line: Directive, _ draft: Draft) {
    let common = Demand(
      verify: options["verify"] ?? "none", authorities: options["ca-verify-file"] ?? options["ca-file"],
      revocations: options["crl-file"])
    self.common = common
    for option in options.all("crt", "crt-list") {
      guard option.name == "crt-list" else {
        entries.append(Entry(file: option.value, demand: common))
        continue
      }
      guard let texts = draft.entries(of: option.value, for: line) else { return nil }
      entries += texts.map { Self.entry($0, common, line) }
      line.note(
        .changed,
        "The crt-list becomes `tls.certificates`. Afloat chooses a certificate by the host names in it, not by SNI filters."
      )
    }
  }

  private static func entry(_ text: String, _ common: Demand, _ line: Directive) -> Entry {
    let file = text.prefix { !$0.isWhitespace && $0 != "[" }
    let rest = text.dropFirst(file.count).parts("]")
    let words = rest.dropLast().joined(separator: " ").replacing("[", with: " ").fields
    if words.contains(where: { $0.isOne(of: "ssl-min-ver ciphers ciphersuites curves") }) {
      line.note(
        .open, "The TLS versions and ciphers of single crt-list entries are ignored. Set them in the listener's `tls`.")
    }
    let demand = Demand(
      verify: words.value(after: "verify") ?? common.verify,
      authorities: words.value(after: "ca-verify-file") ?? words.value(after: "ca-file") ?? common.authorities,
      revocations: words.value(after: "crl-file") ?? common.revocations)
    return Entry(file: String(file), demand: demand, names: rest[rest.count - 1].lowercased().fields)
  }

  /// The listener's one demand, and its names unless it applies to all. Nil if the entries need more than that.
  func clients(isHTTP: Bool) -> (demand: Demand, names: [String])? {
    let guarded = entries.filter { $0.demand.verify != "none" }
    // A client with an unknown name gets the bind's demand, or that of the first certificate.
    guard let demand = guarded.first?.demand else {
      return entries.isEmpty || common.verify == "none" ? (common, []) : nil
    }
    guard guarded.allSatisfy({ $0.demand == demand }) else { return nil }
    if guarded.count == entries.count { return common.verify == "none" || common == demand ? (demand, []) : nil }
    let names = guarded.flatMap(\.names).distinct
    let others = entries.filter { $0.demand.verify == "none" }.flatMap(\.names)
    guard isHTTP, common.verify == "none", entries[0].demand.verify == "none",
      guarded.allSatisfy({ !$0.names.isEmpty }),
      names.allSatisfy({ ($0.after("*.") ?? $0).isMade(of: ".-") }),
      !others.contains(where: { names.compactMap { $0.after("*") }.contains(where: $0.hasSuffix) })
    else { return nil }
    return (demand, names)
  }
}
