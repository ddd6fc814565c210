// Fuzzes the readers of a valid head that the optional features add. The input is a request's head.

import Cache
import Compression
import HTTP1
import Primitives
import Routing
import Templates

@_cdecl("fuzz_web")
public func fuzzWebLayers(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  for type in [Routing.Text("text/html"), Routing.Text("text/css")] {
    let links: [String] = PageLinks.find(in: Routing.Text(start: data, count: size), type: type)
    require(links.count <= PageLinks.largestCount, "a page has too many links")
  }
  let (bytes, scratch) = (exactCopy(data, size, filler: 0x25), HeadScratch(fieldCount: 200))
  let capacity = 4 * size + 512
  let (area, pathArea) = (
    UnsafeMutablePointer<UInt8>.allocate(capacity: capacity + scanSlack), exactCopy(data, size, filler: 0)
  )
  defer {
    for memory in [bytes, area, pathArea] { memory.deallocate() }
    scratch.deallocate()
  }
  var head = RequestHead()
  guard
    head.parse(bytes, count: size, limits: HeadLimits(), options: .keepsUnderscoreNames, scratch: scratch) == .complete,
    let path = TargetPath.read(head, of: bytes, area: pathArea)
  else { return 0 }
  _ = AcceptedCodings(head, of: bytes)
  _ = try? Template(String(decoding: head.path.text(of: bytes), as: UTF8.self), for: .url)
  let trusted = AddressTable([AddressPrefix("192.0.2.0/24")!])
  defer { withExtendedLifetime(trusted) {} }
  let source = [trusted.set].withUnsafeBufferPointer {
    ForwardedClient.find(in: HeadFields(head, of: bytes), named: Text("x-forwarded-for"), trusted: $0)
  }
  for reading in PathReading.allCases where !path.sent.isEmpty {
    guard let text = reading.read(path.sent.text(of: bytes), into: area) else { continue }
    require(text.first == 47 && text.count <= path.sent.count, "a reading is no path, or has grown")
  }
  for placeholder in [Placeholder.uri, .query, .parameter, .cookie, .header, .host] {
    var output = TextOutput(area, capacity: capacity)
    let part = TemplatePart(.value(placeholder, name: "a", .field)) { _ in Text("a") }
    HeadValues(head, of: bytes, scratch: scratch, isSecure: true).write(part, to: &output)
    require(!output.text.contains(10) && !output.text.contains(13), "a value splits a line")
  }
  editHead(head, bytes, area, capacity)
  judgeCopy(head, bytes, area, capacity)
  var question = TextOutput(area, capacity: capacity)
  RouteRequest(
    head, of: bytes, scratch: scratch, path: path, host: TargetHost(head, of: bytes), source: source ?? .anyV4
  )
  .writeForwardAuth(target: Text("/"), isSecure: true, slashes: .inNamesAndAlone, to: &question)
  require(!question.hasOverflowed, "the question exceeds its bound")
  require(
    HeadFields(question.text).count { $0.resembles(Text("x-forwarded-uri")) } == 1,
    "a client has described its own request")
  require(!HeadFields(question.text).contains { $0.name.spells("content-length") }, "the question announces a body")
  return 0
}

/// Takes the request's fields for those of its response too.
private func judgeCopy(_ head: RequestHead, _ bytes: Bytes, _ area: UnsafeMutablePointer<UInt8>, _ capacity: Int) {
  var kept: [UnsafeMutableBufferPointer<Routing.Text>] = []
  defer { for list in kept { list.deallocate() } }
  let rule: CacheRule = CacheRule(route: 1, lifetime: .seconds(1), ignoredCookies: ["a*"], ignoredParameters: ["a*"]) {
    names in
    let list: UnsafeMutableBufferPointer<Routing.Text> = .allocate(capacity: names == ["a"] ? 1 : 0)
    list.initialize(repeating: Routing.Text("a"))
    kept.append(list)
    return UnsafeBufferPointer(list)
  }
  var (key, lines) = (TextOutput(area, capacity: capacity / 2), TextOutput(area + capacity / 2, capacity: capacity / 2))
  let (fields, host) = (HeadFields(head, of: bytes), head.host.text(of: bytes))
  _ = CacheKey.begin(rule, port: 0, isSecure: true, host: host, target: head.path.text(of: bytes), in: &key)
  _ = rule.hasCredentials(fields)
  let origin: PageOrigin = PageOrigin(host: host, isSecure: true)
  for field in fields { _ = origin.take(field, into: &key) }
  _ = rule.read(fields, origin: origin, key: &key, lines: &lines)
  _ = CacheKey(key.text).isCovered(host: host, target: head.path.text(of: bytes))
  guard
    case .store(let coding, let type, let largestAge) = rule.judge(
      status: 200, framing: .counted, fields, isWarm: head.byteCount % 2 == 0)
  else { return }
  let request: Routing.Text = ByteRange(start: head.fieldsStart, end: head.byteCount - 2).text(of: bytes)
  let (store, now) = (CopyStore(seed: (1, 2)), Instant(nanoseconds: 1))
  store.setLimits(memory: 1 << 20, largest: 1 << 16)
  let page: PageRequest = PageRequest(key: CacheKey(key.text), lines: request, pool: 1, client: 1, began: now)
  guard let claim = store.claim(page, coding: coding, type: type, now: now) else {
    return require(false, "an empty store refuses a page")
  }
  let whole: Routing.Text = ByteRange(start: head.start, end: head.byteCount).text(of: bytes)
  let variant: Variant = Variant(response: fields, coding: coding, request: request, pool: 1)
  _ = try? Capture(claim, head: whole, length: 0, variant: variant, largestAge: largestAge, now: now).finish()
  store.renew(page, response: fields, by: rule, now: now + .seconds(5))
  let copy: Copy? = store.copy(
    for: page, after: CopyStore.Failure(couldRefresh: true, isForwarded: true, isOutage: false), lifetime: .seconds(1),
    now: now)
  require(copy != nil || !coding.isEmpty, "a request does not find its own copy")
}

/// Takes the request's fields for those of a response.
private func editHead(_ head: RequestHead, _ bytes: Bytes, _ area: UnsafeMutablePointer<UInt8>, _ capacity: Int) {
  var output = TextOutput(area, capacity: capacity)
  output.append("HTTP/1.1 200 OK\r\n")
  output.append(ByteRange(start: head.fieldsStart, end: head.byteCount).text(of: bytes))
  var editor = HeadEditor(area, count: output.count, capacity: capacity)
  editor.varyByCoding()
  editor.mark(.gzip)
  editor.frameInChunks()
  require(editor.first("content-length") == nil && editor.first("vary") != nil, "the head does not fit its body")
  require(Text(start: area, count: editor.count).suffix(4).elementsEqual(Text("\r\n\r\n")), "the head has lost its end")
}
