// Wraps the text files of a room's folder Static into a Swift file, so that the executable carries them as constant data.
// (SwiftPM's own embedding makes array literals, which compile slowly.)

import Foundation
import PackagePlugin

@main struct EmbedStatic: BuildToolPlugin {
  func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
    let folder = target.directoryURL.appendingPathComponent("Static")
    let names = try FileManager.default.contentsOfDirectory(atPath: folder.path).filter { !$0.hasPrefix(".") }
    let files = names.sorted().map { folder.appendingPathComponent($0) }
    let wrapped = context.pluginWorkDirectoryURL.appendingPathComponent("EmbeddedFiles.swift")
    let script = #"""
      set -e
      exec > "$0"
      echo 'let embeddedFiles: [(name: String, text: StaticString)] = ['
      for file; do
        printf '("%s", ########"""\n' "${file##*/}"
        cat "$file"
        printf '\n%s########),\n' '"""'
      done
      echo ']'
      """#
    return [
      .buildCommand(
        displayName: "Embedding static files", executable: URL(fileURLWithPath: "/bin/sh"),
        arguments: ["-c", script, wrapped.path] + files.map(\.path), inputFiles: files, outputFiles: [wrapped])
    ]
  }
}
