// The room TLS as a stage of a SwiftNIO pipeline, so the API has the balancer's versions, ciphers and choice of certificate.

internal import Control
internal import NIOCore
internal import Primitives
internal import TLS

final class TLSHandler: ChannelDuplexHandler {
  typealias InboundIn = ByteBuffer
  typealias InboundOut = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  /// Sealing record by record keeps the wire small.
  private static let recordByteCount = 16 * 1024
  private static let plainRefusal =
    "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"
    + "{\"error\":\"this port speaks TLS (use https://)\"}\n"

  private let certificates: APICertificates
  private let listener: ListenerConfiguration
  private let wire = TLSWire()
  private var session: TLSSession?
  /// Holds bytes between reads only until the ClientHello is whole, which has a limit.
  private var arrived: [UInt8] = []

  init(_ certificates: APICertificates, _ listener: ListenerConfiguration) {
    self.certificates = certificates
    self.listener = listener
  }

  deinit {
    session?.deallocate()
    wire.deallocate()
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    arrived += unwrapInboundIn(data).readableBytesView
    if session == nil { begin(context) }
    guard let session else { return }
    var plain = [UInt8](repeating: 0, count: arrived.count + TLSSession.carryByteCount)
    let count = arrived.withUnsafeBufferPointer { session.open($0, into: &plain) }
    arrived = []
    sendOutput(context)
    if count > 0 { context.fireChannelRead(wrapInboundOut(ByteBuffer(bytes: plain[..<count]))) }
    if session.status != .open { close(context: context, mode: .all, promise: nil) }
  }

  private func begin(_ context: ChannelHandlerContext) {
    switch arrived.withUnsafeBufferPointer({ ClientHello($0) }) {
    case .incomplete: return
    case .complete(let name):
      let address = context.localAddress?.ipAddress.flatMap { IPAddress($0) }
      session = certificates.accept(on: listener, name: name, address: address?.description, wire)
    case .notTLS: context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: Self.plainRefusal)), promise: nil)
    case .malformed: break
    }
    if session == nil { context.close(promise: nil) }
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    var plain = unwrapOutboundIn(data)
    var sealed = ByteBuffer()
    while let record = plain.readBytes(length: min(plain.readableBytes, Self.recordByteCount)), !record.isEmpty {
      guard session?.seal(record, record.count) == true else {
        promise?.fail(ChannelError.ioOnClosedChannel)
        return context.close(promise: nil)
      }
      sealed.writeBytes(wire.takeOutput())
    }
    context.write(wrapOutboundOut(sealed), promise: promise)
  }

  func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
    session?.end()
    sendOutput(context)
    context.close(mode: mode, promise: promise)
  }

  private func sendOutput(_ context: ChannelHandlerContext) {
    let output = wire.takeOutput()
    if !output.isEmpty { context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: output)), promise: nil) }
  }
}
