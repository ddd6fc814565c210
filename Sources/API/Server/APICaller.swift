// Whose orders the local API takes: the kernel knows the user at the other end of a Unix socket, and a request cannot change that.

internal import Control
internal import Hummingbird
internal import Kernel
internal import NIOCore

/// The other end of a connection.
struct APICaller: InitializableFromSource {
  /// As the kernel fills it in (struct ucred).
  private struct Credentials {
    var process: Int32 = 0
    var user: UInt32 = 0
    var group: UInt32 = 0
  }
  /// SO_PEERCRED.
  private static let peerCredentials: Int32 = 17

  private let channel: any Channel

  init(source: ApplicationRequestContextSource) { channel = source.channel }

  /// The order with the user of the connection as its author.
  func sign<Body>(_ body: Body) async -> Body {
    guard var order = body as? any OperatorOrder else { return body }
    order.by = await author(claimed: order.by)
    return order as? Body ?? body
  }

  var isRoot: Bool { get async { await user() == 0 } }

  private func author(claimed: String?) async -> String? {
    await user().map { OrderAuthor.name(Users.name($0), isRoot: $0 == 0, claimed: claimed) }
  }

  /// Nil where the kernel does not tell.
  private func user() async -> UInt32? {
    guard let options = channel as? any SocketOptionProvider,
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
    guard isRoot, let claimed, !claimed.isEmpty, claimed != user else { return user }
    return "\(user) (for \(claimed.prefix(maximumNameLength)))"
  }
}
