// Fuzzes `afloat import`. A zero byte ends the configuration; the rest is the content of every file that it names.

import Migration

@_cdecl("fuzz_import")
public func fuzzImport(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let texts = UnsafeBufferPointer(start: data, count: size).split(separator: 0, maxSplits: 1)
    .map { String(decoding: $0, as: UTF8.self) }
  var surroundings = Translation.Surroundings()
  surroundings.read = { _ in texts.dropFirst().first }
  surroundings.variable = { _ in "192.0.2.21" }
  let yaml = (try? Translation([.init(path: "input", text: texts.first ?? "")], surroundings))?.yaml ?? ""
  precondition(yaml.utf8.allSatisfy { $0 >= 32 || $0 == 10 }, "a control character has reached the file")
  return 0
}
