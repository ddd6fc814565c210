// The zone's part in the verdict: silent servers on a core member, and the way to the core on a server.

internal import APIModel
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  static func judgeZone(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    if let zone = sources.zone, zone.silent > 0 {
      let names = zone.someSilent.map(\.name) + (zone.silent > zone.someSilent.count ? ["…"] : [])
      degraded.append(
        "\(zone.silent) of \(zone.total) servers \(zone.silent == 1 ? "is" : "are") silent: \(names.joined(separator: ", "))"
      )
    }
    guard let membership = sources.membership else {
      if sources.configuration.isOfBareServer { critical.append("this node is in no zone and has no configuration") }
      return
    }
    let deaf = membership.core.filter { $0.fault != nil }.map(\.name)
    if deaf.count == membership.core.count {
      critical.append("no core member hears this server")
    } else if !deaf.isEmpty {
      degraded.append("\(deaf.shortList) \(deaf.count == 1 ? "does" : "do") not hear this server")
    }
    for drain in sources.drains {
      degraded.append("\(drain.node) is \(drain.phase == .drained ? "drained" : "being drained")")
    }
  }
}
