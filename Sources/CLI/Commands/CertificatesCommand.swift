// `afloat certificates` – names, issuer, end and renewal of every certificate in use.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct CertificatesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "certificates",
    abstract: "Show the certificates: names, issuer, expiry, and the node that renews them.",
    discussion: "Certificates with an error come first, then those that expire next.")

  @Argument(help: "Only the certificates that cover this host, or belong to this listener or pool.")
  var name: String?

  @Flag(help: "List every certificate, not only the first \(Views.usualCertificateCount).")
  var all = false

  @Flag(help: "Print the CA certificate of the API (with `api.tls: auto`), for use with `curl --cacert` or Prometheus.")
  var ca = false

  @Option(help: ArgumentHelp("Order a new certificate for this entry of `acme.names` now.", valueName: "name"))
  var renew: String?

  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if renew != nil, name != nil || all || ca { throw ValidationError("--renew takes one name, without --all or --ca") }
  }

  func run() throws {
    if let renew {
      _ = try connection.client().ask(Endpoints.renewCertificate, APIRenewalRequest(name: renew, by: Operator.name))
      let text = "requested a new certificate for \(renew); `afloat certificates` shows the progress\n"
      Terminal.write(connection.json ? try JSONLine.text(NoBody()) : text)
      return
    }
    if ca { return try connection.show(Endpoints.authority) { $1.pem } }
    guard let name else {
      return try connection.show(Endpoints.certificates) { $0.certificates($1, all: all) }
    }
    let forms = APICertificate.names(covering: name.lowercased())
    let found = try connection.client().get(Endpoints.certificates).filter {
      $0.listener == name || $0.pool == name || $0.names.contains(where: forms.contains)
    }
    guard !found.isEmpty else {
      throw CommandFailure(
        Words.printable("no certificate covers \(name) (run `afloat certificates --all` to list all certificates)"))
    }
    Terminal.write(connection.json ? try JSONLine.text(found) : connection.views.certificates(found, all: all))
  }
}
