// The command lines of keepalived's scripts, and peers' files that disagree about them.

import Migration
import Primitives
import Testing

@Suite struct KeepalivedScriptTests {
  private func translate(_ texts: String...) throws -> Translation {
    var surroundings = Translation.Surroundings()
    surroundings.members = [1, 2].map { .init(name: "n\($0)", address: IPAddress(v4: 0xc000_020a + $0)) }
    return try Translation(texts.enumerated().map { .init(path: "f\($0)", text: $1) }, surroundings)
  }

  private func instance(_ lines: String = "", _ number: Int = 1, label: String = "") -> String {
    "vrrp_instance VI_\(number) {\ninterface eth0\n\(lines)\nvirtual_ipaddress {\n192.0.2.10\(number) \(label)\n}\n}\n"
  }

  @Test(
    "a check replaces its wrapper, and gets a shell only if it needs one",
    arguments: [
      ("/usr/bin/pgrep nginx", "exec /usr/bin/pgrep nginx"),
      ("curl -sf http://127.0.0.1/?a=1&b=$2", #"exec curl -sf http://127.0.0.1/\?a=1\&b=\$2"#),
      ("/bin/sh -c 'a | b'", "exec /bin/sh -c 'a | b'"), ("ss -ltn | grep :80", "exec sh -c 'ss -ltn | grep :80'"),
      ("test -f /run/x", "exec sh -c 'test -f /run/x'"), ("pidof x>/dev/null", "exec sh -c 'pidof x>/dev/null'"),
    ])
  func check(_ command: String, _ line: String) throws {
    let translation = try translate(instance("track_script { c }") + "vrrp_script c {\nscript \"\(command)\"\n}")
    #expect(translation.scripts.first?.text.hasSuffix("\n\(line)\n") == true)
  }

  @Test("a peer's file that differs in scripts, users or labels makes the import incomplete") func peers() throws {
    let (notify, script) = ("notify_master /bin/m", "vrrp_script c {\nscript /bin/c\n}\n")
    let pairs = [
      (instance("track_script { c }") + script, instance()),
      (instance(notify), "global_defs {\nscript_user nobody\n}\n" + instance(notify)),
      (instance(), instance(label: "label eth0:1")),
      (instance(notify) + instance("", 2), instance(notify) + instance(notify, 2)),
    ]
    for (first, second) in pairs {
      #expect(try translate(first, second).notes.contains { $0.kind == .incomplete }, "\(second)")
      #expect(try !translate(first, first).notes.contains { $0.kind == .incomplete }, "\(first)")
    }
  }

  @Test("the priorities of a peer's sync group are no loss") func group() throws {
    func file(_ priority: Int) -> String {
      "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\n}\n" + [1, 2].map { instance("priority \(priority)", $0) }.joined()
    }
    #expect(try translate(file(150), file(100)).notes.filter { $0.kind == .incomplete } == [])
  }
}
