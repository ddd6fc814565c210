// The text in the diff of `afloat apply` has no secret, however YAML writes it.

import Settings
import Testing

@Suite struct RedactionTests {
  private func redacted(_ text: String) -> String { FileText.redacted(Array(text.utf8)) }

  @Test(
    "no secret is shown, and the settings after it are",
    arguments: [
      "headers: {set: {Authorization: Bearer SECRET}}",
      "headers: {request: {add: {A: 'it''s SECRET', B: \"\\x53ECRET\"}}}",
      "headers:\n  set:\n    A: |\n      SECRET\n      SECRET\n    B: >-\n      SECRET",
      "headers:\n  set:\n    A: one\n      SECRET",
      "requires:\n- script: /a\n  args:\n  - --token\n  - SECRET  # SECRET",
      "requires: [{script: /a, args: [é, 😀, SECRET]}]",
      "check: {expect: {body_contains: SECRET}}", "check: {expect: {body_regex: SECRET}}",
      "check: {http: /health?key=SECRET}",
      "alerts: [{webhook: 'https://example.org/SECRET'}]", "redirect: https://user:SECRET@example.org/",
      "name: &a SECRET\nheaders: {set: {A: *a}}", "headers: {set: &a {A: SECRET}}\nother: *a",
      "a: 1\r\nrespond: {body: SECRET}\r",
      "headers: {set: {A: !!str SECRET}}", "# headers: {set: {A: SECRET}}", "  #   - SECRET", "#+ password: SECRET",
    ])
  func hidden(setting: String) {
    let text = redacted(setting + "\nlast: {port: 8080}\n")
    #expect(!text.contains("ECRET") && text.contains("…") && text.hasSuffix("\nlast: {port: 8080}\n"), "\(text)")
  }

  @Test func `A text without secrets stays as it was written`() {
    let text = "# The shop\n" + web + "balancer:\n  stop_timeout: 7s   # was: 5s\n"
    #expect(redacted(text) == text)
  }

  @Test func `A hidden value leaves its key and its brackets`() {
    #expect(
      redacted("a: [{headers: {set: {B: c, D: 'e'}}, pool: app}]\n")
        == "a: [{headers: {set: {B: …, D: …}}, pool: app}]\n")
  }
}
