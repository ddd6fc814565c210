// The keys of a member's affinity cookies. Former keys stay accepted, so that a rotation moves no client to another server.
// Such a key only lets its holder choose a server, as does a cookie that any client has got.

internal import AgentKit
internal import Control
internal import Kernel

struct CookieKeys: AgentPart {
  private static let byteCount: Int = 16
  /// With the present one. A further rotation drops the oldest.
  private static let maximumCount: Int = 4

  private let path: String

  init(stateDirectory: String) { path = stateDirectory + "/cookie.keys" }

  private var stored: [UInt8] { (try? Files.read(path, limit: Self.byteCount * Self.maximumCount)) ?? [] }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    addFormer(to: &reload.plan)
    return PreparedReload(commit: { [balancer = reload.plan.balancer] in remember(balancer) })
  }

  func addFormer(to plan: inout SupervisorPlan) {
    guard plan.elector != nil, let present = plan.balancer?.cookieKeys else { return }
    let bytes: [UInt8] = stored
    let former: [[UInt8]] = (0..<bytes.count / Self.byteCount).map {
      Array(bytes.dropFirst($0 * Self.byteCount).prefix(Self.byteCount))
    }
    plan.balancer?.cookieKeys = Array((present + former.filter { !present.contains($0) }).prefix(Self.maximumCount))
  }

  /// A failed write only loses sticky sessions at the next rotation.
  func remember(_ balancer: BalancerConfiguration?) {
    guard let balancer, balancer.pools.contains(where: { if case .cookie = $0.affinity { true } else { false } }),
      case let bytes = Array(balancer.cookieKeys.joined()), bytes != stored
    else { return }
    try? Files.replace(path, with: bytes, mode: 0o600)
  }
}
