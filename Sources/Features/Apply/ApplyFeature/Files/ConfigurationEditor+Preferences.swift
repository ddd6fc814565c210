// A `prefer` list must name only members, so it changes along with them.

internal import Control
internal import Primitives
internal import Settings

extension ConfigurationEditor {
  /// `configuration` is the parsed form of this text's VIPs and services.
  mutating func dropPreferences(of configuration: Configuration, except members: [MemberConfiguration]) {
    let lists =
      configuration.vips.map { (["vips", $0.name], $0.prefer) }
      + configuration.services.map { (["services", $0.name], $0.prefer) }
    for case (let parent, let prefer?) in lists {
      let rest = prefer.filter(members.map(\.name).contains).map(\.text)
      if rest.isEmpty {
        for key in ["prefer", "failback"] { remove(key, from: parent) }
      } else if rest.count < prefer.count {
        replace("prefer", in: parent, by: " [\(rest.joined(separator: ", "))]")
      }
    }
  }
}
