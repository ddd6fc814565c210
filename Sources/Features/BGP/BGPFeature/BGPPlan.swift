// This node's part of the configuration, and the poll of its daemon.

internal import AgentKit
internal import BGP
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives
internal import Settings

struct BGPPlan: Sendable {
  typealias Poll = (result: Result<DaemonState, DaemonError>, startedAt: Instant)

  private static let readTimeout = TimeSpan.seconds(1)
  private static let pollTimeout = TimeSpan.seconds(5)
  private static let maximumResponseBytes = 2 << 20

  let section: BGPConfiguration
  let vips: [VIPConfiguration]
  let serviceVIPs: Set<String>
  let detectionTime: TimeSpan
  let members: [IPAddress]
  /// With `serve: all`, every voter has the address, so none can probe it.
  let probed: [(vip: String, endpoint: Endpoint)]

  /// Nil on a node that announces nothing.
  init?(_ plan: SupervisorPlan, _ configuration: Configuration) {
    vips = configuration.vips.with(.bgp)
    guard let section = configuration.bgp, let elector = plan.elector, !vips.isEmpty,
      elector.members.contains(where: { $0.name == plan.node && $0.role == .voter })
    else { return nil }
    self.section = section
    serviceVIPs = Set(configuration.services.compactMap(\.vip))
    detectionTime = elector.heartbeat * Int64(elector.deadAfter)
    members = elector.members.flatMap(\.addresses)
    let binds = configuration.listeners.flatMap(\.bind)
    let targets = vips.filter { $0.servers != .all }.flatMap { vip in
      vip.addresses.map(\.address).map { address in
        let port = binds.first { $0.address.receives(at: address) }?.port ?? elector.group.port
        return (vip: vip.name, endpoint: Endpoint(address: address, port: port))
      }
    }
    probed = Array(targets.prefix(MemberReport.maximumAddressCount))
  }

  var dialect: any Dialect { section.daemon == .bird ? BIRD() : FRR() }
  private var socketPath: String { section.socket ?? dialect.usualSocket }

  func poll() async -> Poll {
    let start = Clock.monotonic
    return await Self.onThread { (Result { () throws(DaemonError) in try query() }, start) }
  }

  static func onThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
      DispatchQueue.global().async { continuation.resume(returning: work()) }
    }
  }

  private func query() throws(DaemonError) -> DaemonState {
    let (dialect, deadline) = (dialect, Clock.monotonic + Self.pollTimeout)
    let stream = try connect()
    let addresses = vips.flatMap(\.addresses).map(\.address)
    var state = try dialect.poll(sessions: section.sessions, addresses: addresses) { request throws(DaemonError) in
      do throws(SystemError) { try stream.write(request) } catch { throw DaemonError(error) }
      var response: [UInt8] = []
      while !dialect.isComplete(response) {
        guard Clock.monotonic < deadline else { throw .timeout }
        let count = response.count
        do throws(SystemError) { response += try stream.read() } catch { throw DaemonError(error) }
        guard response.count > count else { throw DaemonError("it closed the connection") }
        guard response.count <= Self.maximumResponseBytes else { throw DaemonError("its response is too large") }
      }
      return response
    }
    state.lacksZebra = lacksZebra
    // Each start creates the socket anew, so this shows a restart between two polls.
    state.revision += " \((try? FileStamp(path: socketPath))?.changedUnixNanoseconds ?? 0)"
    return state
  }

  /// A missing socket proves nothing, since a container may share only bgpd's.
  private var lacksZebra: Bool {
    let (path, name) = (socketPath, "bgpd.vty")
    guard path.hasSuffix(name) else { return false }
    do { _ = try LocalStream(path: "\(path.dropLast(name.count))zebra.vty", timeout: Self.readTimeout) } catch {
      return error.isRefused
    }
    return false
  }

  private func connect() throws(DaemonError) -> LocalStream {
    do { return try LocalStream(path: socketPath, timeout: Self.readTimeout) } catch {
      throw DaemonError(error)
    }
  }
}

extension DaemonError {
  fileprivate static let timeout = DaemonError("it does not respond in time")

  fileprivate init(_ error: SystemError) {
    self =
      error.code == SystemError.tryAgain ? .timeout : Self("\(error)", isAbsent: error.isRefused || error.isNoSuchFile)
  }
}
