// Has the pools follow the zone and the members' addresses. Changes that come close together reach the balancer as one.

internal import AgentKit
internal import ServiceLifecycle

struct PoolFollower: AgentPart {
  private static let pause = Duration.milliseconds(500)

  let cluster: Cluster
  let reloader: Reloader
  let outlastsChildren = true

  func run(_ agent: any RunningAgent) async throws {
    await cancelWhenGracefulShutdown {
      for await _ in cluster.refills {
        var isDone = false
        while !isDone, !Task.isCancelled {
          isDone = await reloader.refillPools()
          try? await Task.sleep(for: Self.pause)
        }
      }
    }
  }
}
