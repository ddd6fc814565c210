// `alerts:` – its errors, and that no output holds a secret.

import Settings
import Testing

@Suite struct AlertKeysTests {
  @Test(
    "errors name the cause and quote no secret",
    arguments: [
      ("{on: [critical]}", "exactly one of"), ("https://h.example/SECRET", "exactly one of"),
      ("{mail: a@b, on: [vip_move]}", "did you mean \"vip_moved\""), ("{mail: -oQ}", "not a mail address"),
      ("{mail: [a@b, a@b]}", "twice"), ("{run: page}", "not an absolute path"), ("{run: /a, from: a@b}", "no effect"),
      ("{webhook: h.example/SECRET}", "not a URL"), ("{webhook:https://h.example/SECRET}", "afloat.yaml:6"),
      ("webhook: “https://h.example/SECRET”", "afloat.yaml:6"),
      ("{mail: a@b, smtp: {server: h, user: u, password: SECRET}}", "must be file:PATH"),
      ("{mail: a@b, smtp: {server: h, tls: none, user: u, password: file:p}}", "clear text"),
    ])
  func refusals(_ entry: String, _ words: String) {
    let text = errors(web + "alerts:\n  - \(entry)\n").joined()
    #expect(text.contains(words) && !text.contains("SECRET"))
  }

  @Test("a URL is shown by its host only") func hidden() throws {
    let text =
      web + "alerts: [{webhook: 'https://u:SECRET@h.example/a,SECRET'}]\n# webhook: http://old.example/SECRET\n"
    let file = try parse(text)
    #expect(try parse(web).changes(to: file) == ["alerts[0] is new: {webhook: …}"])
    #expect(!"\(file) \(file.alertSummary) \(FileText.shownWithoutSecrets(Array(text.utf8)))".contains("SECRET"))
  }

  @Test("a receiver's absent files are warned of") func absentFiles() throws {
    let file = try parse(web + "alerts: [{name: chat, webhook: file:/url, ca: /ca}]\n")
    let warnings = file.machineWarnings(
      program: { _ in nil }, folder: { _ in nil }, group: { _ in nil }, exists: { _ in false })
    #expect(
      warnings == [
        "alerts to chat need /ca, which does not exist on this node",
        "alerts to chat need /url, which does not exist on this node",
      ])
  }
}
