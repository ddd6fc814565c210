// The child that sends one update. It is the agent's own program under a hidden command and drops all powers.
// Its job comes on standard input, so no secret appears in the list of processes.

internal import Control
internal import Kernel
internal import Primitives

package enum UpdateProgram {
  package static let command = "dns-update-job"
  static let timeout = TimeSpan.milliseconds(4_300)

  /// Returns the exit status, and prints the cause of a failure.
  package static func run(user: String) -> Int32 {
    let deadline = Clock.monotonic + timeout
    do {
      let bytes = try Files.read("/proc/self/fd/0")
      _ = try Privileges.drop(to: user, keeping: [])
      try Privileges.forbidDumps()
      Threads.name("afloat-dns")
      guard let fault = try perform(try MessageCoding.decode(UpdateJob.self, from: bytes), deadline) else { return 0 }
      Console.error(fault)
    } catch { Console.error("\(error)") }
    return 1
  }

  private static func perform(_ job: UpdateJob, _ deadline: Instant) throws(DNSFault) -> String? {
    let library = try ZoneUpdate.library(for: job.key, at: job.keyFile)
    if let fault = job.fault(of: library.send(job, until: deadline)) { return fault }
    guard case .host = job.target else { return nil }
    return job.fault(ofLookAtCNAME: library.ask(DNSQuestion(job.name, .cname, at: job.server, .tcp), until: deadline))
  }
}
