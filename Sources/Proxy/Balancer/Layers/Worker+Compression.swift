// Compressed responses. Each read leaves as one flushed chunk, so an encoder never holds content back.

internal import Compression
internal import HTTP1
internal import Kernel
internal import Primitives
internal import Routing
internal import Templates

extension Worker {
  /// Content is compressed in parts of this size at most, which bounds the wait of other clients.
  static let compressedPartByteCount: Int32 = 64 * 1024
  /// A precompressed file that is older than its original by more seconds is taken for a leftover.
  private static let largestCopyLag: Int64 = 2

  var compressor: Compressor { shared.compressors[index] }

  func compressionRule(_ client: Client) -> CompressionRule? {
    let rule = route(of: client)?.pointee.layers?.pointee.compression ?? listenerLayers(client)?.pointee.compression
    return rule?.codings.isEmpty == false ? rule : nil
  }

  /// Finishes the head of a server's response or of a file, in the scratch memory, and returns its new length.
  /// The layers have an encoder afterwards if the body is to be compressed. `length` is -1 if it is unknown.
  @inline(never)
  mutating func finishHead(_ client: Client, _ layers: Layers, _ count: Int, length: Int64, isWhole: Bool) -> Int {
    let isOfRoute = !client.pointee.exchange.isWithAuthServer
    var head = editResponse(client, layers, count, isOfRoute: isOfRoute)
    if isOfRoute, !client.pointee.exchange.isCall, let rule = compressionRule(client) {
      negotiate(client, layers, rule, &head, length: length, isWhole: isWhole)
    }
    saveForLog(client, .response, from: .response(head))
    return head.count
  }

  private func negotiate(
    _ client: Client, _ layers: Layers, _ rule: CompressionRule, _ head: inout HeadEditor, length: Int64, isWhole: Bool
  ) {
    let (accepted, listener) = (layers.pointee.accepted, Int(client.pointee.listener))
    if head.status == 304 {
      // A cache takes these headers over into the response that it has stored. A new Vary could thus replace `Vary: Cookie`.
      if accepted.hasWeakTag { head.weakenTag() }
      if head.first("vary") != nil { head.varyByCoding() }
      return
    }
    if let coding = layers.pointee.fileCoding, head.status == 200 {
      head.varyByCoding()
      return head.mark(coding)
    }
    guard rule.applies(to: head, length: length) else {
      if head.status == 206 && rule.appliesToWhole(of: head) { head.varyByCoding() }
      return
    }
    head.varyByCoding()
    guard !client.pointee.exchange.method.isHead, let wanted = accepted.best(of: rule.codings) else { return }
    do throws(CompressionBudget.Limit) {
      let encoder = try compressor.begin(
        wanted, orGzip: accepted.contains(.gzip) && rule.codings.contains(.gzip), isWhole: isWhole,
        cpuPercent: rule.cpuPercent,
        now: Clock.monotonic.nanoseconds)
      layers.pointee.encoder = encoder
      counters.listeners[listener].layers.compressed[Int(encoder.coding.rawValue)].increase()
      head.mark(encoder.coding)
      head.frameInChunks()
    } catch {
      switch error {
      case .cpu: counters.listeners[listener].layers.skippedForCPU.increase()
      case .memory: counters.listeners[listener].layers.skippedForMemory.increase()
      }
    }
  }

  /// Sends content behind a head of `headByteCount` bytes in the scratch memory. False: the response cannot go on.
  mutating func sendCompressed(_ client: Client, _ content: Text, isLast: Bool, headByteCount: Int = 0) -> Bool {
    let (layers, began) = (layers(of: client), Clock.monotonic.nanoseconds)
    guard let encoder = layers.pointee.encoder, let chunk = compressor.chunk(of: content, isLast: isLast, encoder)
    else { return false }
    compressor.budget.spend(Clock.monotonic.nanoseconds - began, now: began)
    if isLast {
      compressor.end(encoder)
      layers.pointee.encoder = nil
    }
    counters.listeners[Int(client.pointee.listener)].layers.plainBytes.add(UInt64(content.count))
    counters.listeners[Int(client.pointee.listener)].layers.compressedBytes.add(UInt64(chunk.count))
    return send(client, chunk.baseAddress!, chunk.count, headByteCount, in: compressor.area)
  }

  /// As `passAnswerBody`.
  @inline(never)
  mutating func passCompressedBody(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client,
    _ bytes: UnsafeMutablePointer<UInt8>,
    _ count: Int, headByteCount: Int
  ) {
    var (content, consumed, isDone) = (Text(start: bytes, count: count), count, false)
    switch upstream.pointee.bodyFraming {
    case .none, .counted:
      consumed = Int(min(Int64(count), upstream.pointee.bodyRemaining))
      upstream.pointee.bodyRemaining -= Int64(consumed)
      (content, isDone) = (Text(start: bytes, count: consumed), upstream.pointee.bodyRemaining == 0)
    case .chunked:
      let area = scratch + headByteCount
      let step = upstream.pointee.chunkedBody.read(bytes, count: count, output: .content, scratch: area)
      if case .fault = step.status { return badAnswerBody(index, upstream, place, client) }
      content = step.writtenCount > 0 ? Text(start: area, count: step.writtenCount) : step.forward.text(of: bytes)
      (consumed, isDone) = (step.consumed, step.status.isEnd)
      if !isDone { upstream.pointee.stream.hold(bytes + consumed, count - consumed, &buffers) }
    case .untilClose: break
    }
    guard sendCompressed(client, content, isLast: isDone, headByteCount: headByteCount) else {
      return clientIsGone(place, client)
    }
    if isDone { return finishExchange(index, upstream, place, client, isClean: consumed == count) }
    upstream.pointee.stream.window = Self.compressedPartByteCount
    bodyGoesOn(place, client, outputWaits: !client.pointee.stream.output.isEmpty)
  }

  // MARK: Files

  /// Gives a file's 304, in the scratch memory, the Vary of its 200 (RFC 9110, section 15.4.5). Returns the head's new length.
  func addVary(_ client: Client, _ layers: Layers, _ count: Int, type: StaticString, length: Int64) -> Int {
    var head: HeadEditor = HeadEditor(scratch, count: count, capacity: scratchByteCount)
    if layers.pointee.fileCoding != nil || compressionRule(client)?.applies(toType: Text(type), length: length) == true
    {
      head.varyByCoding()
    }
    return head.count
  }

  /// As `Transport.sendFile`, for the next part of the client's file.
  mutating func sendCompressedPart(_ client: Client) -> ReadOutcome {
    let file = client.pointee.file
    let wanted = min(Int(file.end - file.offset), room(upTo: Int(Self.compressedPartByteCount)))
    let count = ServedFile.read(file.source.descriptor, scratch, wanted, at: file.offset)
    if count <= 0 { return count == 0 ? .ended : .failed }
    return sendCompressed(client, Text(start: scratch, count: count), isLast: file.offset + Int64(count) == file.end)
      ? .bytes(count) : .failed
  }

  /// Opens `PATH.zst`, `PATH.br` or `PATH.gz` in place of a file. The path lies in the target area.
  func openPrecompressed(_ client: Client, _ request: RouteRequest, root: Text, path: Text, _ original: FileVersion)
    -> (OpenFile, FileVersion)?
  {
    guard let layers = client.pointee.exchange.layers, let rule = compressionRule(client) else { return nil }
    var accepted = layers.pointee.accepted
    while let coding = accepted.best(of: rule.codings) {
      accepted.remove(coding)
      // A StaticString ends with a zero.
      UnsafeMutablePointer(mutating: path.baseAddress! + path.count)
        .update(from: coding.suffix.utf8Start, count: coding.suffix.utf8CodeUnitCount + 1)
      let (file, kind) = openFiles.open(
        root, Text(start: path.baseAddress, count: path.count + coding.suffix.utf8CodeUnitCount))
      if case .file(let byteCount, let second, let nanosecond) = kind, byteCount > 0,
        second >= original.modifiedSecond &- Self.largestCopyLag, !isCopyProtected(coding, request, client)
      {
        layers.pointee.fileCoding = coding
        return (
          file,
          FileVersion(
            byteCount: byteCount, modifiedSecond: second, modifiedNanosecond: nanosecond, now: Clock.unixNanoseconds)
        )
      }
      openFiles.close(file)
    }
    return nil
  }
}
