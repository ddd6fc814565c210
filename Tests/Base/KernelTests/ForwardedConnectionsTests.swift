// The table of IPVS, as the kernel prints it.

import Kernel
import Primitives
import Testing

@Suite struct ForwardedConnectionsTests {
  @Test("active TCP connections count by their virtual server") func table() {
    let v6 = "2001:0db8:0000:0000:0000:0000:0000:"
    let text = """
      IP Virtual Server version 1.2.1 (size=4096)
      Prot LocalAddress:Port Scheduler Flags
        -> RemoteAddress:Port Forward Weight ActiveConn InActConn
      TCP  C0000264:0050 rr
        -> C0000233:1F90      Masq    1      1          7
        -> C0000234:1F90      Masq    1      0          2
      UDP  C0000264:0035 rr
        -> C0000233:0035      Masq    1      3          0
      TCP  [\(v6)0100]:01BB wlc persistent 300 00000080
        -> [\(v6)0051]:01BB      Route   1      1          0
      """
    let counts = ForwardedConnections.counts(virtualServerTable: Array(text.utf8))
    #expect(counts.map { "\($0) \($1)" }.sorted() == ["192.0.2.100:80 1", "[2001:db8::100]:443 1"])
  }
}
