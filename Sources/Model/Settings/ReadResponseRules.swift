// `headers.on_response:` of a route.

import Control

extension Reader {
  private static let maximumResponseRules = 16
  private static let responseRuleShape = "{match: {status: 200}, set: {Cache-Control: max-age=60}}"

  func responseRules(_ field: Field, of route: RouteConfiguration) -> [ResponseRule] {
    let items = list(field, orOne: true, item: Self.responseRuleShape) ?? []
    if items.count > Self.maximumResponseRules {
      add(
        field.position, "\(field.path) has \(items.count) entries", "at most \(Self.maximumResponseRules) are supported"
      )
    }
    return items.compactMap { item in
      guard let fields = self.fields(item, Keys(["match", "set", "add", "remove"]), shape: Self.responseRuleShape)
      else { return nil }
      var rule = ResponseRule()
      rule.edits = edits(in: fields, of: route, isRequest: false)
      guard
        let match = fields["match"].flatMap({
          self.fields($0, Keys(["status", "header", "not"]), shape: "{status: 200}")
        })
      else { return rule }
      rule.match = responseMatch(match)
      rule.exception = match["not"].flatMap { self.fields($0, Keys(["status", "header"]), shape: "{status: 200}") }.map(
        responseMatch)
      return rule
    }
  }

  private func responseMatch(_ fields: Fields) -> ResponseRule.Match {
    var match = ResponseRule.Match()
    match.status = alternatives(fields["status"], item: "200, 300-399") { statusRange($0, upTo: 999) }
    match.fields = fields["header"].map { matchedFields($0) } ?? []
    return match
  }
}
