// The first page of help.

import ArgumentParser
import Commands
import Testing

@Suite struct CommandListTests {
  @Test("the help lists each command once, on about 60 short lines") func help() {
    let lines = CommandList.help.split(separator: "\n", omittingEmptySubsequences: false)
    let listed = lines.filter { $0.hasPrefix("  ") }.map { String($0.split(separator: " ")[0]) }
    let shown = AfloatCommand.configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay)
    #expect(listed == shown.map { $0.commandName ?? "" } && Set(listed).count == listed.count)
    #expect(listed.prefix(2) == ["status", "drain"])
    #expect(lines.count <= 64 && lines.allSatisfy { $0.count < 80 })
  }
}
