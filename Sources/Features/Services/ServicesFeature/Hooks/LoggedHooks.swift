// With `log.level: debug` the log has every hook of a service with its duration, which shows where a slow failover spends its time.

internal import Kernel
internal import Logging
internal import Primitives
internal import Services

struct LoggedHooks: ServiceHooks {
  let service: String
  let hooks: any ServiceHooks
  let logger: Logger

  func run(_ hook: Hook, _ context: HookContext) -> HookResult {
    let began = Clock.monotonic
    let result = hooks.run(hook, context)
    logger.debug(
      "service \(service): the hook '\(hook.words)' returned '\(result.outcome)' after \((Clock.monotonic - began).milliseconds) ms"
    )
    return result
  }

  func release(_ context: HookContext) -> HookResult { hooks.release(context) }
  func interrupt() { hooks.interrupt() }
}
