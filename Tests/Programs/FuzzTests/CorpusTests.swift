// Replays each fuzzer's corpus. `fuzz/run` builds the other files of this directory with libFuzzer, and searches for new inputs.

import Foundation
import Testing

private let targets: [String: @Sendable (UnsafePointer<UInt8>, Int) -> CInt] = [
  "bgp": fuzzRoutingDaemons, "checks": fuzzCheckReplies, "chunked": fuzzChunkedBody, "cookies": fuzzCookies,
  "dns": fuzzQuery,
  "heartbeat": fuzzHeartbeat, "hello": fuzzClientHello, "http2": fuzzSession, "import": fuzzImport,
  "neighbours": fuzzNeighbours, "providers": fuzzProviders, "proxy": fuzzProxyHeader, "request": fuzzRequestHead,
  "response": fuzzResponseHead, "sites": fuzzSiteLink, "socket": fuzzRuntimeSocket, "web": fuzzWebLayers,
  "zone": fuzzZoneInput,
]

private let corpora = URL(fileURLWithPath: #filePath + "/../../../../fuzz/corpus").standardized

private func entries(of directory: URL) -> [URL] {
  (try? FileManager.default.contentsOfDirectory(at: directory, includingPropertiesForKeys: nil)) ?? []
}

@Suite("Corpora") struct CorpusTests {
  /// A target traps where an input breaks one of its properties.
  @Test("every input keeps the properties of its target", arguments: targets.keys.sorted())
  func replay(_ name: String) throws {
    let files = entries(of: corpora.appendingPathComponent(name))
    #expect(!files.isEmpty)
    for file in files {
      let bytes = try [UInt8](Data(contentsOf: file))
      #expect(targets[name]!(bytes, bytes.count) == 0)
    }
  }

  @Test("every corpus has a target") func corporaHaveTargets() {
    #expect(Set(entries(of: corpora).map(\.lastPathComponent)) == Set(targets.keys))
  }
}
