// Compiles the kernel gate's eBPF program with the toolchain's clang, and wraps the object as hexadecimal text into a Swift
// file of the room Gate, so that the executable carries it. (SwiftPM lets plugins generate Swift, not C.)

import Foundation
import PackagePlugin

@main struct CompileGate: BuildToolPlugin {
  func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
    let sources = context.package.directoryURL.appendingPathComponent("Sources/C/CGate/kernel")
    let inputs = try FileManager.default.contentsOfDirectory(at: sources, includingPropertiesForKeys: nil)
    let clang = try context.tool(named: "clang").url
    // Debian keeps <asm/types.h> in a directory for each processor; other systems have it in /usr/include itself.
    let script = """
      set -e
      "$1" -target bpf -O2 -g -Wall -Wextra -Werror -idirafter "/usr/include/$(uname -m)-linux-gnu" -c "$2" -o "$3"
      { printf '// An eBPF object, compiled.\\nlet %sObject: StaticString = "' "$5"
        od -An -v -tx1 "$3" | tr -d ' \\n'
        printf '"\\n'; } > "$4"
      """
    return ["gate", "steering"].map { name in
      let program = sources.appendingPathComponent("\(name).bpf.c")
      let object = context.pluginWorkDirectoryURL.appendingPathComponent("\(name).bpf.o")
      let wrapped = context.pluginWorkDirectoryURL.appendingPathComponent("\(name.capitalized)Object.swift")
      return .buildCommand(
        displayName: "Compiling \(name).bpf.c", executable: URL(fileURLWithPath: "/bin/sh"),
        arguments: ["-c", script, "sh", clang.path, program.path, object.path, wrapped.path, name],
        inputFiles: inputs.sorted { $0.path < $1.path }, outputFiles: [wrapped])
    }
  }
}
