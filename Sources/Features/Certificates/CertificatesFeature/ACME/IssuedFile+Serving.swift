// A certificate passes the checks for serving before the schedule sees it, or it would displace a good one on every node.

internal import ACME
internal import ACMEClient
internal import Certificates

extension IssuedFile {
  func checked(by check: ServingCheck = ServingCheck()) throws(OrderFailure) -> IssuedFile {
    if let fault = check.fault(of: text, title: "the authority's chain") { throw OrderFailure(fault.cause) }
    return self
  }
}
