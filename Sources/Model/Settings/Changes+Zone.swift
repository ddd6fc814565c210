// Changes to the keys of a zone, under the names that they have in the file.

internal import Control

extension Changes {
  static func drainShares(_ before: [String: DrainShare], _ after: [String: DrainShare]) -> [String] {
    Set(before.keys).union(after.keys).sorted().flatMap {
      differences("max_draining.\($0)", before[$0] as Any, after[$0] as Any)
    }
  }

  static func labelled(_ before: LabelledServers?, _ after: LabelledServers?) -> [String] {
    let label = differences("servers.members.label", before?.label as Any, after?.label as Any)
    guard let before, let after else { return label }
    return label + differences("servers.port", before.port, after.port)
      + differences("servers.members.core", before.members != nil, after.members != nil)
      + differences("tls", before.tls as Any, after.tls as Any)
  }
}
