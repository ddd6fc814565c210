// The `id` of a server-sent event. It is made of the event itself, so it outlives a restart of the agent, and another node behind
// the same VIP can still place it by its time.

package import APIModel
internal import AgentKit
internal import Control
internal import Primitives

package enum EventID {
  /// `1798199190123-9f3c…`.
  package static func of(_ event: APIEvent) -> String {
    let content = [event.node, event.kind, event.subject, event.cause].joined(separator: "\n")
    return "\(milliseconds(event))-\(APISources.hexadecimal(StableHash.hash(content)))"
  }

  /// The events behind `id`. If that event is not among them there is a gap, and its time decides.
  package static func resume(_ events: [APIEvent], after id: String) -> (events: [APIEvent], hasGap: Bool) {
    let time = Int64(id.prefix { $0 != "-" }) ?? 0
    guard let place = events.firstIndex(where: { milliseconds($0) == time && of($0) == id }) else {
      return (events.filter { milliseconds($0) >= time }, true)
    }
    return (Array(events[(place + 1)...]), false)
  }

  /// The log on the disk keeps no finer time.
  private static func milliseconds(_ event: APIEvent) -> Int64 { event.time.unixNanoseconds / 1_000_000 }
}
