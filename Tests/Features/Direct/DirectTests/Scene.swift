// One listener for TCP and UDP with its pool, as a voter sees it.

import Control
import Direct
import Primitives

func address(_ host: Int) -> IPAddress { IPAddress(v4: 0xc000_0200 + UInt32(host)) }
func id(_ host: Int) -> ServerID { ServerID(address(host)) }
func at(_ seconds: Double) -> Instant { Instant(nanoseconds: Int64(seconds * 1e9)) }

func server(_ host: Int, _ state: ServerState = .up, weight: Int = 100) -> ServerStatus {
  ServerStatus(
    name: "s\(host)", endpoint: Endpoint(address: address(host), port: 53), state: state, weight: weight,
    connections: 0,
    requests: 0, failures: 0, lastCheck: "")
}

func flow(_ client: Int = 1, isUDP: Bool = false) -> Flow {
  Flow(
    words: [0, UInt64(client)] + DirectPort(.init(Endpoint(address: address(101), port: 53), isUDP: isUDP)).words[...])
}

func pin(_ host: Int, _ seconds: Double, _ phase: Pin.Phase = .established, isCopy: Bool = false) -> Pin {
  var pin = Pin(words: [id(host).word, 0, 0])
  (pin.seenAt, pin.phase, pin.isCopy) = (at(seconds), phase, isCopy)
  return pin
}

struct Scene {
  var layout = DirectLayout(cluster: "test")
  var states = SettledPools()
  var paths = ServerPaths()
  var vip = address(101)
  var pool = "p"
  var hasTunnel = true
  var resets = false
  var fallback: [ServerStatus]?

  init(_ servers: [ServerStatus]?) {
    if let prefix = AddressPrefix("192.0.2.0/25") { paths.networks = [(prefix, 2)] }
    see(servers)
  }

  var table: DirectTable? { layout.tables.values.first }

  mutating func changePool(to hosts: [Int], seconds: Double) {
    let servers = hosts.map { ServerConfiguration(name: "s\($0)", endpoint: server($0).endpoint) }
    let next = PoolConfiguration(
      name: pool, balance: .roundRobin, affinity: .none, servers: servers, check: .init(kind: .none))
    states.noteReload(from: [], to: [next], now: at(seconds))
  }

  mutating func see(_ servers: [ServerStatus]?, seconds: Double = 0, age: Double = 0) {
    let spare = PoolStatus(name: "spare", servers: fallback ?? [])
    let names: Set = fallback == nil ? [pool] : [pool, spare.name]
    let statuses = servers.map { [PoolStatus(name: pool, servers: $0), spare] }
    states.follow(statuses, statusAt: at(seconds - age), named: names, now: at(seconds))
    paths.names.follow(states, now: at(seconds))
    let binds = [false, true].map { DirectListener.Bind(Endpoint(address: vip, port: 53), isUDP: $0) }
    var pools = [pool, spare.name].map {
      PoolConfiguration(name: $0, balance: .roundRobin, affinity: .none, servers: [], check: .init(kind: .none))
    }
    if resets { pools[0].onDown = .reset }
    if fallback != nil { pools[0].whenAllDown = .pool(spare.name) }
    layout.update(
      [DirectListener(name: "l", bind: binds, pool: pool)],
      pools: pools,
      tunnelled: hasTunnel ? [vip] : [], states: states, paths: paths)
  }
}
