// The events of a hook with `events: states`, which are those of keepalived's notify scripts.

import Agent
import Testing

@Suite struct `The states of a hook` {
  /// Each letter is a situation: unknown, standby, faulty, holder, faulty holder, stopping holder, stopped.
  private func events(_ story: String, heldAtFirst: Bool = false) -> String {
    var states = HookStates()
    states.configure(["web"], held: heldAtFirst ? ["web"] : [])
    return story.flatMap { letter in
      let isFaulty: Bool? = letter == "?" ? nil : "fF".contains(letter)
      return states.events(
        of: "web", .init(isHeld: "hFX".contains(letter), isFaulty: isFaulty, isStopping: "Xx".contains(letter)))
    }.map(\.rawValue).joined(separator: " ")
  }

  @Test(arguments: [
    ("??ss", "standby"), ("?f", "fault"), ("h", "standby gained"), ("shs", "standby gained standby"),
    ("shFffsh", "standby gained fault standby gained"), ("fh", "fault standby gained"),
    ("shXxx", "standby gained stopped"),
    ("sxX", "standby stopped"), ("h?", "standby gained standby"), ("f?", "fault"),
  ])
  func `follow keepalived's`(_ story: String, _ expected: String) { #expect(events(story) == expected) }

  @Test func `begin without a takeover where the VIP is held already`() {
    #expect(events("hhs", heldAtFirst: true) == "standby")
  }
}
