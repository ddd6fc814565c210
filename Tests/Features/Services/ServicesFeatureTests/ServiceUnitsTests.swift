// Units of systemd as a service, with a systemctl of files: one file for each unit, with its state.

import Control
import Foundation
import Kernel
import Primitives
import Services
import ServicesFeature
import Testing

private let term = Term("17.n2")!

@Suite struct `Units for a service` {
  private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("afloat-\(UUID().uuidString)").path

  /// Units whose name begins with `deaf` end by SIGKILL only, `masked` ones are masked, `failing` ones fail.
  /// The stop of an `early` one waits a minute for the agent's. Another stop runs during the first 12 listings of the jobs.
  /// A unit has the further properties in its file `.more`. One with a file `.busy` stays active after a forced stop.
  private static let systemctl = """
    cd "${0%/*}"; command=$1; shift; unit=$1
    case $command in
      show) shift 2; for unit; do
          file=disabled; load=loaded; case $unit in masked*) load=masked;; enabled*) file=enabled;; esac
          [ -e $unit ] || echo inactive > $unit
          find $unit.job -mmin -1 -printf 'Job=7\\n' 2> /dev/null; cat $unit.more 2> /dev/null
          printf 'Type=simple\\nLoadState=%s\\nActiveState=%s\\nUnitFileState=%s\\n\\n' $load $(cat $unit) $file; done;;
      start) echo "start $unit" >> log; case $unit in failing*) echo "Job for $unit failed." >&2; echo failed > $unit; exit 1;; esac
        echo active > $unit;;
      stop) echo "stop $unit" >> log; if [ -e $unit.busy ]; then exec rm -f $unit.job; fi
        case $* in deaf*) exec sleep 600;; slow*) sleep 0.5;; *ignore-dependencies) ;; early*) exec touch $unit.job;; esac
        echo inactive > $unit;;
      list-jobs) echo >> listings; count=$(wc -l < listings)
        printf '4 backup.service start running\\n5 afloat.service stop  running\\n7 early.mount    stop  waiting\\n'
        if [ $count -le 12 ]; then echo '6 app.service    stop  running'; fi
        if [ $count -eq 12 ]; then echo 'app.service has stopped' >> log; fi;;
      kill) echo "kill $2" >> log; [ -e $2.busy ] || echo failed > $2;;
    esac
    """

  private func hooks(_ units: String..., demoteTimeout: TimeSpan = .seconds(30)) throws -> UnitHooks {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try Scripts.write(folder + "/systemctl", Self.systemctl)
    return try UnitHooks(
      ServiceConfiguration(
        name: "nfs", kind: .unit, units: units, timeout: .seconds(30), demoteTimeout: demoteTimeout),
      runFolder: folder, systemctl: folder + "/systemctl")
  }

  private func log() -> [String] {
    let text = (try? String(contentsOfFile: folder + "/log", encoding: .utf8)) ?? ""
    return text.split(separator: "\n").map(String.init)
  }

  private func set(_ unit: String, _ state: String) throws {
    try state.write(toFile: "\(folder)/\(unit)", atomically: true, encoding: .utf8)
  }

  @Test func `are started in order and stopped in reverse`() throws {
    let hooks = try hooks("data.mount", "nfs.service")
    func run(_ hook: Hook) -> HookResult { hooks.run(hook, HookContext()) }
    #expect(run(.check).report?.role == .follower)
    #expect(run(.promote(term)).outcome == .done)
    #expect(run(.check).report?.role == .leader && run(.check).report?.history == .withoutData(term))
    #expect(run(.demote).outcome == .done)
    #expect(run(.check).report == CopyReport(role: .follower, history: .withoutData(), holdsUserData: false))
    #expect(log() == ["start data.mount", "start nfs.service", "stop nfs.service", "stop data.mount"])
  }

  @Test func `that do not stop in time are killed before the next one's turn`() throws {
    let hooks = try hooks("data.mount", "deaf.service", demoteTimeout: .seconds(2))
    _ = hooks.run(.promote(term), HookContext())
    let result = hooks.run(.demote, HookContext())
    #expect(result.outcome == .done)
    #expect(result.reason == "deaf.service did not stop in time (demote_timeout) and was killed")
    #expect(log().suffix(3) == ["stop deaf.service", "kill deaf.service", "stop data.mount"])
  }

  @Test func `get more time than demote_timeout for a planned stop`() throws {
    let hooks = try hooks("slow.service", demoteTimeout: .milliseconds(100))
    _ = hooks.run(.promote(term), HookContext())
    var context = HookContext(isPlanned: true)
    context.isPatient = true
    let result = hooks.run(.demote, context)
    #expect(result.outcome == .done && result.killed.isEmpty && log().last == "stop slow.service")
  }

  @Test func `that systemd would stop after the agent are stopped when nothing else is left`() throws {
    let hooks = try hooks("early.mount")
    _ = hooks.run(.promote(term), HookContext())
    var context = HookContext(isPlanned: true)
    context.isPatient = true
    let result = hooks.run(.demote, context)
    #expect(result.outcome == .done && result.killed.isEmpty)
    #expect(log() == ["start early.mount", "stop early.mount", "app.service has stopped", "stop early.mount"])
  }

  /// The stops of a target's units wait for the agent's end. The volume lies below both file systems.
  private func stopTargetAtShutdown(isBusy: Bool) throws -> HookResult {
    let hooks = try hooks("app.target")
    _ = hooks.run(.promote(term), HookContext())
    try set("app.target.more", "ConsistsOf=data.mount data-wal.mount a-volume.service\n")
    for (unit, later) in ["a-volume.service": "data.mount", "data.mount": "data-wal.mount", "data-wal.mount": ""] {
      try set(unit, "active")
      try set("\(unit).job", "")
      try set("\(unit).more", "Before=umount.target \(later)\n")
    }
    if isBusy { try set("data.mount.busy", "") }
    var context = HookContext(isPlanned: true)
    context.isPatient = true
    return hooks.run(.demote, context)
  }

  @Test func `of a target keep systemd's order when the agent forces their stops`() throws {
    #expect(try stopTargetAtShutdown(isBusy: false).outcome == .done)
    #expect(log().suffix(3) == ["stop data-wal.mount", "stop data.mount", "stop a-volume.service"])
  }

  @Test func `have not stopped while a file system of their target stays mounted`() throws {
    let result = try stopTargetAtShutdown(isBusy: true)
    #expect(result.outcome == .retry && result.reason.hasPrefix("data.mount cannot be stopped"))
    #expect(!log().contains { $0.hasSuffix("a-volume.service") })
  }

  @Test func `that end by themselves, or run without being asked, are told`() throws {
    let hooks = try hooks("a.service", "enabled.service")
    func look() -> HookResult { hooks.run(.check, HookContext()) }
    _ = hooks.run(.promote(term), HookContext())
    try set("a.service", "failed")
    #expect(look().report?.role == .stopped)
    #expect(look().reason.hasPrefix("a.service is failed; "))
    _ = hooks.run(.demote, HookContext())
    try set("a.service", "active")
    let stray = try #require(look().report)
    #expect(stray.role == .leader && stray.history == .withoutData() && stray.isFit)
    #expect(
      stray.reason
        == "enabled.service is enabled at boot, but only Afloat may start it: run systemctl disable enabled.service")
  }

  @Test func `that cannot start say why`() throws {
    let masked = try hooks("masked.service").run(.check, HookContext())
    #expect(masked.outcome == .refused && masked.report?.isFit == false)
    #expect(masked.reason == "masked.service is masked: run systemctl unmask masked.service")
    let failing = try hooks("failing.service").run(.promote(term), HookContext())
    #expect(failing.outcome == .retry && failing.reason == "Job for failing.service failed.")
  }

  @Test func `need systemd`() throws {
    let hooks = try hooks("a.service")
    try FileManager.default.removeItem(atPath: folder + "/systemctl")
    let result = hooks.run(.check, HookContext())
    #expect(
      result.outcome == .retry
        && result.reason.hasSuffix("no such file or directory; a service with `units` requires systemd"))
  }
}
