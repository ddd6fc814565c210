// A `resolvers` section becomes the `resolvers` of the pools that use it.

import Primitives

struct NameServers {
  private var uses: [(pool: String, host: String, section: String?)] = []

  mutating func add(_ servers: [Server], of pool: String) {
    for server in servers where IPAddress(server.host) == nil {
      uses.append((pool, server.host, server.options["resolvers"]))
    }
  }

  func translate(_ sections: [Section], into draft: Draft) {
    let system = draft.surroundings.read("/etc/resolv.conf")?.fields ?? []
    for section in sections where section.kind == "resolvers" {
      let addresses = section.all("nameserver").map { SocketAddress($0[2].after("udp@") ?? $0[2]) }
      if addresses.allSatisfy({ ["", "53"].contains($0?.port) && system.contains($0?.host ?? "") }) { continue }
      let endpoints = addresses.compactMap { address -> YAML? in
        guard let address, IPAddress(address.host) != nil else { return nil }
        return .text(address.host.withPort(address.port.port ?? 53))
      }
      let own = uses.filter { $0.section == section.name }
      let (pools, hosts) = (Set(own.map(\.pool)), Set(own.map(\.host)))
      let isMixed = uses.contains { $0.section != section.name && (pools.contains($0.pool) || hosts.contains($0.host)) }
      guard !own.isEmpty, !isMixed, endpoints.count == addresses.count, endpoints.count <= 3,
        section.all("parse-resolv-conf").isEmpty
      else {
        section.head.noteBlock(
          .incomplete,
          "This section is ignored, so Afloat uses the system resolver, which has different name servers. "
            + "To use others for all host names of a pool, list up to three IP addresses in the pool's `resolvers`.")
        continue
      }
      for name in pools {
        guard case .map(var pool)? = draft.pools[name] else { continue }
        pool["resolvers"] = .list(endpoints)
        draft.pools[name] = .map(pool)
      }
      section.head.noteBlock(
        .changed,
        "This section becomes the pools' `resolvers`. Afloat asks only these name servers, even at startup, every 10 s. "
          + "A server keeps its last address while lookups fail.")
    }
  }
}
