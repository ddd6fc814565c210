// The child that speaks HTTP or SMTP through libcurl. It is the agent's own program under a hidden command and drops all powers.
// Its job comes on standard input, so no secret appears in the list of processes.

internal import CCurl
internal import Control
internal import Glibc
internal import Kernel
internal import Primitives

/// The fields of `afloat_curl_letter`.
struct Transfer: Codable {
  var url: String
  var body: String
  var from = ""
  var to = ""
  var user = ""
  var password = ""
  var needsTLS = false
  var authorities = ""
  var timeout = TimeSpan.zero
  var pauseSeconds: UInt32 = 0
}

package enum TransferProgram {
  package static let command = "alert-job"

  /// Returns the exit status, and prints the cause of a failure.
  package static func run(user: String) -> Int32 {
    do {
      let bytes = try Files.read("/proc/self/fd/0")
      _ = try Privileges.drop(to: user, keeping: [])
      try Privileges.forbidDumps()
      Threads.name("afloat-alert")
      Host.ignoreBrokenPipes()
      NameLookup.limitTime()
      guard let fault = perform(try MessageCoding.decode(Transfer.self, from: bytes)) else { return 0 }
      Console.error(fault)
    } catch { Console.error("afloat \(command): \(error)") }
    return 1
  }

  private static func perform(_ job: Transfer) -> String? {
    var error: UnsafePointer<CChar>?
    guard let handle = afloat_curl_open(&error) else {
      return "cannot load libcurl: \(error.map { String(cString: $0) } ?? "") (install the package libcurl4)"
    }
    defer { afloat_curl_close(handle) }
    let texts = [
      job.url, job.body, job.from, job.to, job.user, job.password, job.authorities, "afloat/\(Software.version)",
    ]
    .map { (text: String) in strdup(text)! }
    defer { for text in texts { free(text) } }
    let answer = afloat_curl_send(
      handle,
      afloat_curl_letter(
        url: texts[0], body: texts[1], from: texts[2], to: texts[3], user: texts[4], password: texts[5],
        authorities: texts[6], user_agent: texts[7], needs_tls: job.needsTLS ? 1 : 0,
        timeout_seconds: Int(job.timeout.milliseconds / 1_000), pause_seconds: job.pauseSeconds))
    let (malformedURL, notVerified): (Int32, Int32) = (3, 60)
    // The answer's body is never shown, since error pages quote the URL.
    if job.to.isEmpty, answer.status >= 200 {
      return answer.status < 300 ? nil : "the server responded with status \(answer.status)"
    }
    switch answer.code {
    case 0:
      limitFarewell()
      return nil
    case malformedURL: return "the URL is malformed"
    case notVerified:
      return "\(String(cString: answer.error)) (for a private certificate authority, add `ca: FILE` to the receiver)"
    default: return String(cString: answer.error) + (answer.status >= 400 ? " (last reply: \(reply(answer)))" : "")
    }
  }

  /// Closing waits for the answer to QUIT. The server has accepted the mail by then, so a stall is no failure.
  private static func limitFarewell() {
    do {
      try Threads.start("afloat-quit") {
        Threads.sleep(.seconds(1))
        _exit(0)
      }
    } catch { _exit(0) }
  }

  /// The mail server's refusal. A refused login shows only its number, since its text may quote the password.
  private static func reply(_ answer: afloat_curl_answer) -> String {
    let number = String(answer.status)
    let loginDenied: Int32 = 67
    let bytes = [UInt8](UnsafeBufferPointer<UInt8>(start: answer.head, count: answer.head_count))
    let lines: [ArraySlice<UInt8>] = bytes.split(whereSeparator: { $0 == 10 || $0 == 13 })
    guard answer.code != loginDenied, let line = lines.first(where: { $0.starts(with: number.utf8) }) else {
      return number
    }
    return String(decoding: line.prefix(200), as: UTF8.self)
  }
}
