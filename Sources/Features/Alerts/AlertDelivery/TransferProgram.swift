// The child that delivers one webhook request or one mail.

internal import Alerts
internal import FoundationEssentials
internal import Kernel
internal import Primitives
internal import WebAPI

/// A POST of JSON, or a mail by SMTP if `to` is not empty.
struct Transfer: Codable {
  var url: String
  var body: String
  var from = ""
  var to = ""
  var user = ""
  var password = ""
  var needsTLS = false
  var authorities = ""
  var userAgent: String?
  var timeout = TimeSpan.zero
  /// Between connecting and sending. It does not count against `timeout`.
  var pause = TimeSpan.zero
}

package enum TransferProgram {
  /// The child's one question. The agent can withdraw the alert until it has answered.
  struct MaySend: Codable {}
  struct Report: Codable {
    var fault: String?
    /// A web server has responded, with any status.
    var hasResponse = false
    /// See `WebResponse.date`.
    var date: UInt32?
    /// The server's own message with a refusal. It may quote secrets.
    var reason: String?
    var advice: RetryAdvice?
  }
  /// Chat and paging services explain a refusal in one of these fields.
  private struct Refusal: Decodable {
    struct Nested: Decodable { var error: Inner }
    struct Inner: Decodable { var message: String }
    var error, message: String?
  }
  typealias Child = JobChild<Transfer, MaySend, Bool, Report>

  static let child = Child("alert", title: "the delivery process")

  package static func runIfChild(_ arguments: [String]) { child.runIfChild(arguments, work: perform) }

  private static func perform(_ job: Transfer, agent: Child.Agent) -> Report {
    let client: WebClient
    do { client = try WebClient(authorities: job.authorities, maximumBodyByteCount: 64 << 10) } catch {
      return Report(fault: "\(error)")
    }
    let report = send(job, by: client, agent)
    // Closing waits for the answer to QUIT. The server has accepted or refused the mail by then, so a stall changes nothing.
    withExtendedLifetime(client) {
      do {
        try Threads.start("afloat-quit") {
          Threads.sleep(.seconds(1))
          agent.finish(report)
        }
      } catch { agent.finish(report) }
    }
    return report
  }

  private static func send(_ job: Transfer, by client: WebClient, _ agent: Child.Agent) -> Report {
    var request = WebRequest(
      "POST", job.url, headers: ["Content-Type": "application/json", "Expect": ""], body: job.body)
    (request.envelope, request.login, request.needsTLS) = ((job.from, job.to), (job.user, job.password), job.needsTLS)
    request.headers["User-Agent"] = job.userAgent
    let response: WebResponse
    do {
      response = try client.send(request, until: Clock.monotonic + job.pause + job.timeout) {
        // An old libcurl has not connected yet, so the alert must stay withdrawable.
        guard client.reportsConnection else { return true }
        Threads.sleep(job.pause)
        return agent.ask(MaySend())
      }
    } catch {
      guard job.to.isEmpty, error.status >= 200 else {
        let remedy = " (for a private certificate authority, add `ca: FILE` to the receiver)"
        return Report(
          fault: error.detail + (error.kind == .untrusted ? remedy : ""),
          advice: RetryAdvice(isPermanent: error.status >= 500))
      }
      response = WebResponse(status: error.status, body: [])
    }
    guard job.to.isEmpty else { return Report() }
    var report: Report = Report(hasResponse: true, date: response.date)
    if response.isSuccess { return report }
    (report.fault, report.reason) = ("the server responded with status \(response.status)", reason(in: response))
    report.advice = RetryAdvice(httpStatus: response.status, retryAfter: response.retryAfter)
    return report
  }

  /// Only JSON is read, since error pages quote the URL.
  private static func reason(in response: WebResponse) -> String? {
    let body: Data = Data(response.body)
    let flat: Refusal? = try? JSONDecoder().decode(Refusal.self, from: body)
    let nested: Refusal.Nested? = try? JSONDecoder().decode(Refusal.Nested.self, from: body)
    return (flat?.error ?? flat?.message ?? nested?.error.message).map { String($0.prefix(4_096)) }
  }
}
