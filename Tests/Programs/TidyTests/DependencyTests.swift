// A commit determines its dependencies: Package.swift names the exact version of every package that a build resolves.

import Foundation
import Testing

@Suite("Dependencies") struct DependencyTests {
  private struct Resolved: Decodable {
    struct State: Decodable { let version: String? }
    struct Pin: Decodable {
      let identity: String
      let state: State
    }
    let pins: [Pin]
  }

  private let manifest: String

  init() throws {
    manifest = try String(contentsOf: Repository.root.appendingPathComponent("Package.swift"), encoding: .utf8)
  }

  @Test("the build has resolved exactly the packages and versions that Package.swift lists")
  func resolvedSetIsListed() throws {
    let listed = manifest.matches(of: /\n  \("[\w-]+\/([\w-]+)", "([\d.]+)"\),/).map { "\($0.1.lowercased()) \($0.2)" }
    let file = try Data(contentsOf: Repository.root.appendingPathComponent("Package.resolved"))
    let resolved = try JSONDecoder().decode(Resolved.self, from: file).pins.map {
      "\($0.identity) \($0.state.version ?? "without a version")"
    }
    #expect(!resolved.isEmpty)
    #expect(resolved.sorted() == listed.sorted(), "correct the list `packages` in Package.swift")
  }

  @Test("no package is declared beside that list, or with a range") func versionsAreExact() {
    #expect(manifest.matches(of: /\.package\(/).count == 1)
    #expect(manifest.contains("exact: $0.version"))
  }
}
