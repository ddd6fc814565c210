// The metrics of stateful services.

internal import APIModel
internal import AgentKit

extension MetricsText {
  mutating func services(_ services: [APIService]) {
    let labels = { (service: APIService) in [("service", service.name)] }
    each("service_led", .gauge, "Whether a node leads the service, as far as this node knows.", services, labels) {
      $0.leader == nil ? 0 : 1
    }
    let members = services.flatMap { service in
      service.members.filter { $0.role != "witness" }.map { (service: service.name, member: $0) }
    }
    typealias Item = (service: String, member: APIServiceMember)
    let ofMember = { (item: Item) in [("service", item.service), ("member", item.member.name)] }
    each("service_leader", .gauge, "1 for the member that leads the service, 0 for the others.", members, ofMember) {
      $0.member.role == "leader" ? 1 : 0
    }
    each("service_copy_fit", .gauge, "Whether the member could lead the service.", members, ofMember) {
      $0.member.fit == true ? 1 : 0
    }
    let copies = members.filter { $0.member.counts != nil }
    each(
      "service_copy_counts", .gauge, "Whether the member is the leader or a synchronous replica.", copies, ofMember
    ) { $0.member.counts == true ? 1 : 0 }
    let behind = members.compactMap { item in item.member.behindBytes.map { (item, $0) } }
    each("service_copy_behind_bytes", .gauge, "Replication lag of the replica, in bytes.", behind, { ofMember($0.0) }) {
      $0.1
    }
    let known = services.filter { $0.acknowledgements != nil }
    each(
      "service_acknowledgements", .gauge, "Number of replicas that must confirm each write.", known, labels
    ) { $0.acknowledgements ?? 0 }
    each("service_paused", .gauge, "Whether an operator paused the service.", services, labels) { $0.paused ? 1 : 0 }
    let terms = services.compactMap { service in service.term.map { (service, $0) } }
    each(
      "service_term", .gauge, "The service's election term, which increases with each new leader.", terms,
      { labels($0.0) }
    ) { $0.1 }
    let since = services.compactMap { service in service.since.map { (service, $0) } }
    each("service_since_seconds", .gauge, "When the service last gained or lost its leader.", since, { labels($0.0) }) {
      Double($0.1.unixNanoseconds / 1_000_000) / 1_000
    }
  }
}
