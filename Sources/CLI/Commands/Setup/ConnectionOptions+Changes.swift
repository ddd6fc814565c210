// The common steps of the commands that change the configuration of all members.

internal import APIModel
internal import ArgumentParser
internal import Kernel
internal import Primitives

extension ConnectionOptions {
  /// Covers the longest trial with its stages.
  private static let changeTime = TimeSpan.seconds(1_200)

  func change<Request>(_ endpoint: APIEndpoint<Request, APIApplyAnswer>, _ request: Request) throws -> APIApplyAnswer {
    let client = client(timeout: Self.changeTime)
    _ = try self.client().ask(Endpoints.members)
    do { return try client.ask(endpoint, request).value() } catch let fault as ClientFault {
      guard case .refused(let status, let error) = fault else {
        throw ChangeStatus.unfinished.failure(
          "\(fault); the change may still be in progress (`afloat config list` shows the outcome)")
      }
      if json { error.show() }
      Terminal.write((error.lines ?? []).map { Words.printable($0) + "\n" }.joined(), toError: true)
      let kind: ChangeStatus =
        [400, 404].contains(status) ? .invalid : [403, 409, 503].contains(status) ? .refused : .failed
      throw kind.failure(fault.description)
    }
  }

  /// Prints the outcome, and throws unless it is good. `shown` has been printed already.
  func conclude(_ answer: APIApplyAnswer, after shown: APIApplyAnswer? = nil) throws {
    let status: ChangeStatus =
      switch answer.outcome {
      case .applied, .unchanged, .checked: .done
      case .refused: .refused
      case .undone: .undone
      case .unfinished: .unfinished
      }
    if json {
      Terminal.write(try JSONLine.text(answer))
    } else {
      warn(answer.warnings.filter { shown?.warnings.contains($0) != true })
      Terminal.write(answer.problems.map { Words.printable($0) + "\n" }.joined(), toError: true)
      if status == .done { Terminal.write(Words.printable(answer.message) + "\n") }
    }
    if status != .done { throw status.failure(answer.message + (answer.override.map { " (override: \($0))" } ?? "")) }
  }

  /// Has every member check the change, shows it with its cost, and applies it.
  func apply(_ endpoint: APIEndpoint<APIApplyRequest, APIApplyAnswer>, _ request: APIApplyRequest) throws {
    guard !json else { return try conclude(try change(endpoint, request)) }
    var question = request
    question.check = true
    let checked = try change(endpoint, question)
    guard checked.outcome == .checked else { return try conclude(checked) }
    let difference = TextDifference.lines(from: checked.before ?? "", to: checked.after ?? "", style: .ofOutput)
    let changes = checked.changes.map { "  " + Words.printable($0) }
    Terminal.write((difference + (changes.isEmpty ? [] : ["changes:"] + changes)).map { $0 + "\n" }.joined())
    try conclude(checked)
    guard request.check != true else { return }
    Terminal.onInterrupt(
      say:
        "\nstopped watching; the apply continues (see `afloat config list`; `afloat config rollback --all` aborts a trial)\n"
    )
    try conclude(try change(endpoint, request), after: checked)
  }
}
