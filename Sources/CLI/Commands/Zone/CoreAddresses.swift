// The first argument of `afloat join`: addresses or names of core members, separated by commas, each with or without a port.

internal import Control
internal import Kernel
package import Primitives

package enum CoreAddresses {
  /// As many as a cluster has members. A longer list is refused.
  private static let maximumCount = 64

  /// A shell would take the brackets of IPv6 for a pattern, so they are quoted.
  package static func word(_ addresses: [String]) -> String {
    let word = addresses.joined(separator: ",")
    return word.contains("[") ? "'\(word)'" : word
  }

  /// The host names in a word that `endpoints` accepts, each as `NAME:PORT`.
  package static func names(_ word: String) -> [String] {
    word.split { $0 == "," || $0 == "'" }.compactMap { entry in
      let parts = entry.split(separator: ":", omittingEmptySubsequences: false)
      guard parts.count <= 2, IPAddress(String(parts[0])) == nil, HostName.isValid(parts[0]) else { return nil }
      return parts.count == 2 ? String(entry) : "\(entry):\(ZoneTerms.usualPort)"
    }
  }

  /// A name without an address is skipped as long as another entry has one.
  package static func endpoints(_ word: String, usualPort usual: UInt16 = ZoneTerms.usualPort) throws(CommandFailure)
    -> [Endpoint]
  {
    // The quotes of `word` arrive here if no shell has read the line.
    let entries = word.split { $0 == "," || $0 == "'" }.map(String.init)
    guard (1...maximumCount).contains(entries.count) else {
      throw CommandFailure(
        "expected 1 to \(maximumCount) addresses of core members, but got \(entries.count) "
          + "(write them as in 192.0.2.11,192.0.2.12)", exitStatus: 2)
    }
    var endpoints: [Endpoint] = []
    var faults: [String] = []
    for entry in entries {
      if let endpoint = IPAddress(entry).map({ Endpoint(address: $0, port: usual) }) ?? Endpoint(entry)
        ?? Endpoint("\(entry):\(usual)")
      {
        endpoints.append(endpoint)
        continue
      }
      let parts = entry.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      guard HostName.isValid(parts[0]), let port = parts.count == 1 ? usual : Endpoint.parsePort(parts[1]) else {
        throw CommandFailure(
          "\"\(Words.printable(String(entry.prefix(48))))\" is not an address or name of a core member "
            + "(write 192.0.2.11, n1.example:7077 or [2001:db8::11]:7077)", exitStatus: 2)
      }
      switch NameLookup.addresses(of: String(parts[0])) {
      case .success(let answer): endpoints += answer.addresses.map { Endpoint(address: $0, port: port) }
      case .failure(let fault): faults.append("cannot look up \(parts[0]): \(fault.words)")
      }
    }
    guard !endpoints.isEmpty else {
      throw CommandFailure(faults.joined(separator: "; ") + " (use the addresses that `afloat invite` prints)")
    }
    return Array(endpoints.prefix(maximumCount))
  }
}
