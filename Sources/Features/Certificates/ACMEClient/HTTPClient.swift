// Blocking HTTP requests over one kept connection, by libcurl. Redirects are not followed.

internal import ACME
internal import CCurl
internal import Control
internal import Glibc
internal import Kernel

final class HTTPClient {
  struct Answer {
    var status: Int
    /// By name in lower case.
    var fields: [String: String] = [:]
    var body: [UInt8]

    var text: String { String(decoding: body, as: UTF8.self) }

    /// The field holds either seconds or a date.
    var retryAfter: Seconds? {
      guard let text = fields["retry-after"] else { return nil }
      if let seconds = Seconds(text) { return max(0, seconds) }
      let date = afloat_curl_date(text)
      return date < 0 ? nil : max(0, date - Clock.unixNanoseconds / 1_000_000_000)
    }
  }

  struct Fault: Error {
    enum Kind { case refused, noRoute, silent, untrusted, other }
    var kind: Kind
    var words: String
  }

  private let handle: OpaquePointer

  init() throws(OrderFailure) {
    var error: UnsafePointer<CChar>?
    guard let handle = afloat_curl_open(&error) else {
      let cause = error.map { String(cString: $0) } ?? ""
      throw OrderFailure("cannot load libcurl: \(cause) (install the package libcurl4)", isCounted: false)
    }
    self.handle = handle
  }

  deinit { afloat_curl_close(handle) }

  /// The arguments are those of `afloat_curl_request`.
  func request(
    _ url: String, scheme: String, body: String = "", authorities: String = "", connectTo: String = "", timeout: Int
  ) throws(Fault) -> Answer {
    let texts = [url, scheme, body, authorities, connectTo, "afloat/\(Software.version)"].map { (text: String) in
      strdup(text)!
    }
    defer { for text in texts { free(text) } }
    let raw = afloat_curl_perform(
      handle,
      afloat_curl_request(
        url: texts[0], scheme: texts[1], body: texts[2], authorities: texts[3], connect_to: texts[4],
        user_agent: texts[5], timeout_seconds: timeout))
    guard raw.code == 0 else { throw Self.fault(raw) }
    var answer = Answer(status: raw.status, body: Array(UnsafeBufferPointer(start: raw.body, count: raw.body_count)))
    for line in UnsafeBufferPointer(start: raw.head, count: raw.head_count).split(separator: 10) {
      guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { continue }
      let value = line[(colon + 1)...].split { $0 <= 32 }.joined(separator: [32])
      answer.fields[String(decoding: line[..<colon], as: UTF8.self).lowercased()] = String(
        decoding: Array(value), as: UTF8.self)
    }
    return answer
  }

  private static func fault(_ raw: afloat_curl_answer) -> Fault {
    let (cannotConnect, cannotWrite, timedOut, notVerified): (Int32, Int32, Int32, Int32) = (7, 23, 28, 60)
    let kind: Fault.Kind =
      switch (raw.code, Int32(truncatingIfNeeded: raw.system_error)) {
      case (cannotConnect, ECONNREFUSED): .refused
      case (cannotConnect, ENETUNREACH), (cannotConnect, EADDRNOTAVAIL), (cannotConnect, 0): .noRoute
      case (cannotConnect, _), (timedOut, _): .silent
      case (notVerified, _): .untrusted
      default: .other
      }
    return Fault(
      kind: kind, words: raw.code == cannotWrite ? "the response is longer than 64 KiB" : String(cString: raw.error))
  }
}
