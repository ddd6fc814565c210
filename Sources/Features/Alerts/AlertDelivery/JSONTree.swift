// JSON that is written as literals, for bodies whose shape another service dictates.

internal import FoundationEssentials

enum JSONTree: Encodable, ExpressibleByStringLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral {
  case text(String)
  case number(Int)
  case list([JSONTree])
  case object([String: JSONTree])

  init(stringLiteral value: String) { self = .text(value) }
  init(arrayLiteral items: JSONTree...) { self = .list(items) }
  init(dictionaryLiteral fields: (String, JSONTree)...) { self = .object(Dictionary(uniqueKeysWithValues: fields)) }

  func encode(to encoder: any Encoder) throws {
    switch self {
    case .text(let value): try value.encode(to: encoder)
    case .number(let value): try value.encode(to: encoder)
    case .list(let items): try items.encode(to: encoder)
    case .object(let fields): try fields.encode(to: encoder)
    }
  }

  var encoded: String {
    get throws {
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
      return String(decoding: try encoder.encode(self), as: UTF8.self)
    }
  }
}
