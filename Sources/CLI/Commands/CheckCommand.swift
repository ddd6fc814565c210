// `afloat check` – all errors of a configuration with their places, or a summary of what it means.

internal import ArgumentParser
internal import Certificates
internal import Control
internal import DNSClient
internal import Doctor
internal import Kernel
internal import Settings

struct CheckCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check", abstract: "Check a configuration file.",
    discussion: """
      Prints a summary and exits 0, or every error as FILE:LINE:COLUMN and exits 2. A missing key file is only a warning,
      so that you can check a file on another machine; a key file that exists must be valid. Health check scripts must
      exist, since without them no server of the pool would be up. As with the key file, a missing certificate
      is only a warning. A broken or expired certificate is an error.
      """)

  @Argument(help: ArgumentHelp("The configuration file.", valueName: "file"))
  var file: String = "/etc/afloat/afloat.yaml"

  @Flag(help: "Print as JSON.")
  var json = false

  private struct Report: Encodable {
    struct Fault: Encodable {
      var line: Int
      var column: Int
      var message: String
      var remedy: String?
    }
    var file: String
    var ok: Bool
    var error: String?
    var errors: [Fault] = []
    var warnings: [String] = []
  }

  func run() throws {
    if file == LocalNode.usualConfiguration, !Files.exists(file),
      Files.exists("\(LocalNode.usualStateDirectory)/\(ZoneTerms.keyFile)")
    {
      let words = "\(file) does not exist, which is fine: a server that has joined a zone needs none"
      return Terminal.write(json ? Self.encode(Report(file: file, ok: true, warnings: [words])) : words + "\n")
    }
    do throws(SettingsError) {
      let loaded = try LoadedConfiguration.load(
        path: file, mayLackKeys: true, read: Self.read, networks: NetlinkConnection.ownNetworks
      ) {
        let node = try? $0.nodeName(option: nil, hostname: Host.name)
        $0.omitAbsentSecrets(ifWitness: node, file: file, isPresent: Files.hasContent)
      }
      let configuration = loaded.configuration
      try configuration.refuseUnusable(file: file, program: Files.faultOfProgram, group: Files.faultOfGroup)
      try configuration.refuseVoidAccessRules(file: file)
      try configuration.refuseExposedPrograms(file: file, ProgramOwnership.exposure)
      let ofCertificates = try configuration.checkCertificates(file: file, mayLackFiles: true)
      let update = configuration.needsUpdateSecret ? configuration.dns?.update : nil
      let ofUpdates = update.flatMap(ZoneUpdate.faultOfSecret).map { ["dns.update: \($0)"] } ?? []
      var remarks: [String] = configuration.warnings + ofCertificates + ofUpdates
      remarks += configuration.machineWarnings(
        program: Files.faultOfProgram, folder: Files.faultOfServedFolder, group: Files.faultOfGroup,
        exists: Files.exists)
      remarks +=
        configuration.bindWarnings(NetlinkConnection.ownAddresses())
        + configuration.networkWarnings(NetlinkConnection.ownNetworks())
        + configuration.handoverWarnings(NetlinkConnection.ownNetworks())
        + loaded.absentKeys.map { "the key file \($0) is missing on this machine" }
      remarks += ProgramLook.notes(for: configuration)
      remarks += FenceLook.warnings(for: configuration) + SenderLook.warnings(for: configuration)
      let text = json ? nil : ConfigurationSummary.text(loaded.configuration, file: file, warnings: remarks)
      Terminal.write(text ?? Self.encode(Report(file: file, ok: true, warnings: remarks)))
      return
    } catch {
      if json {
        let faults = error.problems.map {
          Report.Fault(line: $0.position.line, column: $0.position.column, message: $0.message, remedy: $0.remedy)
        }
        Terminal.write(Self.encode(Report(file: file, ok: false, error: error.lines.first, errors: faults)))
      } else {
        Terminal.write(error.lines.map { Words.printable($0) + "\n" }.joined(), toError: true)
        let count = error.problems.count + error.omitted
        Terminal.write("\(Words.printable(file)): \(Words.count(count, "error"))\n", toError: true)
      }
    }
    throw ExitCode(2)
  }

  private static func encode(_ report: Report) -> String {
    (try? JSONLine.text(report)) ?? "\n"
  }

  static func read(_ path: String, _ limit: Int) throws(FileFault) -> FileContents {
    do throws(SystemError) {
      let file = try Files.readWithMode(path, limit: limit)
      return FileContents(bytes: file.bytes, mode: file.mode)
    } catch {
      throw FileFault(cause: error.cause, isAbsent: error.isNoSuchFile)
    }
  }
}
