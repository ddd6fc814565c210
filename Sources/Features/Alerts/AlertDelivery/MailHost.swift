// This host as mail servers want it named: by its full name, or else by an address literal (RFC 5321, section 4.1.3).

internal import Kernel
package import Primitives

package struct MailHost {
  /// Nil if neither the host's name nor /etc/hosts has one with a domain.
  package let fullName: String?
  private let address: IPAddress?

  package init(name: String, hosts: String, addresses: [IPAddress]) {
    let lines = hosts.split(whereSeparator: \.isNewline).map {
      $0.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace)
    }
    let listed = lines.flatMap { $0.dropFirst() }.map(String.init).filter { $0.hasPrefix(name + ".") }
    fullName = ([name] + listed).first { $0.contains(".") && HostName.isValid($0) && !$0.hasSuffix(".localdomain") }
    address = addresses.first { !$0.isLoopback && !$0.isLinkLocal }
  }

  static var own: MailHost {
    MailHost(
      name: Host.name, hosts: String(decoding: (try? Files.read("/etc/hosts")) ?? [], as: UTF8.self),
      addresses: NetlinkConnection.ownAddresses())
  }

  /// libcurl greets with the path of its URL.
  package var greetingAsPath: String {
    fullName ?? "%5B\(address.map { ($0.family == .v6 ? "IPv6:" : "") + "\($0)" } ?? "127.0.0.1")%5D"
  }
}
