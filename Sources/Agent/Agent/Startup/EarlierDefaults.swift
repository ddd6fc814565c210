// Up to release 0.3.0, a bind took a PROXY header from every peer, and X-Real-IP and all headers of a trusted proxy passed. No node
// can see whether its site depends on that. So the configurations of that time and their successors keep these defaults until they
// set the keys.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct EarlierDefaults {
  /// The digests of the accepted configurations with the present defaults. Release 0.3.0 lists none, also after a downgrade.
  private let file: StateFile<[UInt64]>
  private let history: ConfigurationHistory

  init(stateDirectory: String) {
    file = StateFile(stateDirectory + "/present-defaults.json", onDamage: .reset)
    history = ConfigurationHistory(directory: stateDirectory)
  }

  /// The oldest first.
  private var accepted: [UInt64] {
    ((try? history.entries()) ?? []).compactMap { try? history.bytes(of: $0) }.map { StableHash.hash($0) }
  }

  /// Restores the earlier defaults if the configuration with this digest has them, and returns a warning for each.
  func restore(in listeners: inout [ListenerConfiguration], pools: [PoolConfiguration], digest: UInt64) -> [String] {
    let readingRealIP: [Int] = listeners.indices.filter {
      listeners[$0].mode == .http && !listeners[$0].trustsProxies
        && listeners[$0].readHeaders(pools).contains("x-real-ip")
    }
    let places: [Int] = listeners.indices.filter {
      listeners[$0].isKeepImplied || listeners[$0].proxySenders.contains(where: \.isDefault)
        || readingRealIP.contains($0)
    }
    guard !places.isEmpty, case let accepted = accepted, let last = accepted.last,
      case let earlier = Set(accepted).subtracting((try? file.read().value) ?? []),
      earlier.contains(last) || earlier.contains(digest)
    else { return [] }
    var warnings: [String] = []
    for place in places {
      let subject: String = "listener \(listeners[place].name) still accepts"
      if listeners[place].proxySenders.contains(where: \.isDefault) {
        listeners[place].addDefaultSenders(["0.0.0.0/0", "::/0"].compactMap { AddressPrefix($0) })
        warnings.append(
          "\(subject) a PROXY header from every peer, as before the upgrade "
            + "(once all members are upgraded, list the senders in each bind's proxy_from)")
      }
      for (group, senders) in listeners[place].proxySenders.enumerated()
      where senders.isDefault && !senders.impliedBinds.isEmpty {
        listeners[place].proxySenders[group].binds.removeAll(where: senders.impliedBinds.contains)
        warnings.append(
          "\(subject) IPv6 connections without a PROXY header at \(listeners[place].bind[senders.impliedBinds[0]]), as before the "
            + "upgrade (to keep that beside proxy_from, add this address to `bind`)")
      }
      if readingRealIP.contains(place) {
        listeners[place].acceptsRealIP = true
        warnings.append(
          "\(subject) X-Real-IP from every client, as before the upgrade (list your proxies in forwarded.trust)")
      }
      if listeners[place].isKeepImplied {
        listeners[place].keepAllForwarded()
        warnings.append(
          "\(subject) every forwarded header from visitors behind its proxies, as before the upgrade "
            + "(list the headers that the proxies write in forwarded.keep, such as [X-Forwarded-For, X-Forwarded-Proto])"
        )
      }
    }
    return warnings
  }

  /// Call this before the configuration enters the history.
  func note(_ bytes: [UInt8], hasThem: Bool) throws {
    let (stored, known): ([UInt64]?, [UInt64]) = (try? file.read().value, accepted)
    let digest: UInt64 = StableHash.hash(bytes)
    let next: [UInt64] = (stored ?? []).filter { $0 != digest && known.contains($0) } + (hasThem ? [] : [digest])
    if next != stored { try file.write(next) }
  }
}
