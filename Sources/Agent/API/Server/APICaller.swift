// The other end of a request. The kernel knows the user behind a Unix socket; on the network there is only an address and the token.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import NIOCore
internal import Primitives
internal import Settings

enum APICaller: Sendable {
  case socket(any Channel)
  case network(Primitives.IPAddress, TokenCheck.Outcome, Configuration.API)

  /// As the kernel fills it in (struct ucred).
  private struct Credentials {
    var process: Int32 = 0
    var user: UInt32 = 0
    var group: UInt32 = 0
  }
  /// SO_PEERCRED.
  private static let peerCredentials: Int32 = 17

  func refusal(of access: RouteAccess) async -> Refusal? {
    if case .network(_, let token, let api) = self {
      return access.refusalOnNetwork(
        hasToken: token == .right || token == .readOnly, isReadOnly: token == .readOnly, api)
    }
    guard access == .root, await !isRoot else { return nil }
    return Refusal(.forbidden, "only root may send this command, because the agent runs it as root (use sudo)")
  }

  /// The order with the user of the connection as its author.
  func sign<Body>(_ body: Body) async -> Body {
    guard var order = body as? any OperatorOrder else { return body }
    order.by = await author(claimed: order.by)
    return order as? Body ?? body
  }

  var isRoot: Bool { get async { await user() == 0 } }

  private func author(claimed: String?) async -> String? {
    if case .network(let source, _, _) = self { return OrderAuthor.name("token from \(source)", for: claimed) }
    return await user().map { OrderAuthor.name(Users.name($0), isRoot: $0 == 0, claimed: claimed) }
  }

  /// Nil where the kernel does not tell.
  func user() async -> UInt32? {
    guard case .socket(let channel) = self, let options = channel as? any SocketOptionProvider,
      let peer: Credentials = try? await options.unsafeGetSocketOption(
        level: .socket, name: .init(rawValue: Self.peerCredentials)
      ).get()
    else { return nil }
    return peer.user
  }
}

package enum OrderAuthor {
  /// Of a name that a request gives.
  private static let maximumNameLength = 64

  /// Behind root there is often somebody else (sudo, a script that deploys), whom only the request can name.
  package static func name(_ user: String, isRoot: Bool, claimed: String?) -> String {
    name(user, for: isRoot ? claimed : nil)
  }

  /// The name ends up in logs and terminals, so it loses its control characters.
  static func name(_ user: String, for claimed: String?) -> String {
    guard let claimed, !claimed.isEmpty, claimed != user else { return user }
    let clean = claimed.unicodeScalars.filter { $0.properties.generalCategory != .control }.prefix(maximumNameLength)
    return "\(user) (for \(String(String.UnicodeScalarView(clean))))"
  }
}
