// An entry of a route's `headers.on_response`: edits for those responses that match.

package struct ResponseRule: Codable, Equatable, Sendable {
  package struct Match: Codable, Equatable, Sendable {
    /// Empty: any.
    package var status: [ClosedRange<Int>] = []
    package var fields: [RouteConfiguration.Match.Field] = []

    package init() {}
  }

  package var match = Match()
  package var exception: Match?
  package var edits = FieldEdits()

  package init() {}
}
