// One rule of a proxy: its phase, its condition and its action.

struct Rule {
  /// HAProxy runs rules by phase, whatever their order in the file.
  enum Phase: CaseIterable {
    case connection, session, content, monitor, block, request, oldRequest, statistics, redirect, switching, fallback,
      response
  }

  enum Action {
    /// Skips the rest of the phase.
    case allow
    /// With the action of a route.
    case deny(Mapping)
    case answer(Mapping)
    case backend(String)
    /// The end of a backend's rules.
    case forward(pool: String)
    case edit(HeaderEdit)
    /// A change that is not written into the route.
    case alter(Criterion.Subject)
    case rewrite(PrefixRewrite)
    case limit(YAML?)
    /// Afloat cannot do this, and it may guard something. The text says why.
    case close(String)
  }

  let line: Directive
  let proxy: Section
  let phase: Phase
  /// From `if` or `unless` on.
  var condition: [String] = []
  let action: Action
}
