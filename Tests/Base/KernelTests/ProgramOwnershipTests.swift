// A program is exposed by its own mode and owner, its directories, its links, and the programs that it starts.

import Kernel
import Primitives
import Testing

@Suite("A program for root")
struct ProgramOwnershipTests {
  /// Runs `setup` in a new directory with the scripts `hook` and `sub/tool`. In the result, `D` stands for that directory.
  private func exposure(after setup: String, of command: [String] = ["D/hook"]) throws -> ProgramExposure? {
    let script = """
      set -e; umask 022; D=$(mktemp -d); cd $D; mkdir sub; echo '#!/bin/sh' | tee hook > sub/tool; chmod 755 hook sub/tool
      imported() { printf '#!/bin/sh\\n# Written by afloat import.\\n%s\\n' "$1" > hook; }
      \(setup)
      printf %s $D
      """
    let made = try Program.run("/bin/sh", arguments: ["-c", script], limit: 1_000, timeout: .seconds(30))
    let directory = String(decoding: made.output, as: UTF8.self)
    try #require(made.ending == .exited(0), "\(directory)")
    defer { _ = try? Program.run("/bin/rm", arguments: ["-r", directory], limit: 1_000, timeout: .seconds(30)) }
    var found = ProgramOwnership.exposure(of: command.map { $0.replacing("D/", with: "\(directory)/") })
    let cause = found?.cause.replacing(directory, with: "D")
    found?.cause = cause ?? ""
    return found
  }

  @Test(
    "is exposed by every step on its way",
    arguments: [
      ("chmod 757 hook", "everybody can write to D/hook (chmod go-w D/hook)"),
      ("chmod 775 hook", "its group can write to D/hook (chmod g-w D/hook)"),
      ("chmod 777 .", "everybody can write to D (chmod go-w D)"),
      ("chmod 777 sub; ln -sf sub/tool hook", "everybody can write to D/sub (chmod go-w D/sub)"),
      ("chmod 777 sub; mv hook real; ln -s ../real sub/link; ln -s $D/sub/link hook", "(chmod go-w D/sub)"),
      ("chmod 777 sub/tool; echo \"#!$D/sub/tool -x\" > hook", "(chmod go-w D/sub/tool)"),
      ("chmod 777 sub/tool; imported \"exec $D/sub/tool one\"", "(chmod go-w D/sub/tool)"),
      ("chmod 777 sub/tool; imported \"    start '$D/sub/tool INSTANCE web'\"", "(chmod go-w D/sub/tool)"),
      ("chmod 666 sub/tool; imported \"exec sh -c 'true && python3.11 -u $D/sub/tool'\"", "(chmod go-w D/sub/tool)"),
      ("chmod 777 sub/tool; echo \"#!/usr/bin/env -S PATH=$D:$D/sub tool\" > hook", "(chmod go-w D/sub/tool)"),
      ("chmod 777 sub/tool; imported \"exec /usr/bin/timeout 2s $D/sub/tool\"", "(chmod go-w D/sub/tool)"),
      ("chmod 777 sub/tool; imported \"exec env LANG=C nice -n 5 $D/sub/tool\"", "(chmod go-w D/sub/tool)"),
    ])
  func exposed(_ setup: String, _ cause: String) throws {
    let found = try #require(try exposure(after: setup))
    #expect(found.cause.hasSuffix(cause) && found.owner == nil)
  }

  @Test(
    "is not exposed by a sticky directory, or by files that it only reads",
    arguments: [
      "true", "chmod 1777 .", "chmod 777 sub", "ln -sf sub/../sub/tool hook",
      "chmod 777 sub/tool; imported \"exec pgrep -f $D/sub/tool\"",
      "chmod 777 sub/tool; imported \"exec setpriv --reuid nobody --clear-groups sh -c 'true; $D/sub/tool'\"",
      "chmod 777 sub/tool; imported \"exec timeout 2 cat $D/sub/tool\"",
      "chmod 777 sub/tool; imported \"FILE='$D/sub/tool'\"", "echo '#!/usr/bin/env sh' > hook",
    ])
  func safe(_ setup: String) throws { #expect(try exposure(after: setup) == nil) }

  @Test("is exposed by the script that it interprets") func interpreted() throws {
    #expect(try exposure(after: "chmod 666 hook", of: ["/bin/sh", "-e", "D/hook"]) != nil)
    #expect(try exposure(after: "chmod 666 hook", of: ["/bin/cat", "D/hook"]) == nil)
    #expect(try exposure(after: "chmod 777 hook", of: ["/bin/sh", "-c", "true && D/hook --quiet"]) != nil)
    #expect(try exposure(after: "chmod 777 hook", of: ["/bin/sh", "-c", "test -e D/hook"]) == nil)
  }

  @Test(
    "is exposed behind the values of a launcher",
    arguments: ["/bin/bash -euo pipefail", "/usr/bin/timeout -s KILL 2", "/usr/bin/flock -w 1 /run/lock/x"])
  func launched(_ launcher: String) throws {
    let words = launcher.split(separator: " ").map(String.init)
    #expect(try exposure(after: "chmod 777 hook", of: words + ["D/hook"]) != nil)
    #expect(try exposure(after: "chmod 777 hook", of: words + ["/bin/cat", "D/hook"]) == nil)
  }

  @Test("belongs to the one user who controls it", .enabled(if: Privileges.isRoot)) func owned() throws {
    let file = try exposure(after: "chown 4711 hook; chmod 775 hook")
    #expect(file == ProgramExposure(cause: "D/hook belongs to user 4711 (chown root D/hook)", owner: "user 4711"))
    #expect(try exposure(after: "chown 4711 .")?.owner == "user 4711")
    #expect(try exposure(after: "chmod 1777 .; ln -sf sub/tool hook; chown -h 4711 hook")?.owner == "user 4711")
    #expect(try #require(try exposure(after: "chown 4711 .; chown 4712 hook")).owner == nil)
  }

  @Test("is refused while it is missing, unless it is exempt") func missing() {
    var environment: ProgramEnvironment = []
    #expect(environment.refusal(ofHook: "/nonexistent/hook") == "no such file or directory")
    #expect(ProgramOwnership.exposure(of: ["/nonexistent/hook"]) == nil)
    environment.exempt = [["/nonexistent/hook"]]
    #expect(environment.refusal(ofHook: "/nonexistent/hook") == nil)
  }
}
