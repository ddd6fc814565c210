// Has the pools follow the register. Changes that come close together reach the balancer as one.

internal import ServiceLifecycle

struct PoolFollower: Service {
  private static let pause = Duration.milliseconds(500)

  let zone: ZoneKeeper
  let reloader: Reloader

  func run() async throws {
    await cancelWhenGracefulShutdown {
      for await _ in zone.changes {
        var isDone = false
        while !isDone, !Task.isCancelled {
          isDone = await reloader.followZone()
          try? await Task.sleep(for: Self.pause)
        }
      }
    }
  }
}
