// One rule of a proxy: its phase, its condition and its action.

struct Rule {
  /// HAProxy runs rules by phase, whatever their order in the file.
  enum Phase: CaseIterable {
    case connection, session, content, monitor, block, request, oldRequest, statistics, redirect, switching, fallback,
      response
  }

  struct Redirect {
    /// A log format.
    var target: String
    var status: Int
    var cookie: String?
    var addsSlash = false
    /// The part of the path behind this prefix is appended to the target.
    var replacedPrefix: String?
  }

  enum Action {
    /// Skips the rest of the phase.
    case allow
    /// With the action of a route.
    case deny(Mapping)
    case answer(Mapping)
    case backend(String)
    /// The end of a backend's rules.
    case forward(Section, pool: String)
    case edit(HeaderEdit)
    /// A change that is not written into the route.
    case alter(Criterion.Subject)
    case rewrite(PrefixRewrite)
    /// Rewrites, of which the first that fits the path applies.
    case firstOf([Action])
    case limit(YAML?)
    case redirect(Redirect)
    /// The targets of these two are log formats.
    case setPath(to: String, pattern: String?)
    case location(from: String, to: String)
    /// A nil expression stands for an unknown value.
    case setVariable(String, expression: String?)
    case unsetVariable(String)
    case setSource
    case log(isSilent: Bool)
    case intercept(Interception)
    /// `http-request auth`, which becomes `signIn` once its condition has named the users.
    case challenge(realm: String)
    case signIn(UserSet, realm: String)
    /// The statistics page, with its own rules. Unless `parameters` is empty, the query must have one of them.
    case statistics([Rule], parameters: [String])
    case canary(String, share: Double)
    /// Afloat cannot do this, and it may guard something. The text says why.
    case close(String)

    /// No later rule of the same proxy runs for the request.
    var leavesRules: Bool {
      switch self {
      case .deny, .answer, .backend, .forward, .redirect, .statistics, .close: true
      default: false
      }
    }
  }

  let line: Directive
  let proxy: Section
  let phase: Phase
  /// From `if` or `unless` on.
  var condition: [String] = []
  let action: Action

  /// Such a rule follows the other response rules of both proxies, and their `allow` does not skip it.
  var runsLast: Bool { line[0] == "http-after-response" }
}
