// Header rules with conditions on the response, as `headers.on_response`.

import Migration
import Settings
import Testing

@Suite("Translation of conditions on responses") struct ResponseTranslationTests {
  private func translate(_ rules: [String]) throws -> Translation {
    let text =
      "listen web\nmode http\nbind :80\nserver a 192.0.2.21:80\n" + rules.map { "http-response \($0)\n" }.joined()
    let translation = try Translation([.init(path: "f", text: text)])
    let configuration = try Configuration.parse(Array((translation.yaml ?? "").utf8), file: "/afloat.yaml")
    #expect(configuration.routeWarnings == [])
    return translation
  }

  @Test(arguments: [
    (["set-header A 1 if { status 200 300:399 }"], ["{match: {status: [200, 300-399]}, set: {A: 1}}"]),
    (["del-header A unless { status ge 400 }"], ["{match: {status: [100-399]}, remove: A}"]),
    (["set-header A 1 if { status 200 }", "set-header A 2"], ["headers: {response: {set: {A: 2}}}"]),
    (["set-header A 1 if { status 200 }", "add-header A 2"], ["set: {A: 1}", "{status: [100-999]}, add: {A: 2}"]),
    (
      ["add-header A 1 if { res.hdr(B) -m found } || { status 200 }"],
      [#"{header: {b: "*"}}"#, #"{status: [200], not: {header: {b: "*"}}}"#]
    ),
    (["add-header A 1 if { src 192.0.2.1 } { status 200 } || { status 404 }"], ["source:", "[200, 404]", "[404]"]),
    (
      ["del-header B if { status 200 }", "set-header A 1 if { res.hdr(B) -m found }"],
      [#"{status: [100-199, 201-999], header: {b: "*"}}"#]
    ),
    (
      ["set-var(res.b) res.hdr(B)", "del-header B", "set-header A %[var(res.b)] if { var(res.b) -m found }"],
      ["remove: B", #"{header: {b: "*"}}"#, "{response_header.B}"]
    ),
  ])
  func `rules become entries in their order`(_ rules: [String], _ expected: [String]) throws {
    let translation = try translate(rules)
    var rest = try #require(translation.yaml)[...]
    for text in expected { rest = rest[try #require(rest.firstRange(of: text)).upperBound...] }
    #expect(translation.notes.filter(\.kind.needsDecision) == [])
  }

  @Test(arguments: [
    ["set-header A 1 if { res.hdr(B) 1 }"], ["set-header A 1 if { status -m beg 2 }"],
    ["set-header A 1 if { status 200 } { path /a }"],
    ["set-header A 1 if !{ res.hdr(B) -m found } !{ res.hdr(C) -m found }"],
    ["set-var(res.b) res.hdr(B)", "set-header A 1 if { var(res.b) -m str 1 }"],
    ["set-var(res.b) res.hdr(B) if { status 200 }", "set-header A 1 if { var(res.b) -m found }"],
    (200...216).map { "set-header A \($0) if { status \($0) }" },
  ])
  func `a condition without an exact equal needs a decision`(_ rules: [String]) throws {
    #expect(try translate(rules).notes.first?.kind == .incomplete)
  }
}
