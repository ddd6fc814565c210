// How a message differs, at one rule, from the message that Afloat's routes see.

struct MessageView {
  var isResponse = false
  var altered: Set<Criterion.Subject> = []
  /// Names of headers, in lower case.
  var alteredInResponse: Set<String> = []
  /// By edited header: the original responses that have it by now.
  var presence: [String: Bounds] = [:]
  /// By edited header: whether the route gives it to the server.
  var isSent: [String: Bool] = [:]
  var rewrite: PrefixRewrite?
  /// A whole new path.
  var path: Template?
  /// Before `set-src`, rules see the proxy in front, which routes call `peer`.
  var seesPeer = false
  var hidesForwarded = false
  /// The client has given the password of one of these users.
  var signIn: UserSet?

  var isRewritten: Bool { rewrite != nil || path != nil }

  func responses(with header: String) -> Bounds { presence[header] ?? Bounds(.responseHeader(header), [.prefix("")]) }

  /// Routes see a request's header as the client sent it, and only if servers get it.
  func shows(header name: String) -> Bool {
    name.isToken && !name.contains("_") && !name.hasPrefix("proxy-") && !altered.contains(.header(name))
      && !(hidesForwarded && (HeaderEdit.isForwarded(name) || name == "x-real-ip"))
  }
}

/// Afloat has no variables, so the rules that read one get its expression, with the message as it was at `set-var`.
enum Variable {
  case unset
  case sample(String, MessageView)

  /// The variables that last for one request and that only plain HTTP rules write, as `var(txn.name)`.
  static func traceable(in sections: [Section]) -> Set<String> {
    let lines = sections.flatMap(\.head.children)
    if lines.contains(where: { $0[0].hasPrefix("lua-") || $0[0] == "filter" && $0[1] == "spoe" }) { return [] }
    var (plain, others): (Set<String>, Set<String>) = ([], [])
    for line in lines {
      for word in line.words where word.contains("set-var") {
        for call in word.split(separator: "set-var", omittingEmptySubsequences: false).dropFirst() {
          let fetch = "var(\(Sample(String(call)).argument.parts(",")[0]))"
          let isPlain = line[0].isOne(of: "http-request http-response") && word.isOne(of: "set-\(fetch) unset-\(fetch)")
          if isPlain { plain.insert(fetch) } else { others.insert(fetch) }
        }
      }
    }
    return plain.subtracting(others).filter { ["var(txn.", "var(req.", "var(res."].contains(where: $0.hasPrefix) }
  }
}
