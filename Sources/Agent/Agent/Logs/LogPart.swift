// Has the agent's own log follow reloads, and reports a log of events that cannot be written.

internal import APIModel
internal import AgentKit
internal import Settings

struct LogPart: AgentPart {
  let sink: LogSink
  let events: EventLog

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let style = LogStyle(reload.configuration.log)
    return PreparedReload(commit: { sink.style = style })
  }

  func contribute(to sources: inout APISources) { sources.warn(.stateNotStored, .agent, events.failure) }
}
