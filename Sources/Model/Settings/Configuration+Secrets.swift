// The secrets that a configuration gives to every member, for the report of `afloat key rotate`.

internal import APIModel
internal import Control

extension Configuration {
  /// The settings that name a secret's file, besides the cluster's key. `bytes` are those that this configuration was parsed from.
  package func secretSettings(in bytes: [UInt8]) -> [String] {
    var paths: Set<String> = []
    func walk(_ value: YAMLValue, _ path: [String]) {
      switch value.content {
      case .scalar(let text, _):
        // The URL of a receiver is its credential.
        if text.hasPrefix("file:") || path.first == "alerts" && ["https://", "http://"].contains(where: text.hasPrefix)
        {
          paths.insert(path.joined(separator: "."))
        }
      case .sequence(let items): for item in items { walk(item, path) }
      case .mapping(let pairs): for pair in pairs { walk(pair.value, path + [pair.key]) }
      case .empty: break
      }
    }
    if let text = try? FileText.decode(bytes), let root = Document.parse(text).root { walk(root, []) }
    return paths.subtracting(["cluster.key"]).sorted()
  }
}
