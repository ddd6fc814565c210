// The events of libyaml's parser, which comes with the package Yams. Yams' own tree cannot stop at a limit, and does not tell
// where a repeated key stands.

internal import CYaml

struct YAMLEvent {
  enum Kind {
    case documentStart, sequenceStart, mappingStart
    /// `isPlain`: written without quotes.
    case scalar(String, isPlain: Bool)
    case alias(String)
    /// Of a list, a map or the text.
    case end
  }

  var kind: Kind = .end
  let position: Position
  var anchor: String?
}

final class YAMLEvents {
  static let remedyForAlias = "quote text that starts with *: \"*:80\""

  /// libyaml keeps pointers to both, so they must not move.
  private let parser: UnsafeMutablePointer<yaml_parser_t> = .allocate(capacity: 1)
  private let input: UnsafeMutableBufferPointer<UInt8>

  init(_ text: String) {
    input = .allocate(capacity: text.utf8.count + 1)
    let byteCount: Int = input.initialize(fromContentsOf: text.utf8)
    let isReady: Bool = yaml_parser_initialize(parser) == 1
    precondition(isReady, "there is no memory for a YAML parser")
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input_string(parser, input.baseAddress, byteCount)
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
    input.deallocate()
  }

  /// Nil at the end of the present list or map.
  func nextInside() throws(Problem) -> YAMLEvent? {
    let event: YAMLEvent = try next()
    if case .end = event.kind { return nil }
    return event
  }

  /// It skips the start of the text and the ends of documents.
  func next() throws(Problem) -> YAMLEvent {
    var raw = yaml_event_t()
    guard yaml_parser_parse(parser, &raw) == 1 else { throw problem }
    defer { yaml_event_delete(&raw) }
    func text(_ bytes: UnsafeMutablePointer<UInt8>?) -> String? { bytes.map { String(cString: $0) } }
    var event = YAMLEvent(position: Position(raw.start_mark))
    switch raw.type {
    case YAML_STREAM_START_EVENT, YAML_DOCUMENT_END_EVENT: return try next()
    case YAML_DOCUMENT_START_EVENT: event.kind = .documentStart
    case YAML_SEQUENCE_START_EVENT: (event.kind, event.anchor) = (.sequenceStart, text(raw.data.sequence_start.anchor))
    case YAML_MAPPING_START_EVENT: (event.kind, event.anchor) = (.mappingStart, text(raw.data.mapping_start.anchor))
    case YAML_ALIAS_EVENT: event.kind = .alias(text(raw.data.alias.anchor) ?? "")
    case YAML_SCALAR_EVENT:
      let scalar = raw.data.scalar
      guard text(scalar.tag) != "tag:yaml.org,2002:binary" else {
        throw Problem(
          event.position, "!!binary is not supported", "write the bytes of a TCP check as {hex: \"00d2 ff\"}")
      }
      let value = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
      (event.kind, event.anchor) = (
        .scalar(value, isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE), text(scalar.anchor)
      )
    default: break
    }
    return event
  }

  private var problem: Problem {
    let what: String = parser.pointee.problem.map { String(cString: $0) } ?? "there is not enough memory to read it"
    if parser.pointee.error == YAML_READER_ERROR {
      var position = Position(line: 1, column: 1)
      for character in String(decoding: input.dropLast().prefix(parser.pointee.problem_offset), as: UTF8.self) {
        position =
          character.isNewline
          ? Position(line: position.line + 1, column: 1)
          : Position(line: position.line, column: position.column + character.unicodeScalars.count)
      }
      return Problem(position, "this is not YAML: \(what)", "remove the control character")
    }
    let position: Position = Position(parser.pointee.problem_mark)
    let context: String? = parser.pointee.context.map { String(cString: $0) }
    if what.contains("nesting level") {
      return Problem.excess(
        position, "the file nests deeper than \(Document.maximumDepth) levels", Document.remedyForDepth)
    }
    var remedy: String?
    if what.contains("cannot start any token") {
      remedy = "indent with spaces, and quote text that starts with a special character"
    } else if what.contains("mapping values are not allowed") {
      remedy = "check the indentation, and put a space after each colon"
    } else if what.contains("alias") || context?.contains("alias") == true {
      remedy = Self.remedyForAlias
    } else if let context {
      remedy = "\(context) that starts in line \(Position(parser.pointee.context_mark).line)"
    }
    return Problem(position, "this is not YAML: \(what)", remedy)
  }
}

extension Position {
  fileprivate init(_ mark: yaml_mark_t) { self.init(line: mark.line + 1, column: mark.column + 1) }
}
