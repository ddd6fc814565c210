// The part of HTTP that a listener's `tls` brings: ACME challenges, the redirect to https, the comparison of Host and SNI, and HSTS.

internal import HTTP1
internal import Routing
internal import TLS

extension Worker {
  private static let longestToken = 256

  /// Runs before routes and their limits. It takes a request by responding to it.
  @inline(never)
  mutating func applyTLSRules(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ tls: UnsafePointer<TLSRecord>
  ) -> Handling {
    if tls.pointee.answersChallenges, let proof = proof(for: head, tls) {
      let start = Array("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: \(proof.count)\r\n".utf8)
      start.withUnsafeBufferPointer { start in
        proof.withUnsafeBufferPointer { respond(index, client, head, count, start, fields: .empty, body: $0) }
      }
      return .taken
    }
    if let session = secureSession(of: client) {
      if tls.pointee.hasClientNames {
        guard crossesClientNames(head, session, tls) else { return .declined }
        refuseMisdirected(index, client, head, count)
        return .taken
      }
      let isStrict = tls.pointee.requiresCertificates
      guard isStrict || tls.pointee.asksForCertificates && client.pointee.carrier.exists,
        namesAnotherHost(head, than: session),
        isStrict || !session.covers(hostName(head))
      else { return .declined }
      refuseMisdirected(index, client, head, count)
      return .taken
    }
    let isGuarded = tls.pointee.requiresCertificates || tls.pointee.hasClientNames && mayBeClientName(head, tls)
    guard let target = tls.pointee.redirect else {
      if isGuarded {
        refuse(index, client, head, count, status: 403, "this listener requires a client certificate: use https://")
      }
      return isGuarded ? .taken : .declined
    }
    // A listener that requires certificates serves nothing in plain text, not even before its own first one.
    if !isGuarded {
      if cameByHTTPS(client, head) { return .declined }
      guard shared.vault.isReady(tls.pointee.listener, for: hostName(head)) else {
        layers(of: client).pointee.awaitsCertificate = true
        return .declined
      }
    }
    guard let path = TargetPath.read(head, of: receiveStart, area: pathArea), !head.flags.contains(.asteriskForm) else {
      refuse(index, client, head, count, status: 400, "the path is ambiguous")
      return .taken
    }
    // Health checks of DNS hosts take a redirect for a success.
    let health = tls.pointee.healthPath
    if !health.isEmpty, path.text.starts(with: health), path.text.dropFirst(health.count).first ?? 47 == 47 {
      return .declined
    }
    // A stored redirect would lead to a closed port after a rollback. `hsts` is the way to make clients remember.
    let start: StaticString =
      head.method == .get || head.method == .head
      ? "HTTP/1.1 301 Moved Permanently\r\nCache-Control: max-age=0\r\nContent-Length: 0\r\nLocation: "
      : "HTTP/1.1 308 Permanent Redirect\r\nCache-Control: max-age=0\r\nContent-Length: 0\r\nLocation: "
    redirect(index, client, head, count, Text(start), target, path)
    return .taken
  }

  private func mayBeClientName(_ head: RequestHead, _ tls: UnsafePointer<TLSRecord>) -> Bool {
    let host = TargetHost(head, of: receiveStart).name
    let letters = Text(start: receiveStart + host.offset, count: host.count)
    return ClientNames.isAmbiguous(letters) || tls.pointee.listener.clientNames?.contains(letters) == true
  }

  /// A connection that was asked for a certificate serves its own name only, and no other connection serves such a name.
  private func crossesClientNames(_ head: RequestHead, _ session: TLSSession, _ tls: UnsafePointer<TLSRecord>) -> Bool {
    session.verifiesPeer ? namesAnotherHost(head, than: session) : mayBeClientName(head, tls)
  }

  /// Browsers send the requests for all names of a certificate over one connection of HTTP/2.
  func mayBeCoalesced(_ client: Client, _ head: RequestHead) -> Bool {
    guard client.pointee.carrier.exists, let session = secureSession(of: client) else { return false }
    return namesAnotherHost(head, than: session) && session.covers(hostName(head))
  }

  /// False also where the client has named no host in its handshake.
  private func namesAnotherHost(_ head: RequestHead, than session: TLSSession) -> Bool {
    let host = TargetHost(head, of: receiveStart).name
    let letters = Text(start: receiveStart + host.offset, count: host.count)
    var name = session.name
    return name.withUTF8 { !$0.isEmpty && !$0.elementsEqual(letters) { $0 == ($1 &- 65 < 26 ? $1 | 0x20 : $1) } }
  }

  /// The client then tries a connection of that host's own.
  mutating func refuseMisdirected(_ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int) {
    refuse(index, client, head, count, status: 421, "the Host header does not match the TLS server name (SNI)")
  }

  /// The answer to an http-01 challenge (RFC 8555, section 8.3). Every node can give it without knowing of the order.
  private func proof(for head: RequestHead, _ tls: UnsafePointer<TLSRecord>) -> [UInt8]? {
    let path = Text(start: receiveStart + head.path.offset, count: head.path.count)
    let folder = Text("/.well-known/acme-challenge/")
    guard path.starts(with: folder), head.method == .get || head.method == .head else { return nil }
    let token = path.dropFirst(folder.count)
    func isBase64URL(_ byte: UInt8) -> Bool { (byte | 0x20) &- 97 < 26 || byte &- 48 < 10 || byte == 45 || byte == 95 }
    guard (1...Self.longestToken).contains(token.count), token.allSatisfy(isBase64URL),
      let thumbprint = shared.vault.thumbprint(of: tls.pointee.listener, for: hostName(head))
    else { return nil }
    return Array(token) + Array(".\(thumbprint)".utf8)
  }

  private func hostName(_ head: RequestHead) -> String {
    let name = TargetHost(head, of: receiveStart).name
    return String(unsafeUninitializedCapacity: name.count) { letters in
      for place in 0..<name.count {
        let byte = receiveStart[name.offset + place]
        letters[place] = byte &- 65 < 26 ? byte | 0x20 : byte
      }
      return name.count
    }
  }

  // MARK: HSTS

  /// Nil unless the answer gets the listener's field. A route that names the field has the last word.
  private func hsts(for client: Client) -> UnsafePointer<TLSRecord>? {
    guard client.pointee.isSecure, let tls = snapshot.listeners[Int(client.pointee.listener)].tls,
      !tls.pointee.hsts.isEmpty,
      route(of: client)?.pointee.response.decidesHSTS != true
    else { return nil }
    return tls
  }

  @inline(never)
  func addHSTS(_ client: Client, _ head: inout ResponseHead, _ additions: inout ResponseAdditions) {
    guard let tls = hsts(for: client) else { return }
    head.cut(tls.pointee.hstsName, from: receiveStart, scratch: headScratch)
    additions.security = tls.pointee.hsts
  }

  /// Puts the field behind the status line of an answer of `count` bytes in the scratch memory. Returns the new count.
  func addHSTS(_ client: Client, toOwnAnswer count: Int) -> Int {
    guard let line = hsts(for: client)?.pointee.hsts, let end = Text(start: scratch, count: count).firstIndex(of: 10)
    else { return count }
    precondition(count + line.count <= scratchByteCount)
    let fields = scratch + (end + 1)
    (fields + line.count).update(from: fields, count: count - (end + 1))
    fields.update(from: line.baseAddress!, count: line.count)
    return count + line.count
  }
}
