// The kernel's choice of a source, on the loopback interface.

import Primitives
import SteeringFeature
import Testing

@Suite struct TunnelSourcesTests {
  @Test func `the interface's first address is reported once, unless the others know it`() {
    let (first, peers) = (IPAddress(v4: 0x7f00_0001), [IPAddress(v4: 0x7f00_0002), IPAddress(v4: 0x7f00_0003)])
    #expect(TunnelSources.find(towards: peers, except: peers) == [first])
    #expect(TunnelSources.find(towards: peers, except: peers + [first]).isEmpty)
  }
}
