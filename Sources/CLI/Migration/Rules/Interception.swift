// `http-response return … if { status … }`: an error file replaces the responses of servers.

struct Interception {
  /// Afloat's limit of error pages. A rule for more statuses is not translated.
  private static let maximumStatuses = 32

  let line: Directive
  /// By status, as in `error_pages`.
  private(set) var pages = Mapping()

  init?(_ line: Directive, condition: [String], of proxy: Section, _ translator: HAProxyTranslator) {
    guard line.words.starts(with: ["http-response", "return"]), condition.first == "if" else { return nil }
    let named = condition.count == 2 ? proxy.all("acl", condition[1]) : []
    let isInline = condition[at: 1] == "{" && condition.firstIndex(of: "}") == condition.count - 1
    guard isInline || named.count == 1 else { return nil }
    let test = Comparison(isInline ? Array(condition.dropFirst(2).dropLast()) : named[0].words(from: 2)) { _ in nil }
    let usual = translator.errorFiles(proxy).last { $0[1] == line.words.value(after: "status") }
    guard test.sample.name == "status", test.fault == nil,
      let file = line.words.contains("default-errorfiles") ? usual?[2] : line.words.value(after: "errorfile")
    else { return nil }
    let statuses = (100...599).filter { test.holds(for: $0) == true }
    let names = [4, 5].flatMap { first -> [String] in
      let own = statuses.filter { $0 / 100 == first }
      return own.count == 100 ? ["\(first)xx"] : own.map { "\($0)" }
    }
    guard statuses.first ?? 0 >= 400, names.count <= Self.maximumStatuses else { return nil }
    self.line = line
    if statuses.contains(401) {
      line.note(
        .open,
        "Clients now get the servers' 401 responses, which Afloat never replaces. Let the servers send another status.")
    }
    named.first?.take()
    for name in names { pages[name] = .text(translator.path(file, base: "", for: line)) }
  }
}
