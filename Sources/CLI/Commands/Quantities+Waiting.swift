// The options that make a command wait for the cluster.

internal import ArgumentParser
internal import Primitives
internal import Settings

extension Quantities {
  static func waitingTime(_ text: String, of option: String) throws -> TimeSpan {
    guard let span: TimeSpan = duration(text), span <= .seconds(86_400) else {
      throw ValidationError("\(option) \(text) is invalid: use a duration of up to 24h, such as 30m")
    }
    return span
  }
}
