// One connection from the network: gathers a whole request within its limits, and only then starts a task for the answer.
// The pipeline reads no further request until that answer has ended.

internal import NIOCore
internal import NIOHTTP1

final class ConnectionHandler: ChannelDuplexHandler {
  typealias InboundIn = HTTPServerRequestPart
  typealias OutboundIn = HTTPServerResponsePart
  typealias OutboundOut = HTTPServerResponsePart

  /// An event that closes the connection, after the answer to an order that is under way.
  struct Retirement: Sendable {}

  /// From the accept to the end of the first request, and from an answer to the end of the next request.
  private static let firstRequestTime = TimeAmount.seconds(10)
  private static let nextRequestTime = TimeAmount.seconds(30)

  private let answer: @Sendable (HTTPRequestHead, ByteBuffer) async -> Void
  private var head: HTTPRequestHead?
  private var body = ByteBuffer()
  private var task: Task<Void, Never>?
  private var deadline: Scheduled<Void>?
  private var isLast = false

  init(answer: @escaping @Sendable (HTTPRequestHead, ByteBuffer) async -> Void) { self.answer = answer }

  /// An order runs to its end, also when its client has gone.
  private var isObeying: Bool { task != nil && head?.method == .POST }

  func handlerAdded(context: ChannelHandlerContext) { deadline = context.channel.close(after: Self.firstRequestTime) }

  func handlerRemoved(context: ChannelHandlerContext) {
    deadline?.cancel()
    if !isObeying { task?.cancel() }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !isLast else { return }
    switch unwrapInboundIn(data) {
    case .head(let new): head = new
    case .body(var part):
      // The routes refuse a body beyond the limit, so its rest is dropped.
      if body.readableBytes <= APIRoutes.maximumBodyByteCount { body.writeBuffer(&part) }
    case .end:
      guard let head else { return }
      deadline?.cancel()
      isLast = head.isLast
      task = Task { [answer, body] in await answer(head, body) }
      body = ByteBuffer()
    }
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    if case .end = unwrapOutboundIn(data) {
      let channel = context.channel
      task = nil
      deadline = channel.close(after: Self.nextRequestTime)
      if isLast { promise?.futureResult.whenComplete { _ in channel.close(promise: nil) } }
    }
    context.write(data, promise: promise)
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    guard event is Retirement else { return }
    isLast = true
    if !isObeying { context.close(promise: nil) }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

extension HTTPRequestHead {
  /// The decoder reads nothing behind a request for another protocol.
  var isLast: Bool { !isKeepAlive || version != .http1_1 || method == .CONNECT || headers.contains(name: "upgrade") }
}

extension Channel {
  func close(after time: TimeAmount) -> Scheduled<Void> {
    eventLoop.scheduleTask(in: time) { self.close(promise: nil) }
  }
}
