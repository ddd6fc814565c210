// Files, sent by the balancer itself (`static` of a route). A file's path is the one that was matched, so nothing leads out
// of the folder that the kernel would not refuse as well; names that start with a dot are not served, but for .well-known.
//
// The disk: a small file that is in memory goes out with its head. Others are sent by the kernel, a part at a time, as the
// client takes them. Before each part the worker asks `OpenFiles` whether it is in memory; if not, it asks the kernel to read
// ahead, goes on with its other connections and looks again a tick later. Only a disk that does not deliver in
// `largestLookCount` ticks is waited for, and then for no more than one part.

internal import Cache
internal import HTTP1
internal import Kernel
internal import Primitives
internal import Routing

struct FileRoot {
  let root: Text
  let index: Text
  /// A path that leads to it without "/" at its end is redirected to the one with.
  let isRedirected: Bool
}

extension Worker {
  /// Files open at once; beyond it 503.
  static let largestOpenFileCount = 1024
  private static let largestPathByteCount = 4096
  /// Files up to this go out with their head.
  private static let smallFileByteCount: Int64 = 16 * 1024
  /// The same with TLS, where every byte is copied anyway.
  private static let smallSecureFileByteCount: Int64 = 64 * 1024
  private static let partByteCount: Int64 = 128 * 1024
  /// For sendfile(2), of bytes that are known to be in memory.
  private static let largestPartByteCount: Int64 = 1024 * 1024
  private static let largestLookCount: UInt8 = 30

  /// Answers a request for a file.
  mutating func serveFile(
    _ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int, _ folder: FileRoot,
    _ rewrite: PrefixRewrite?
  ) {
    let (head, path) = (request.head, request.path)
    takeWholeBody(client, head, count)
    guard head.method == .get || head.method == .head else {
      let start: StaticString = "HTTP/1.1 405 Method Not Allowed\r\nAllow: GET, HEAD\r\nContent-Length: 0\r\n"
      sendPrepared(index, client, Text(start))
      return
    }
    guard let relative = filePath(path, rewrite, folder) else {
      answerFile(index, client, status: 404, "there is no such file")
      return
    }
    if openFileCount >= Self.largestOpenFileCount {
      keepRequestLine(client, of: head)
      answerFile(index, client, status: 503, "this node has reached its limit of concurrent file transfers")
      return
    }
    let (opened, kind) = openFiles.open(folder.root, relative)
    if case let raw = opened.descriptor, raw < 0 {
      if StreamSocket.isOutOfDescriptors(raw) {
        keepRequestLine(client, of: head)
        answerFile(index, client, status: 503, "this node has too many files open")
      } else if ServedFile.isForbidden(raw) {
        answerFile(index, client, status: 403, "permission to read the file was denied")
      } else {
        answerFile(index, client, status: 404, "there is no such file")
      }
      return
    }
    switch kind {
    case .file(let byteCount, let second, let nanosecond):
      let original = FileVersion(
        byteCount: byteCount, modifiedSecond: second, modifiedNanosecond: nanosecond, now: Clock.unixNanoseconds)
      let precompressed = openPrecompressed(client, request, root: folder.root, path: relative, original)
      if precompressed != nil { openFiles.close(opened) }
      let (file, version) = precompressed ?? (opened, original)
      let answer = FileAnswer.decide(head, of: receiveStart, version)
      serve(
        index, client, file, version, answer, MediaTypes.type(of: relative),
        lines: route(of: client)?.pointee.response.lines ?? .empty, ending: .answeredHere)
    case .folder:
      openFiles.close(opened)
      redirectToFolder(index, client, head, path)
    case .other:
      openFiles.close(opened)
      answerFile(index, client, status: 404, "there is no such file")
    }
  }

  private mutating func answerFile(_ index: ClientIndex, _ client: Client, status: Int, _ reason: StaticString) {
    client.pointee.exchange.notes.ending = .answeredHere
    answer(index, client, status: status, reason)
  }

  /// The path below the folder, with a zero behind it, in the target area; nil for what is not served. It is that of a folder
  /// itself, not of its index, where a client's path without "/" at its end leads to one and is to be redirected.
  func filePath(_ path: TargetPath, _ rewrite: PrefixRewrite?, _ root: FileRoot) -> Text? {
    var byteCount = path.text.count
    if byteCount > Self.largestPathByteCount || byteCount == 0 { return nil }
    if let rewrite {
      byteCount = rewrite.writeDecoded(path, to: targetArea)
    } else {
      targetArea.update(from: path.text.baseAddress!, count: byteCount)
    }
    let isFolder = targetArea[byteCount - 1] == 47 && path.text.last != 47 && root.isRedirected
    if targetArea[byteCount - 1] == 47 && !isFolder {
      (targetArea + byteCount).update(from: root.index.baseAddress!, count: root.index.count)
      byteCount += root.index.count
    }
    targetArea[byteCount] = 0
    let hidden: StaticString = ".well-known"
    for position in 1..<byteCount where targetArea[position] == 46 && targetArea[position - 1] == 47 {
      // The zero and "/" differ from every letter of the name.
      let end = position + hidden.utf8CodeUnitCount
      for letter in 0..<hidden.utf8CodeUnitCount
      where targetArea[min(position + letter, byteCount)] != hidden.utf8Start[letter] { return nil }
      if targetArea[end] != 47 { return nil }
    }
    if isFolder {
      // "/docs" for "/": relative links on the index would lead to its siblings.
      targetArea[byteCount] = 46
      targetArea[byteCount + 1] = 0
      byteCount += 1
    }
    return Text(start: targetArea + 1, count: byteCount - 1)
  }

  private mutating func redirectToFolder(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ path: TargetPath
  ) {
    let start: StaticString =
      "HTTP/1.1 301 Moved Permanently\r\nCache-Control: max-age=3600\r\nContent-Length: 0\r\nLocation: "
    var location = TextOutput(targetArea, capacity: Self.targetByteCount)
    path.writeDirectory(of: receiveStart, to: &location)
    location.append("\r\n")
    precondition(!location.hasOverflowed)
    sendPrepared(index, client, Text(start), fields: location.text)
  }

  // MARK: Sending

  /// `source` is a file of that version, which is closed here; `lines` go into the head, `ending` is its end if all goes well. The
  /// request's body has been taken.
  mutating func serve(
    _ index: ClientIndex, _ client: Client, _ source: OpenFile, _ version: FileVersion, _ answer: FileAnswer,
    _ type: StaticString, lines: Text, ending: Ending
  ) {
    var range: Range<Int64> = 0..<0
    switch answer {
    case .whole, .unavailable: range = 0..<version.byteCount
    case .part(let part): range = part
    case .notModified, .preconditionFailed, .unsatisfiable: break
    }
    // Over the path, which has been opened.
    let fields = FileHead.write(answer, version, type, to: targetArea)
    let length = range.upperBound - range.lowerBound
    let isHead = client.pointee.exchange.method.isHead
    let layers = ending == .sorrySite ? nil : client.pointee.exchange.layers
    let smallByteCount = client.pointee.stream.tls == nil ? Self.smallFileByteCount : Self.smallSecureFileByteCount
    if length == 0 || isHead || length <= smallByteCount, layers == nil || compressionRule(client) == nil {
      var body = Text.empty
      if length > 0 && !isHead {
        let area = pathArea
        let read = ServedFile.readCached(source.descriptor, area, Int(length), at: range.lowerBound)
        if read == Int(length) { body = Text(start: area, count: read) }
      }
      if body.count == Int(length) || isHead {
        openFiles.close(source)
        client.pointee.exchange.notes.ending = ending
        sendPrepared(index, client, fields, lines: lines, body: body)
        return
      }
    }
    let closes = !client.pointee.keepsAlive || client.pointee.phase == .body || mustClose(client)
    if closes { client.pointee.keepsAlive = false }
    var written = LocalResponse.write(
      prepared: fields, fields: .empty, lines: lines,
      date: date.text(), body: .empty, closes: closes,
      withoutBody: false, oldVersion: client.pointee.exchange.isOldVersion, to: scratch, capacity: scratchByteCount)
    if let layers { written = finishHead(client, layers, written, length: length, isWhole: false) }
    if let layers, case .notModified = answer {
      written = addVary(client, layers, written, type: type, length: version.byteCount)
    }
    if ending == .sorrySite { written = editOwnResponse(client, written, isOfRoute: false) }
    written = addHSTS(client, toOwnAnswer: written)
    openFileCount += 1
    let file: SentFile = SentFile(
      source: source, offset: range.lowerBound, end: isHead ? range.lowerBound : range.upperBound, ending: ending)
    beginFile(index, client, file, headByteCount: written)
  }

  /// Sends the head from the scratch memory, and then the file.
  mutating func beginFile(_ index: ClientIndex, _ client: Client, _ file: SentFile, headByteCount written: Int) {
    retireRequest(client)
    client.pointee.file = file
    changePhase(of: client, by: .fileBegan)
    client.pointee.exchange.headIsSent = true
    _ = noteOwnAnswer(client, written)
    timers.set(index, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
    if !client.pointee.stream.writeHead(scratch, written, bodyFollows: file.offset < file.end, &buffers) {
      clientIsGone(index, client)
      return
    }
    sendFile(index, client)
    if client.pointee.isOpen { watch(index, client) }
  }

  /// Sends as far as the client takes it and the disk has it.
  mutating func sendFile(_ index: ClientIndex, _ client: Client) {
    // Its head waits; what comes next is called for when that has gone.
    if !client.pointee.stream.output.isEmpty { return }
    var turn = 0
    while client.pointee.file.offset < client.pointee.file.end {
      let offset = client.pointee.file.offset
      var part = min(Self.partByteCount, client.pointee.file.end - offset)
      turn &+= Self.bodyShare
      if turn > Self.largestTurn {
        goOnLater(index, client)
        return
      }
      let copy: Unmanaged<Copy>? = client.pointee.exchange.layers?.pointee.cache.copy
      if copy == nil {
        guard let end = readableEnd(index, client, covering: offset..<offset + part) else { return }
        if client.pointee.stream.isPlainSocket {
          part = min(min(end, client.pointee.file.end) - offset, Self.largestPartByteCount)
        }
      }
      let sent: Int
      let file = client.pointee.file.source.descriptor
      let isCompressed = client.pointee.exchange.layers?.pointee.encoder != nil
      let outcome: ReadOutcome =
        if let copy { sendCopyPart(client, copy) } else if isCompressed { sendCompressedPart(client) } else {
          client.pointee.stream.sendFile(file, at: offset, Int(part), area: scratch, &buffers)
        }
      switch outcome {
      case .bytes(let count): sent = count
      case .blocked:
        client.pointee.stream.noteUndelivered()
        return resumeIdleTime(index, client)
      case .ended:
        // The file has become shorter than its head said.
        client.pointee.exchange.notes.ending = .fileCutOff
        return cutOff(index, client)
      case .failed: return clientIsGone(index, client)
      }
      client.pointee.file.offset += Int64(sent)
      if !isCompressed { client.pointee.exchange.notes.bytesOut &+= Int64(sent) }
      let isLast = client.pointee.file.offset == client.pointee.file.end
      resumeIdleTime(index, client)
      noteProgress(
        index, client, sent, isLast: isLast, span: snapshot.listeners[Int(client.pointee.listener)].idle)
      if !client.pointee.stream.output.isEmpty { return }
    }
    finishFile(index, client)
  }

  /// The end of the bytes that may be sent now. Nil if the part has to come from the disk first: then it is on its way, and
  /// looked for again soon. A file whose disk was given up once is not looked for again: each of its parts is waited for.
  private mutating func readableEnd(_ index: ClientIndex, _ client: Client, covering part: Range<Int64>) -> Int64? {
    if client.pointee.file.lookCount >= Self.largestLookCount { return part.upperBound }
    let source = client.pointee.file.source
    if let end = openFiles.residentEnd(of: source, covering: part) {
      client.pointee.file.lookCount = 0
      return end
    }
    if client.pointee.file.lookCount == 0 {
      ServedFile.readAhead(source.descriptor, at: part.lowerBound, 2 * Int(Self.partByteCount))
    }
    client.pointee.file.lookCount += 1
    client.pointee.file.waitsForDisk = true
    timers.set(index, tick &+ 1)
    return nil
  }

  /// The deadline was the disk's; it is the client's again.
  private mutating func resumeIdleTime(_ index: ClientIndex, _ client: Client) {
    if !client.pointee.file.waitsForDisk { return }
    client.pointee.file.waitsForDisk = false
    timers.set(index, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
  }

  mutating func fileIsLate(_ index: ClientIndex, _ client: Client) {
    if client.pointee.file.waitsForDisk {
      sendFile(index, client)
    } else if !clientTakes(index, client) {
      client.pointee.exchange.notes.ending = .clientStalled
      closeClient(index, client, abortively: true)
    }
  }

  private mutating func finishFile(_ index: ClientIndex, _ client: Client) {
    let ending = client.pointee.file.ending
    closeFile(client)
    noteEnd(client, ending)
    endExchange(client)
    if client.pointee.keepsAlive && !mustClose(client) {
      awaitNextRequest(index, client)
      if client.pointee.stream.hasNext {
        client.pointee.sendsAhead = true
        goOnLater(index, client)
      }
    } else {
      client.pointee.keepsAlive = false
      beginLinger(index, client)
    }
  }

  mutating func closeFile(_ client: Client) {
    if client.pointee.file.source.descriptor < 0 { return }
    openFiles.close(client.pointee.file.source)
    client.pointee.file = SentFile()
    openFileCount -= 1
  }
}
