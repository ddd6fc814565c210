// One connection of `HTTPServer`: gathers a whole request within its limits, and only then starts a task for the answer.
// The pipeline reads no further request until that answer has ended.

internal import NIOCore
internal import NIOHTTP1

final class ConnectionHandler: ChannelDuplexHandler {
  typealias InboundIn = HTTPServerRequestPart
  typealias OutboundIn = HTTPServerResponsePart
  typealias OutboundOut = HTTPServerResponsePart

  /// An event that closes the connection, after the answer to an order that is under way.
  struct Retirement: Sendable {}
  /// An event that closes the connection after any response that is under way.
  struct Shutdown: Sendable {}

  private let limits: HTTPServer.Limits
  private let answer: @Sendable (HTTPRequestHead, ByteBuffer) async -> Void
  private var head: HTTPRequestHead?
  private var body = ByteBuffer()
  private var task: Task<Void, Never>?
  private var deadline: Scheduled<Void>?
  private var isLast = false
  /// Completes once the kernel has taken the last response.
  private var sent: EventLoopFuture<Void>?

  init(_ limits: HTTPServer.Limits, answer: @escaping @Sendable (HTTPRequestHead, ByteBuffer) async -> Void) {
    (self.limits, self.answer) = (limits, answer)
  }

  /// An order runs to its end, also when its client has gone.
  private var isObeying: Bool { task != nil && head?.method == .POST }

  func handlerAdded(context: ChannelHandlerContext) {
    deadline = limits.timeouts.map { context.channel.close(after: $0.firstRequest) }
  }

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
      isLast = limits.isLast(head)
      task = Task { [answer, body] in await answer(head, body) }
      body = ByteBuffer()
    }
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    if case .end = unwrapOutboundIn(data) {
      (task, sent) = (nil, promise?.futureResult)
      deadline = limits.timeouts.map { context.channel.close(after: $0.nextRequest) }
      if isLast { closeOnceSent(context.channel) }
    }
    context.write(data, promise: promise)
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    switch event {
    case is Retirement:
      isLast = true
      if !isObeying { context.close(promise: nil) }
    // A client such as socat ends its direction after the request, and still waits for the response.
    case ChannelEvent.inputClosed, is Shutdown:
      isLast = true
      if task == nil { closeOnceSent(context.channel) }
    default: break
    }
  }

  private func closeOnceSent(_ channel: any Channel) {
    (sent ?? channel.eventLoop.makeSucceededVoidFuture()).whenComplete { _ in channel.close(promise: nil) }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

extension Channel {
  func close(after time: TimeAmount) -> Scheduled<Void> {
    eventLoop.scheduleTask(in: time) { self.close(promise: nil) }
  }
}
