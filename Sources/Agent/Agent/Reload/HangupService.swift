// SIGHUP does the same as `afloat reload`.

internal import APIModel
internal import Control
internal import ServiceLifecycle
internal import UnixSignals

struct HangupService: Service {
  let reloader: Reloader

  func run() async throws {
    let signals = await UnixSignalsSequence(trapping: .sighup)
    for await _ in signals.cancelOnGracefulShutdown() {
      // Refusals are in the log, in the events and in `status`.
      _ = try? await reloader.reload(APIReloadRequest(by: "SIGHUP"))
    }
  }
}
