// The program `afloat-postgresql`: one hook per run. docs/POSTGRESQL.md says what each does and how it ends.

internal import FoundationEssentials
internal import Glibc
internal import Kernel
internal import Services

package enum PostgreSQLHooks {
  package static let programName = "afloat-postgresql"
  /// The environment variables that it reads.
  package static let variables = [
    "AFLOAT_NODE", "AFLOAT_MEMBERS", "AFLOAT_CLUSTER", "AFLOAT_TERM", "AFLOAT_SECRET", "AFLOAT_PLANNED",
  ]
  private static let usage = """
    usage: afloat-postgresql check | promote | demote | follow LEADER | sync NUMBER COPY… | rebuild LEADER
    The agent runs it as root, and tells it the rest by AFLOAT_NODE, AFLOAT_MEMBERS, AFLOAT_CLUSTER, AFLOAT_TERM and AFLOAT_SECRET.
    It ends with 0 done, 1 try again, 3 rebuild first, 5 not on this node, 6 nowhere.

    """

  /// Runs a hook to its end; the exit status.
  package static func run(_ words: [String], environment: [String: String]) -> Int32 {
    do throws(HookEnd) {
      guard let hook = words.first, hook != "--help", hook != "-h" else {
        print(usage, terminator: "")
        return words.isEmpty ? 6 : 0
      }
      guard geteuid() == 0 else { throw .nowhere("only root starts and stops PostgreSQL") }
      let cluster = try DebianCluster(HookTerms(environment))
      if hook == "check" { return look(cluster) }
      // One that an earlier agent left behind may still run.
      let lock: FileDescriptor?
      do {
        lock = try Files.lock("/run/afloat-postgresql-\(cluster.terms.version)-\(cluster.terms.cluster).lock")
      } catch {
        throw .tryAgain("\(error)")
      }
      guard lock != nil else { throw .tryAgain("another hook is at work") }
      switch (hook, words.count) {
      case ("promote", 1): try cluster.promote()
      case ("demote", 1): try cluster.demote()
      case ("follow", 2): try cluster.follow(words[1])
      case ("rebuild", 2): try cluster.rebuild(words[1])
      case ("sync", 2...): try cluster.acknowledge(Array(words.dropFirst()))
      default: throw .nowhere("'\(words.joined(separator: " "))' is no hook\n\(usage)")
      }
      // Clients may be waiting for the next look, which would take a process of its own.
      if ["promote", "follow", "sync"].contains(hook), let report = try? cluster.check() { show(report) }
      return 0
    } catch {
      let line = Array("\(error.reason)\n".utf8)
      _ = write(2, line, line.count)
      return error.status
    }
  }

  private static func look(_ cluster: DebianCluster) -> Int32 {
    do throws(HookEnd) {
      let report = try cluster.check()
      show(report)
      return report.isFit ? 0 : 1
    } catch {
      show(CopyReport(role: .stopped, isFit: false, reason: error.reason))
      return error.status
    }
  }

  private static func show(_ report: CopyReport) {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    print(String(decoding: (try? encoder.encode(report)) ?? Data(), as: UTF8.self))
  }
}
