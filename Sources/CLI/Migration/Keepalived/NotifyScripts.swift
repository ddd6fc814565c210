// Notify scripts become one `on_change` hook, which runs them as keepalived does: in every state, side by side, without a time
// limit, and outside the agent's sandbox.

struct NotifyScripts {
  private static let states: KeyValuePairs<String, String> = [
    "gained": "MASTER", "standby": "BACKUP", "fault": "FAULT", "stopped": "STOP",
  ]

  let tracking: Tracking
  /// The members whose files are known.
  let peers: [(member: String, file: [Directive])]

  var reportsFaults: Bool {
    let lines: [Directive] = tracking.blocks.flatMap(\.children)
    return lines.contains { $0[0].isOne(of: "notify notify_fault") } && lines.all("dont_track_primary").isEmpty
  }

  func hook(named name: String) -> YAML? {
    let cases: [String] = Self.states.flatMap { event, state -> [String] in
      let commands: [String] = tracking.blocks.flatMap { block in
        ["notify_\(state.lowercased())", "notify"].compactMap { block.children.take($0) }.compactMap {
          command($0, in: block, state)
        }
      }
      return commands.isEmpty ? [] : ["  \(event))"] + commands.map { "    start \($0.quotedForShell)" } + ["    ;;"]
    }
    if cases.isEmpty { return nil }
    let lines: [String] =
      [#"start() { eval "$1" & jobs="$jobs $!"; }"#, "jobs= status=0", #"case "$AFLOAT_EVENT" in"#] + cases
      + ["esac", #"for job in $jobs; do wait "$job" || status=$?; done"#, #"exit "$status""#]
    return .of([
      "run": tracking.draft.script("\(name)-changed", lines), "events": "states", "timeout": "none", "sandbox": "no",
    ])
  }

  private func command(_ line: Directive, in block: Directive, _ state: String) -> String? {
    if tracking.concernsHAProxy(line) {
      line.note(
        .incomplete,
        "This script is left out, because it may start HAProxy on ports that Afloat now uses. "
          + "Move its other commands to the VIP's `on_change` script.")
      return nil
    }
    tracking.noteDifferences(in: line)
    line.note(
      .changed,
      "The VIP's `on_change` hook now runs this script in the same states. An exit status other than 0 shows in `afloat status`."
        + (line[0].isOne(of: "notify notify_stop")
          ? " Stopping keepalived runs it too, so `afloat adopt keepalived` needs --force." : ""))
    let isInstance: Bool = block[0] == "vrrp_instance"
    let arguments: [String] = [
      isInstance ? "INSTANCE" : "GROUP", block[1].quotedForShell, state, isInstance ? priority(of: block) : "0",
    ]
    return tracking.run(
      ScriptLine(text: line[1]).command(adding: line[0] == "notify" ? arguments : []), as: line.words(from: 2))
  }

  /// A word for the shell. All members share the script, so it chooses by the node's name.
  private func priority(of instance: Directive) -> String {
    func number(_ block: Directive) -> Int { block.children.all("priority").last.flatMap { Int($0[1]) } ?? 100 }
    let others: [String] = peers.compactMap { member, file in
      guard let twin: Directive = file.all("vrrp_instance", instance[1]).first, number(twin) != number(instance) else {
        return nil
      }
      return "(\(member)) echo \(number(twin));; "
    }
    return others.isEmpty
      ? "\(number(instance))" : "$(case $AFLOAT_NODE in \(others.joined())(*) echo \(number(instance));; esac)"
  }
}
