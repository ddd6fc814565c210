// `afloat import` – one Afloat file from the files of HAProxy and keepalived, with a report of every difference.

internal import ArgumentParser
internal import Certificates
internal import FoundationEssentials
internal import Kernel
internal import Migration
internal import Primitives
internal import Settings

struct ImportCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Translate haproxy.cfg and keepalived.conf into an Afloat configuration.",
    discussion: """
      Prints the configuration. A report on standard error lists each untranslated directive with its nearest equivalent. \
      An access rule that Afloat cannot express becomes stricter, or the report lists it as OPEN. \
      Paths are decoded and normalised first, so a rule that allows /a also allows /%61 and //a. The report does not mark this OPEN. \
      It also leaves out the differences that apply to every configuration. docs/reference/import.md lists both.

      Exits 0 if it is safe to switch, 3 if notes marked OPEN, CLOSED, INCOMPLETE or MISSING need your decision, \
      and 2 if the input cannot be translated.

        afloat import haproxy.cfg keepalived.conf --output afloat.yaml \\
          --member lb1=192.0.2.11 --member lb2=192.0.2.12
      """)

  @Argument(
    help: ArgumentHelp(
      "HAProxy's files or directories in load order, and keepalived.conf of one or more nodes.", valueName: "file"))
  var files: [String]

  @Option(
    help: ArgumentHelp(
      "A node's host name and its own address (not a VIP). Give one per node, in the order of the keepalived files.",
      valueName: "name=address"))
  var member: [String] = []

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp("Write the result to this file, and its scripts to scripts/ next to it.", valueName: "file"))
  var output: String?

  @Flag(help: "Replace files that exist.")
  var force = false

  @Flag(help: "Print the file, the scripts and the notes as JSON.")
  var json = false

  private struct Report: Encodable {
    var configuration: String?
    var scripts: [String: String]
    /// Only the paths, since the files hold passwords or a token.
    var secrets: [String]
    var notes: [Note]
    var errors: [String]
  }

  func run() throws {
    let translation = try translation()
    let errors = errors(in: translation)
    if let output, let yaml = translation.yaml { try write(yaml, to: output, translation) }
    if json {
      let scripts = Dictionary(uniqueKeysWithValues: translation.scripts.map { ($0.path, $0.text) })
      Terminal.write(
        try JSONLine.text(
          Report(
            configuration: translation.yaml, scripts: scripts, secrets: secrets(translation).map(\.path),
            notes: translation.notes, errors: errors)))
    } else {
      if output == nil { Terminal.write(translation.yaml ?? "") }
      Terminal.write((report(translation) + errors).map { Words.printable($0) + "\n" }.joined(), toError: true)
    }
    if !errors.isEmpty { throw ExitCode(2) }
    let lacksScripts = output == nil && !json && !translation.scripts.isEmpty
    let lacksPasswords = output == nil && !translation.passwordFiles.isEmpty
    if lacksScripts || lacksPasswords || translation.notes.contains(where: \.kind.needsDecision) { throw ExitCode(3) }
  }

  /// Only the result shows which certificates Afloat would leave out, so those need a second pass.
  private func translation() throws -> Translation {
    let sources = try sources()
    var surroundings = try surroundings()
    do throws(TranslationFault) {
      let first = try Translation(sources, surroundings)
      let result = first.yaml.flatMap { try? Configuration.parse(Array($0.utf8), file: output ?? "afloat.yaml") }
      surroundings.unservedCertificates = result?.unservedCertificates ?? [:]
      return surroundings.unservedCertificates.isEmpty ? first : try Translation(sources, surroundings)
    } catch {
      throw CommandFailure(error.description, exitStatus: 2)
    }
  }

  private func sources() throws -> [Translation.File] {
    let paths = files.flatMap { path -> [String] in
      let names = ((try? Files.names(in: path)) ?? []).filter { $0.hasSuffix(".cfg") && !$0.hasPrefix(".") }
      return names.isEmpty ? [path] : names.sorted().map { "\(path)/\($0)" }
    }
    return try paths.map { path in
      do throws(SystemError) { return Translation.File(path: path, text: try Self.text(of: path)) } catch {
        throw CommandFailure(
          "cannot read \(path): \(error.cause) (the input must be a readable file of at most 4 MiB)", exitStatus: 2)
      }
    }
  }

  private static func text(of path: String) throws(SystemError) -> String {
    FileText.shown(try Files.read(path, limit: Translation.maximumFileByteCount))
  }

  private func surroundings() throws -> Translation.Surroundings {
    var surroundings = Translation.Surroundings()
    surroundings.directory = FileManager.default.currentDirectoryPath
    surroundings.read = { try? Self.text(of: $0) }
    surroundings.names = { Files.exists($0) ? try? Files.names(in: $0) : nil }
    surroundings.variable = { Terminal.environment($0) }
    for text in member {
      let parts = text.split(separator: "=").map(String.init)
      guard parts.count == 2, NodeName.isValid(parts[0]), let address = IPAddress(parts[1]),
        !surroundings.members.contains(where: { $0.name == parts[0] || $0.address == address })
      else {
        throw CommandFailure(
          "--member \(text) is invalid: use NAME=ADDRESS, such as lb1=192.0.2.11, and give each name and address only once",
          exitStatus: 2)
      }
      surroundings.members.append(.init(name: parts[0], address: address))
    }
    if let output {
      let whole = output.hasPrefix("/") ? output : FileManager.default.currentDirectoryPath + "/" + output
      surroundings.scriptFolder = whole.split(separator: "/").dropLast().map { "/\($0)" }.joined() + "/scripts"
    }
    return surroundings
  }

  /// The result goes through the reader that the agent uses.
  private func errors(in translation: Translation) -> [String] {
    guard let yaml = translation.yaml else {
      return ["afloat: the files contain no frontend and no VRRP instance that Afloat can run"]
    }
    do {
      let file: String = output ?? "afloat.yaml"
      try Configuration.parse(Array(yaml.utf8), file: file).refuseVoidAccessRules(file: file)
      return []
    } catch {
      return ["afloat: the generated configuration needs these corrections:"] + error.lines
    }
  }

  private func besideOutput(_ name: String) -> String {
    String((output ?? "").reversed().drop { $0 != "/" }.reversed()) + name
  }

  private func secrets(_ translation: Translation) -> [Translation.File] {
    let token =
      translation.needsToken ? [Translation.File(path: Translation.tokenFile, text: KeygenCommand.newKey())] : []
    return (translation.passwordFiles + token).map { Translation.File(path: besideOutput($0.path), text: $0.text) }
  }

  private func write(_ yaml: String, to path: String, _ translation: Translation) throws {
    let scripts = translation.scripts
    // Keeping a different file would admit its users, and replacing it would lose them.
    for file in translation.passwordFiles {
      let place = besideOutput(file.path)
      if Files.exists(place), (try? Self.text(of: place)) != file.text {
        throw CommandFailure(
          "\(place) already exists with different contents; password files are never overwritten, even with --force (move it away)",
          exitStatus: 2)
      }
    }
    if !force, let taken = ([path] + scripts.map(\.path)).first(where: Files.exists) {
      throw CommandFailure("\(taken) exists already (add --force to replace it)", exitStatus: 2)
    }
    do throws(SystemError) {
      for file in secrets(translation) where !Files.exists(file.path) {
        let temporary = besideOutput(".afloat-import")
        try Files.remove(temporary)
        try Files.replace(file.path, with: Array(file.text.utf8), mode: 0o600, temporary: temporary)
      }
      // Checks and header rules may hold passwords.
      try Files.replace(path, with: Array(yaml.utf8), mode: 0o640)
      for script in scripts {
        try Files.makeDirectories(String(script.path.reversed().drop { $0 != "/" }.reversed()), mode: 0o755)
        try Files.replace(script.path, with: Array(script.text.utf8), mode: script.isPrivate ? 0o700 : 0o755)
      }
    } catch {
      throw CommandFailure("\(error) (choose another --output)")
    }
  }

  /// The gravest notes come last here, where a terminal still shows them.
  private func report(_ translation: Translation) -> [String] {
    let groups = Note.Kind.allCases.map { kind in translation.notes.filter { $0.kind == kind } }.filter { !$0.isEmpty }
    var lines = Note.report(groups.reversed().flatMap { $0 }) + [""]
    lines += translation.scripts.map {
      output == nil
        ? "The configuration needs the script \($0.path). Run again with --output to write it." : "Wrote \($0.path)."
    }
    for file in translation.passwordFiles {
      lines.append(
        output == nil
          ? "The configuration needs the password file \(file.path). Run again with --output to write it."
          : "The users are in \(besideOutput(file.path)).")
    }
    if translation.needsToken, translation.yaml != nil {
      lines.append(
        output == nil
          ? "Before you start Afloat, run this in the configuration's directory: (umask 077; afloat keygen > \(Translation.tokenFile))"
          : "The dashboard's token is in \(besideOutput(Translation.tokenFile)).")
    }
    let counts = groups.map { "\($0.count) \($0[0].kind.rawValue)" }.joined(separator: ", ")
    return lines + ["Imported \(translation.summary). Notes: \(groups.isEmpty ? "none" : counts)."]
  }
}
