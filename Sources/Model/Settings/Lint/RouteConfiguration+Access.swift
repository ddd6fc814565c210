// Compares routes by their content and their authentication, for the findings about access rules.

import Control

extension RouteConfiguration {
  /// Whether both lead to one pool, or to directories of which one contains the other.
  func sharesContent(with other: RouteConfiguration) -> Bool {
    guard case .files(let root, _) = action, case .files(let otherRoot, _) = other.action else {
      return shares.contains { own in other.shares.contains { $0.pool == own.pool } }
    }
    return zip(root.split(separator: "/"), otherRoot.split(separator: "/")).allSatisfy { $0 == $1 }
  }

  /// Whether this route serves clients that `rule` would refuse.
  func admitsMore(than rule: RouteConfiguration) -> Bool {
    guard servesContent, rule.protects else { return false }
    guard let own = auth, let other = rule.auth else { return true }
    return own != other && (own.passwords == nil || own.passwords != other.passwords)
  }

  /// Whether it does nothing with a request but authenticate it and pass it to this pool.
  func onlyLeads(to pool: String) -> Bool {
    var plain = RouteConfiguration(name: name, action: .pool(pool))
    (plain.match, plain.exception, plain.auth) = (match, exception, auth)
    return plain == self
  }
}

extension ListenerConfiguration {
  /// With 403 in place of each route that diverts strangers, so that every finding treats both alike.
  var refusingStrangers: ListenerConfiguration {
    var listener: ListenerConfiguration = self
    for place in placesDivertingStrangers {
      listener.routes[place].action = .respond(status: 403, body: "", fields: [])
    }
    return listener
  }
}
