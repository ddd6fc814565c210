// A hook's name and arguments.

internal import Primitives
package import Services

extension Hook {
  /// As its program is called.
  package var words: String {
    switch self {
    case .check: "check"
    case .promote: "promote"
    case .demote: "demote"
    case .follow(let leader): "follow \(leader)"
    case .sync(let rule): "sync \(rule.acknowledgements) \(rule.copies.map(\.text).joined(separator: " "))"
    case .rebuild(let leader): "rebuild \(leader)"
    case .restart: "restart"
    }
  }
}
