// `afloat server --wait`: polls until no node uses the server, or until it takes clients again.

internal import APIModel
internal import Control
internal import Kernel
internal import Primitives

struct ServerWait {
  /// The part of GET /v1/activity that counts here.
  private struct Activity: Codable, Sendable {
    struct Node: Codable, Sendable {
      let node: String
      let complete: Bool
      let servers: [Counts]
      let notUp: [String]?

      enum CodingKeys: String, CodingKey {
        case node, complete, servers
        case notUp = "not_up"
      }
    }

    struct Counts: Codable, Sendable {
      let name: String
      let requests: UInt64
      let connections: Int
    }

    let nodes: [Node]
    let missing: [String]
  }

  /// The agent collects the members' activity once a second, so each poll sees a new round.
  private static let pollInterval: TimeSpan = .milliseconds(1_100)
  /// Other nodes get this long to find the server up too. One of them may be unable to reach it at all.
  private static let othersTimeout: TimeSpan = .seconds(15)

  let request: APIServerRequest
  let client: AgentClient

  private var name: String { "\(request.pool)/\(request.server)" }

  func run(within span: TimeSpan, isQuiet: Bool) throws {
    let deadline: Instant = Clock.monotonic + span
    var (requests, told): (UInt64?, String) = (nil, "")
    var upSince: Instant?
    while let obstacle: String = try request.state == .ready ? whyNotUp(&upSince) : whyInUse(&requests) {
      guard Clock.monotonic < deadline else {
        throw CommandFailure("the time has passed, but \(obstacle)", exitStatus: 4)
      }
      if !isQuiet, exchange(&told, with: obstacle) != obstacle {
        Terminal.write("waiting: \(Words.printable(obstacle))\n", toError: true)
      }
      Terminal.pause(Self.pollInterval)
    }
    if !isQuiet {
      Terminal.write(
        Words.printable("\(name) \(request.state == .ready ? "is up on this node" : "is idle on every node")") + "\n")
    }
  }

  private func activity() throws -> Activity { try client.get(APIEndpoint<NoBody, Activity>(get: "/v1/activity")) }

  /// Each node has its own checks, and the VIP's holder may be seconds behind this node.
  private func whyNotUp(_ upSince: inout Instant?) throws -> String? {
    if let obstacle: String = try whyNotUpHere() {
      upSince = nil
      return obstacle
    }
    let since: Instant = upSince ?? Clock.monotonic
    upSince = since
    let late: [String] = try activity().nodes.filter { $0.notUp?.contains(name) == true }.map(\.node)
    if late.isEmpty { return nil }
    let obstacle: String = "\(name) is not up on \(late.joined(separator: ", "))"
    if Clock.monotonic - since < Self.othersTimeout { return obstacle }
    Terminal.write("warning: \(Words.printable(obstacle)); see afloat pools there\n", toError: true)
    return nil
  }

  private func whyNotUpHere() throws -> String? {
    let pool: APIPool? = try client.get(Endpoints.pools).first { $0.name == request.pool }
    guard let server: APIServer = pool?.servers.first(where: { $0.name == request.server }) else {
      guard client.keptKey(of: request.server) == nil else {
        return "\(request.server) is cut off, and has not returned"
      }
      return "there is no server \(name)"
    }
    if server.state == .up || server.state == .backup { return nil }
    // The last result may be from before the order.
    if server.state == .starting { return "\(name) has not passed a new check yet" }
    return "\(name) has the state \(server.state.rawValue)" + (server.lastCheck.isEmpty ? "" : " (\(server.lastCheck))")
  }

  /// Short requests are rarely in flight at a poll, so their count has to stand still too.
  private func whyInUse(_ earlierRequests: inout UInt64?) throws -> String? {
    let activity: Activity = try activity()
    let counts: [Activity.Counts] = activity.nodes.flatMap(\.servers).filter { $0.name == name }
    let (connections, requests): (Int, UInt64) = (
      counts.reduce(0) { $0 + $1.connections }, counts.reduce(0) { $0 &+ $1.requests }
    )
    let isStill: Bool = exchange(&earlierRequests, with: requests) == requests
    if connections > 0 { return "\(name) has \(connections) open connection\(connections == 1 ? "" : "s")" }
    let unknown: [String] = activity.missing + activity.nodes.filter { !$0.complete }.map(\.node)
    // Witnesses and dead members have no clients.
    let serving: [APIMember] =
      unknown.isEmpty ? [] : try client.get(Endpoints.members).filter { $0.role == "voter" && $0.state != .dead }
    if let member: APIMember = serving.first(where: { unknown.contains($0.name) }) {
      return "\(member.name) does not report its connections"
    }
    return isStill ? nil : "\(name) may still get requests"
  }
}
