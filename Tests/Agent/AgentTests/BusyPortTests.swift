// The VIPs from which a busy port keeps its member.

import AgentKit
import Control
import Primitives
import Testing

@testable import Agent

@Suite struct `A busy port of the name server` {
  @Test(arguments: [true, false]) func `counts only for the site's VIP, although that requires nothing`(isBusy: Bool) {
    let node: NodeName = NodeName("n1")!
    let vips: [VIPConfiguration] = [("site", "192.0.2.100/24"), ("other", "192.0.2.99/24")].map { name, address in
      VIPConfiguration(
        name: name, addresses: [AddressPrefix(address)!], interface: "eth0", prefer: nil, failback: .never,
        requires: [], announce: .seconds(60))
    }
    let elector: ElectorConfiguration = ElectorConfiguration(
      clusterName: "test", node: node, interfaces: ["eth0"], transport: .unicast,
      group: Endpoint(address: .anyV4, port: 7076), keys: [], heartbeat: .seconds(5), deadAfter: 3,
      aloneAfter: .seconds(1), members: [], vips: vips, digest: 1)
    var dns: DNSConfiguration = DNSConfiguration(site: "here", zone: "ha.example.com", sites: [])
    dns.localAddresses = [vips[0].addresses[0].address]
    var balancer: BalancerConfiguration = BalancerConfiguration(
      node: "n1", threads: 1, cookieKeys: [], listeners: [], pools: [])
    balancer.dns = dns
    let plan: SupervisorPlan = SupervisorPlan(
      node: node, elector: elector, balancer: balancer, user: "afloat", drainOnStop: .zero)
    let busy: [BusyPort] = isBusy ? dns.endpoints.map { BusyPort($0, setting: "the name server") } : []
    let expected: CheckFacts = CheckFacts(.listeners, fault: isBusy ? "another program has its port 53" : nil)
    #expect(BusyPortKeeper.facts(busy, plan) == ["site": expected])
  }
}
