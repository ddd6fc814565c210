// The facts that follow from the listeners' routes. Each step asks for them once per VIP, so they are derived once per plan.

internal import Control
internal import Primitives

struct ServedPools: Sendable {
  /// By VIP: the pools that its clients may be sent to.
  private let ofVIPs: [String: Set<String>]
  /// Their servers are the same machines for every member.
  /// Servers at a loopback address may run on the holder alone, unless all members serve.
  let shared: Set<String>
  /// Names a password file or an address list that a listener at a VIP needs, and that this node could not load.
  let fileGap: String?

  init(_ balancer: BalancerConfiguration?, vips: [VIPConfiguration], binds: Set<Endpoint>) {
    let listeners: [ListenerConfiguration] = balancer?.listeners ?? []
    let ofListeners: [Set<String>] = listeners.map { Set($0.pools) }
    func pools(where isWanted: (ListenerConfiguration) -> Bool) -> Set<String> {
      Set(zip(listeners, ofListeners).flatMap { isWanted($0) ? $1 : [] })
    }
    func isBound(_ listener: ListenerConfiguration) -> Bool { !binds.isDisjoint(with: listener.bind) }
    let remote: [PoolConfiguration] = (balancer?.pools ?? []).filter {
      !$0.servers.contains { $0.endpoint.address.isLoopback }
    }
    let ofAll: [VIPConfiguration] = vips.with(.all)
    ofVIPs = vips.reduce(into: [:]) { all, vip in all[vip.name] = pools { $0.receives(at: vip) } }
    shared = pools(where: isBound).union(balancer?.directPools ?? []).intersection(remote.map(\.name))
      .union(pools { ofAll.contains(where: $0.receives) })
    fileGap = Self.fileGap(of: listeners.filter(isBound), balancer)
  }

  func reached(at vip: VIPConfiguration) -> Set<String> { ofVIPs[vip.name] ?? [] }

  private static func fileGap(of listeners: [ListenerConfiguration], _ balancer: BalancerConfiguration?) -> String? {
    let unread = listeners.flatMap(\.routes).compactMap(\.auth?.passwords).first { !$0.isRead }
    let list = balancer?.addressLists.first { list in
      !list.isUsable && listeners.contains { $0.addressFiles.contains(list.path) }
    }
    return unread.map { "it has not loaded the password file \($0.path)" }
      ?? list.map { "it has not loaded the address list \($0.path)" }
  }
}
