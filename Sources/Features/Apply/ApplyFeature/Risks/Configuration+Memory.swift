// The responses that clients store, so that neither a failed trial nor a rollback takes them back.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Configuration {
  func risksOfMemory(since before: Configuration) -> [Risk] {
    listeners.flatMap { listener -> [Risk] in
      let old: ListenerConfiguration? = before.listeners.first { $0.name == listener.name }
      var stored: [String] = []
      if let span: TimeSpan = listener.tls?.hsts, span > old?.tls?.hsts ?? .zero {
        stored.append("`hsts`, and refuse plain HTTP for \(Elapsed.words(Double(span.milliseconds)))")
      } else if !listener.securityHeaders.isSubset(of: old?.securityHeaders ?? []) {
        stored.append("the header Strict-Transport-Security")
      }
      let known = Dictionary(grouping: old?.routes ?? [], by: \.match)
      let new: [RouteConfiguration] = listener.routes.filter { route in
        route.isPermanentRedirect && known[route.match]?.contains { $0.action == route.action } != true
      }
      if !new.isEmpty {
        let time: String =
          new.allSatisfy(\.hasBoundedRedirect)
          ? "for \(RouteConfiguration.redirectSeconds / 60) min" : "as long as its headers allow"
        stored.append("the permanent redirect of route \(new.map(\.name).shortList) \(time)")
      }
      return stored.map {
        Risk(.remembered, "even after a rollback, browsers of listener \(listener.name) will remember \($0)")
      }
    }
  }
}

extension ListenerConfiguration {
  fileprivate var securityHeaders: Set<String> {
    var values: Set<String> = []
    for route in routes {
      for field in route.responseFields.set + route.responseFields.add
      where field.name.lowercased() == "strict-transport-security" {
        values.insert(field.value)
      }
    }
    return values
  }
}
