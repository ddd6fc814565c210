// The samples that a frontend captures, in the order of their indexes.

struct Captures {
  /// The expression is nil if the value depends on rules, or if only its length limit hides a secret.
  typealias Slot = (line: Directive, expression: String?)

  private(set) var request: [Slot] = []
  private(set) var response: [Slot] = []

  init(_ frontend: Section) {
    var changes: [Directive] = []
    for line in frontend.lines {
      switch (line[0], line[1]) {
      case ("capture", "request"): request.append((line, "req.fhdr(\(line[3]))"))
      case ("capture", "response"): response.append((line, "res.fhdr(\(line[3]))"))
      case ("declare", "capture") where line[2] == "response": response.append((line, nil))
      case ("declare", "capture"): request.append((line, nil))
      case ("tcp-request", _) where line[2] == "capture": request.append((line, nil))
      case ("http-request", "capture") where line[3] == "len":
        let name = Sample(line[2]).argument.lowercased()
        let isOriginal = changes.allSatisfy {
          $0[1].hasSuffix("-header") && ![name, "cookie"].contains($0[2].lowercased())
        }
        request.append((line, line.words.count == 5 && isOriginal ? line[2] : nil))
      case ("http-request", let verb) where !verb.hasPrefix("set-var"):
        if ["set-", "add-", "del-", "replace-", "allow"].contains(where: verb.hasPrefix) { changes.append(line) }
      default: break
      }
    }
    (request, response) = (request.map(Self.withoutSecret), response.map(Self.withoutSecret))
  }

  /// A placeholder would show the whole of a credential, of which HAProxy captured only the start.
  private static func withoutSecret(_ slot: Slot) -> Slot {
    slot.expression?.suggestsSecret == true ? (slot.line, nil) : slot
  }

  /// The length of each header, for `log.access.capture`. Nil if a slot holds anything else.
  static func lengths(_ slots: [Slot]) -> Mapping? {
    var lengths: Mapping = Mapping()
    for slot in slots {
      let sample: Sample = Sample(slot.expression ?? "")
      guard sample.name.isOne(of: "hdr fhdr res.fhdr"), sample.converters.isEmpty, sample.argument.isMade(of: "-_"),
        sample.argument.first?.isLetter == true, sample.argument.count < 64, lengths[sample.argument] == nil,
        let length: Int = slot.line.words.value(after: "len").flatMap({ Int($0) }), length > 0
      else { return nil }
      lengths[sample.argument] = .number(min(length, 1_024))
    }
    return lengths
  }

  /// Captures as variables that are set before the first rule, when the request looks like `view`.
  func variables(_ view: MessageView) -> [String: Variable] {
    var all: [String: Variable] = [
      "capture.req.uri": .sample("url", view), "capture.req.method": .sample("method", view),
    ]
    for (index, slot) in request.enumerated() {
      all["capture.req.hdr(\(index))"] = slot.expression.map { .sample($0, view) }
    }
    return all
  }
}
