// Decides which of a route's response headers go on a refusal: an error of the balancer, a sorry site, or the response of an
// authentication server.

internal import Control
internal import HTTP1

enum RefusalHeaders {
  /// A browser's script cannot read an error without its CORS headers, and a client needs the others for its next request.
  static func isNeeded(_ name: Text) -> Bool {
    let family = Text("access-control-")
    return Text(rebasing: name.prefix(family.count)).spells(family) || name.spells("retry-after")
      || name.spells("allow") || name.spells("vary")
  }

  /// With these headers of the route's content, a cache would keep the refusal, or a browser would misread it.
  private static func describesContent(_ name: String) -> Bool {
    let ofCaches = ["expires", "surrogate-control", "edge-control", "x-accel-expires", "etag", "last-modified"]
    return name.hasSuffix("cache-control") || ofCaches.contains(name)
      || ["content-type", "content-encoding", "content-disposition"].contains(name)
  }

  /// `headers.response` as a rule without conditions, and then those of `headers.on_response`.
  static func rules(of route: RouteConfiguration) -> [ResponseRule] {
    func applies(_ name: String) -> Bool {
      route.editsRefusals
        ? !describesContent(name.lowercased()) : Array(name.utf8).withUnsafeBufferPointer(isNeeded)
    }
    var first = ResponseRule()
    first.edits = route.responseFields
    return ([first] + route.onResponse).compactMap { whole in
      var rule = whole
      rule.edits.set.removeAll { !applies($0.name) }
      rule.edits.add.removeAll { !applies($0.name) }
      rule.edits.remove.removeAll { !applies($0) }
      return rule.edits.isEmpty ? nil : rule
    }
  }
}
