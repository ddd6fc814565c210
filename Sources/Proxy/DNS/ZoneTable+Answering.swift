// From a query to its response, without allocation. RFC 1034, 2308, 6891, 8482 and 8906 give the rules.

package import Primitives

package struct Response: Equatable, Sendable {
  /// This fits the smallest MTU of IPv6.
  package static let largestDatagram = 1_232
  /// The limits on sites and names keep every response below this.
  package static let largestByteCount = 4_096

  package enum Way: Sendable {
    case datagram, stream
    /// The source is over its rate limit, and is sent to TCP.
    case truncated
  }

  package var byteCount: Int
  package var code: ResponseCode
  /// The question was for a name that fails over.
  package var isLookup = false
  /// The response has no answer, but one is near.
  package var isUndecided = false
  /// The response names another site, which lived at this moment.
  package var provenAt: Instant?
}

extension ZoneTable {
  /// Nil: the bytes get no response. `out` has room for `largestDatagram` bytes, or for a stream `largestByteCount`.
  package func respond(
    to query: UnsafeBufferPointer<UInt8>, by way: Response.Way, now: Instant,
    into out: UnsafeMutableBufferPointer<UInt8>
  ) -> Response? {
    guard let question = Question(query) else { return nil }
    let offered = min(max(question.edns?.payloadByteCount ?? 0, 512), Response.largestDatagram)
    var writer = ResponseWriter(question, limit: way == .stream ? Response.largestByteCount : offered, into: out)
    if way == .truncated { writer.truncate() }
    var response = Response(byteCount: 0, code: .noerror)
    if let code = refusal(of: question) {
      response.code = code
    } else if let apex = apex(in: question) {
      answer(question, apex: apex, way, now, &writer, &response)
    } else {
      response.code = .refused
    }
    response.byteCount = writer.finish(
      response.code, isAuthoritative: response.code == .noerror || response.code == .nxdomain)
    return response
  }

  private func refusal(of question: Question) -> ResponseCode? {
    if let edns = question.edns, edns.version != 0 { return .badvers }
    if question.opcode != 0 { return .notimp }
    if !question.isWellFormed || question.type == RecordType.opt.rawValue { return .formerr }
    let isTransfer = question.type == RecordType.axfr.rawValue || question.type == RecordType.ixfr.rawValue
    let isInternet = question.recordClass == 1 || question.recordClass == 255
    return isTransfer || !isInternet || question.isSigned ? .refused : nil
  }

  private func answer(
    _ question: Question, apex: Int, _ way: Response.Way, _ now: Instant, _ out: inout ResponseWriter,
    _ response: inout Response
  ) {
    let type = RecordType(rawValue: question.type)
    if apex == Question.headerByteCount {
      if type == .soa || type == .any { return writeSOA(.answer, apex: apex, ttl: Self.fixedTTL, &out) }
      if type == .ns { return writeServers(apex: apex, &out) }
    }
    guard let place = place(of: question, apex: apex) else {
      if isChallenge(question, apex: apex) { return writeChallenges(type, apex: apex, &out) }
      response.code = .nxdomain
      return writeSOA(.authority, apex: apex, ttl: negativeTTL, &out)
    }
    let until = entries[place].until
    response.isLookup = until != nil
    guard now < until ?? .distantFuture else { return response.code = .servfail }
    response.provenAt = entries[place].provenAt
    switch entries[place].content {
    case .waiting:
      // A resolver waits over TCP. Over UDP it would give up within milliseconds, and turn to a dead site.
      response.isUndecided = true
      if way == .stream { response.code = .servfail } else { out.truncate() }
    case .unknown: response.code = .servfail
    case .alias(let target, let ttl):
      out.point(to: Question.headerByteCount)
      out.record(.answer, .cname, ttl: ttl) { $0.put(target) }
    case .addresses(let addresses, let ttl):
      let family = type == .a ? .v4 : type == .aaaa ? .v6 : type == .any ? addresses.first?.family : nil
      guard addresses.contains(where: { $0.family == family }) else {
        // The next site may have the family that this one lacks.
        return writeSOA(.authority, apex: apex, ttl: until == nil ? negativeTTL : min(ttl, negativeTTL), &out)
      }
      for address in addresses where address.family == family {
        out.point(to: Question.headerByteCount)
        out.record(.answer, address, ttl: ttl)
      }
    }
  }

  /// Nothing may be cached, not even the absence: the next order has another value under the same name.
  private func writeChallenges(_ type: RecordType?, apex: Int, _ out: inout ResponseWriter) {
    guard type == .txt, !challenges.isEmpty else { return writeSOA(.authority, apex: apex, ttl: 0, &out) }
    for value in challenges {
      out.point(to: Question.headerByteCount)
      out.record(.answer, .txt, ttl: 0) { out in
        out.put(UInt64(value.count), byteCount: 1)
        out.put(value)
      }
    }
  }

  /// No server copies this zone, so the serial never changes and the timers are conventional.
  private func writeSOA(_ section: ResponseWriter.Section, apex: Int, ttl: UInt32, _ out: inout ResponseWriter) {
    out.point(to: apex)
    out.record(section, .soa, ttl: ttl) { out in
      out.put(entries[0].labels)
      out.point(to: apex)
      out.put("\u{a}hostmaster".utf8)
      out.point(to: apex)
      out.put(1 << 32 | 7_200, byteCount: 8)
      out.put(1_800 << 32 | 1_209_600, byteCount: 8)
      out.put(UInt64(negativeTTL), byteCount: 4)
    }
  }

  private func writeServers(apex: Int, _ out: inout ResponseWriter) {
    for server in entries.prefix(serverCount) {
      out.point(to: apex)
      out.record(.answer, .ns, ttl: Self.fixedTTL) { out in
        out.put(server.labels)
        out.point(to: apex)
      }
    }
    for server in entries.prefix(serverCount) {
      guard case .addresses(let addresses, let ttl) = server.content else { continue }
      for address in addresses {
        out.put(server.labels)
        out.point(to: apex)
        out.record(.additional, address, ttl: ttl)
      }
    }
  }
}
