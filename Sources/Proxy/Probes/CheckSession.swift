// The TLS of one check. It never resumes, so each check sees the certificate that the server has now.

internal import Control
internal import Kernel
internal import TLS

final class CheckSession {
  /// Records may hold little content, so the limit on an answer does not bound them.
  private static let largestByteCount = 512 * 1024

  private var byteCount = 0
  private let session: TLSSession
  /// They own the wire.
  private let sockets: CheckSockets
  /// The check's words, until the handshake is complete.
  private var message: [UInt8]

  /// `records` gets the ClientHello.
  init?(_ server: SecureServer, saying message: [UInt8], _ sockets: CheckSockets, records: inout [UInt8]) {
    guard let session = sockets.vault.connect(to: server, resumes: false, sockets.wire) else { return nil }
    self.session = session
    self.sockets = sockets
    self.message = message
    records += sockets.wire.takeOutput()
  }

  deinit { session.deallocate() }

  var isEstablished: Bool { session.isEstablished }
  var hasEnded: Bool { session.status == .ended }
  var hasFailed: Bool { session.status == .failed || byteCount > Self.largestByteCount }
  var failure: String {
    byteCount > Self.largestByteCount
      ? "the response exceeds \(Self.largestByteCount / 1024) KiB" : "TLS: \(session.failure)"
  }

  /// The content of received bytes, valid until the next call. `records` gets those that are to be sent.
  func open(_ ciphertext: Text, records: inout [UInt8]) -> Text {
    precondition(ciphertext.count + TLSSession.carryByteCount <= TLSWire.areaByteCount)
    byteCount += ciphertext.count
    let count = session.open(ciphertext, into: sockets.wire.area)
    if isEstablished && !message.isEmpty {
      _ = session.seal(message, message.count)
      message = []
    }
    records += sockets.wire.takeOutput()
    return Text(start: sockets.wire.area, count: count)
  }

  /// Returns the records.
  func seal(_ words: [UInt8]) -> [UInt8] {
    _ = session.seal(words, words.count)
    return Array(sockets.wire.takeOutput())
  }

  /// Servers log an end without close_notify as an error.
  func end(_ descriptor: Int32) {
    session.end()
    let records = sockets.wire.takeOutput()
    if !records.isEmpty { _ = StreamSocket.send(descriptor, records.baseAddress!, records.count) }
  }
}
