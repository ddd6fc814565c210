// The answers to requests about services with `check: true`.

internal import APIModel
internal import AgentKit

extension Preflight {
  init(_ order: APIPauseRequest, isPaused: Bool, _ sources: APISources) {
    let name = order.service
    if sources.shown.services.contains(where: { $0.name == name && $0.paused }) == isPaused {
      self.init(steps: ["nothing changes: \(name) is \(isPaused ? "paused already" : "not paused")"])
    } else if isPaused {
      self.init(
        steps: ["Afloat does not start, stop or promote \(name) until it is resumed"],
        warnings: ["no node takes over if the leader fails"])
    } else {
      self.init(steps: ["Afloat resumes managing \(name)"])
    }
  }
}
