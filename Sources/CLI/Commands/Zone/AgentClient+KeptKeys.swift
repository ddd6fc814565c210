// Looks up a server that has only a kept key. Such a server is in no pool and in no list of servers.

internal import APIModel
internal import Control
internal import Primitives

extension AgentClient {
  /// Nil on a node that is no member, because only members know the keys.
  func keptKey(of name: String) -> APIKeptKey? {
    guard NodeName.isValid(name) else { return nil }
    let page: APIZonePage? = try? get(Endpoints.zone.query(["limit": "1", "name": name]))
    return page?.keptKeys?.first { $0.name == name }
  }
}
