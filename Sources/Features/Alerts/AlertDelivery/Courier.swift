// Delivers one letter by a child process: the operator's program, sendmail, or our own `TransferProgram`. The call blocks.

package import Alerts
internal import Control
internal import Kernel
package import Primitives
internal import WebAPI

package struct Courier: Sendable {
  private struct Fault: Error, CustomStringConvertible {
    var description: String
    var advice: RetryAdvice?
  }
  private struct Withdrawal: Error {}

  package enum Result: Equatable, Sendable {
    case delivered
    /// `isWithdrawn` has ended the delivery.
    case withdrawn
    /// The cause holds no secret.
    case failed(String, RetryAdvice? = nil)

    package var fault: String? {
      switch self {
      case .delivered: nil
      case .withdrawn: "the alert was withdrawn, because this node has regained quorum"
      case .failed(let cause, _): cause
      }
    }

    package var advice: RetryAdvice? { if case .failed(_, let advice) = self { advice } else { nil } }
  }

  /// A longer file fails the delivery.
  private static let maximumSecretByteCount = 4_096
  private static let maximumAuthoritiesByteCount = 1024 * 1024
  /// Only the end of a program's output is kept.
  private static let keptOutputByteCount = 1_024
  /// A node that was cut off connects just when its network returns. This pause lets it hear the others, and withdraw.
  private static let minorityPause = TimeSpan.seconds(2)

  private let user: String
  private let environment: ProgramEnvironment
  /// A transfer asks this until it begins to send.
  package var isWithdrawn: @Sendable () -> Bool = { false }

  /// `user` talks to the network. `environment` is the one of all hooks.
  package init(user: String, environment: ProgramEnvironment) {
    self.user = user
    self.environment = environment
  }

  /// `accepted` has the ids of the events that the receiver has taken. With any result, these may be only some of the letter's.
  package func deliver(_ letter: Letter, to receiver: Receiver) -> (result: Result, accepted: Set<String>) {
    var accepted: Set<String> = []
    do { try attempt(letter, receiver, &accepted) } catch {
      return (error is Withdrawal ? .withdrawn : .failed(Fact.line("\(error)"), (error as? Fault)?.advice), accepted)
    }
    return (.delivered, accepted)
  }

  private func attempt(_ letter: Letter, _ receiver: Receiver, _ accepted: inout Set<String>) throws {
    switch receiver.way {
    case .program(let path):
      let part = letter.firstPart
      try run(path, [], part.environment, input: part.json(), receiver.timeout)
      accepted.formUnion(part.eventIDs)
    case .sendmail(let to, let path):
      guard Files.exists(path) else {
        throw Fault(description: "there is no \(path) (install a mail server, or add `smtp: HOST` to the receiver)")
      }
      let lines = letter.mail(from: receiver.from, to: to, unixNanoseconds: Clock.unixNanoseconds)
      let sender = receiver.from.map { ["-f", $0] } ?? []
      try run(path, ["-i"] + sender + [to], [], input: lines.joined(separator: "\n") + "\n", receiver.timeout)
      accepted.formUnion(letter.eventIDs)
    case .smtp(let to, let relay):
      let host = MailHost.own
      let from = receiver.from ?? "afloat@\(host.fullName ?? Host.name)"
      let lines = letter.mail(from: from, to: to, unixNanoseconds: Clock.unixNanoseconds)
      let job = Transfer(
        url: "\(relay.security == .implicit ? "smtps" : "smtp")://\(relay.server)/\(host.greetingAsPath)",
        body: lines.joined(separator: "\r\n") + "\r\n", from: from, to: to, user: relay.user ?? "",
        password: try relay.passwordFile.map(secret) ?? "", needsTLS: relay.security != .plain)
      try send(job, receiver, pauses: letter.notice.isFromMinority)
      accepted.formUnion(letter.eventIDs)
    case .webhook(let url): try post(letter, to: url, receiver, &accepted)
    case .webhookFile(let path):
      guard let url = WebhookURL(try secret(in: path)) else {
        throw Fault(description: "\(path) holds no URL (write one line that starts with https://)")
      }
      try post(letter, to: url, receiver, &accepted)
    }
  }

  private func post(_ letter: Letter, to url: WebhookURL, _ receiver: Receiver, _ accepted: inout Set<String>) throws {
    let key = try receiver.keyFile.map(secret) ?? ""
    let receiverNow: Int64? = try receiver.format == .alertmanager ? time(at: url, receiver) : nil
    let requests = try letter.requests(
      to: url, as: receiver.format, key: key, now: Clock.unixNanoseconds, receiverNow: receiverNow)
    for request in requests {
      var job: Transfer = Transfer(url: request.url, body: request.body)
      // Discord may block other clients.
      if receiver.format == .discord { job.userAgent = "DiscordBot (afloat, \(Software.version))" }
      try send(job, receiver, pauses: letter.notice.isFromMinority && accepted.isEmpty, hiding: url.secretWords + [key])
      accepted.formUnion(request.eventIDs)
    }
  }

  /// Alertmanager judges an alert's end by its own clock, so an empty list of alerts asks for that first. Correcting an alert
  /// afterwards could fail: some versions ignore an end before the start that they know.
  private func time(at url: WebhookURL, _ receiver: Receiver) throws -> Int64? {
    let report = try transfer(Transfer(url: url.secret, body: "[]"), receiver, pauses: false)
    if !report.hasResponse, let fault = report.fault { throw Fault(description: fault) }
    return report.date.map { TimeSpan.seconds(Int64($0)).nanoseconds }
  }

  private func secret(in path: String) throws -> String {
    let file = try Files.readWithMode(path, limit: Self.maximumSecretByteCount)
    guard file.mode & 0o077 == 0 else { throw Fault(description: "others can read \(path) (run chmod 600 \(path))") }
    guard file.bytes.count <= Self.maximumSecretByteCount else {
      throw Fault(description: "\(path) is longer than \(Self.maximumSecretByteCount) bytes (it must hold one line)")
    }
    let text = String(decoding: file.bytes, as: UTF8.self).drop { $0.isWhitespace || $0 == "\u{feff}" }
    return String(text.trimmingEnd(while: \.isWhitespace))
  }

  private func send(_ job: Transfer, _ receiver: Receiver, pauses: Bool, hiding secrets: [String] = []) throws {
    let report: TransferProgram.Report = try transfer(job, receiver, pauses: pauses)
    guard let fault: String = report.fault else { return }
    let reason: String = report.reason.map { ": " + WebResponse.quote($0, hiding: secrets) } ?? ""
    throw Fault(description: fault + reason, advice: report.advice)
  }

  private func transfer(_ job: Transfer, _ receiver: Receiver, pauses: Bool) throws -> TransferProgram.Report {
    var job = job
    job.timeout = receiver.timeout
    job.pause = pauses ? Self.minorityPause : .zero
    if let path = receiver.authoritiesFile {
      job.authorities = String(decoding: try Files.read(path, limit: Self.maximumAuthoritiesByteCount), as: UTF8.self)
      guard !job.authorities.isEmpty else {
        throw Fault(description: "\(path) is empty (the receiver's `ca` file must contain PEM certificates)")
      }
    }
    var isSending = false
    do {
      return try TransferProgram.child.perform(
        job, as: user, timeout: job.timeout + job.pause + .seconds(2), checkInterval: .milliseconds(10),
        while: { isSending || !isWithdrawn() },
        answer: { _ in
          isSending = true
          return true
        })
    } catch {
      if error.kind == .cancelled { throw Withdrawal() }
      throw error.kind == .timedOut ? Self.timedOut(receiver.timeout) : Fault(description: "\(error)")
    }
  }

  private static func timedOut(_ timeout: TimeSpan) -> Fault {
    Fault(description: "delivery timed out after \(timeout.milliseconds / 1_000) s")
  }

  private func run(_ path: String, _ arguments: [String], _ variables: [String], input: String, _ timeout: TimeSpan)
    throws
  {
    if let fault = Files.faultOfProgram(path) ?? environment.refusal(ofHook: path) {
      throw Fault(description: "\(path): \(fault)")
    }
    if Self.hasWindowsInterpreterLine(path) {
      throw Fault(description: "\(path) has CRLF line ends, so its interpreter is not found (run dos2unix \(path))")
    }
    let child = try Program(
      path, arguments: arguments, environment: environment.variables + variables, wholeInput: Array(input.utf8))
    let (ending, words) = try wait(for: ChildRun(child), timeout)
    guard ending == .exited(0) else {
      throw Fault(description: "\(path) ended with \(ending.words)\(words.map { ": \(Sandbox.explained($0))" } ?? "")")
    }
  }

  /// The kernel takes a carriage return as part of the interpreter's name, unless an argument comes between them.
  private static func hasWindowsInterpreterLine(_ path: String) -> Bool {
    guard let file = try? Files.readWithMode(path, limit: 256) else { return false }
    let line: ArraySlice<UInt8> = file.bytes.prefix(while: { $0 != 10 })
    return line.starts(with: "#!".utf8) && line.dropFirst(3).first(where: { $0 <= 32 }) == 13
  }

  /// Processes that the child leaves behind live on, since sendmail delivers in the background.
  private func wait(for child: ChildRun, _ timeout: TimeSpan) throws -> (ProcessEnding, lastLine: String?) {
    var output: [UInt8] = []
    let outcome = try child.wait(
      until: Clock.monotonic + timeout,
      output: { bytes, _ in output = (output + bytes).suffix(Self.keptOutputByteCount) })
    if case .ended(let ending) = outcome {
      return (ending, output.split(separator: 10).last.map { String(decoding: $0, as: UTF8.self) })
    }
    // A child that hangs on a dead disk must not keep the other nodes from trying.
    child.kill(within: .seconds(5))
    throw Self.timedOut(timeout)
  }
}
