// Lines of pg_hba.conf with which PostgreSQL would not start.

import Control
import ServicesFeature
import Testing

@Suite struct `A well-formed access rule` {
  @Test(arguments: [
    "host all all 192.0.2.0/24 cert", "host all all all peer", "host all all all md5 map=x", "host all all all ldap",
    "hostssl all all all md5 clientcert=1",
  ])
  func `can still stop the server`(line: String) { #expect(AccessRule(line)?.startError != nil) }

  @Test(arguments: [
    "local all all peer map=x", "hostssl all all 192.0.2.0 255.255.255.0 md5 clientcert=verify-ca",
    #"host all all all ldap ldapprefix="cn=" ldapsuffix=", dc=example""#,
  ])
  func `passes with the options of its method`(line: String) throws {
    #expect(try #require(AccessRule(line)).startError == nil)
  }
}
