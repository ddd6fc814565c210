// An entry of a certificate folder that is not served, although it holds a certificate or a key, or may hide some.

internal import Kernel

struct UnservedFile: Equatable, Sendable {
  enum Content: Equatable, Sendable {
    case certificate(CertificateFacts)
    case key
    case folder
    /// It cannot be read, or is in another format than PEM.
    case unknown
  }

  let content: Content
  let fault: CertificateFault

  /// Nil for a file with nothing to serve: authorities, parameters, signing requests, any other text.
  init?(_ source: CertificateSource, _ reader: CredentialReader) {
    let path = source.path
    if source.stamps[0]?.isFolder == true {
      (content, fault) = (.folder, .init("\(path) is not read: \(Self.reason(source).cause)", Self.listing))
      return
    }
    do throws(CertificateFault) {
      let file = try PEMFile(path: path)
      if let facts = try reader.serverCertificate(in: file, path: path) {
        let (cause, remedy) = Self.reason(source, hasKey: !file.keys.isEmpty || !source.keyPaths.isEmpty)
        (content, fault) = (.certificate(facts), .init("\(path) is not served: \(cause)", remedy))
      } else if file.blocks.contains(where: { $0.label == "TRUSTED CERTIFICATE" }) {
        let remedy = "convert it: openssl x509 -in \(path) -out NEW.crt"
        (content, fault) = (
          .unknown, .init("\(path) is not served: it is in OpenSSL's TRUSTED CERTIFICATE format", remedy)
        )
      } else if !file.keys.isEmpty && file.certificates.isEmpty {
        let remedy = "put its certificate into \(CertificateSource.stem(path)).crt, or remove the key file"
        (content, fault) = (.key, .init("\(path) holds a key that no certificate uses", remedy))
      } else {
        return nil
      }
    } catch {
      // The lock files of editors are hidden links that lead nowhere.
      if error.isUnrelated || error.isAbsent && source.exclusion == .hidden { return nil }
      (content, fault) = (.unknown, error)
    }
  }

  private static let listing = "add it to tls.certificates, or remove it"

  private static func reason(_ source: CertificateSource, hasKey: Bool = false) -> (cause: String, remedy: String) {
    switch source.exclusion {
    case .ending: ("its name does not end in .pem, .crt or .cer", "rename it, " + listing)
    case .hidden: ("its name begins with a dot", "rename it, " + listing)
    case .tooDeep: ("it is nested more than \(CertificateSource.maximumDepth) directories deep", listing)
    case .besideCertbot: ("in certbot's directory, only the subdirectory `live/` is read", listing)
    case .besideFullChain:
      (
        "the fullchain file in the same directory is served instead",
        "to serve this file too, move it to a directory of its own"
      )
    case nil where hasKey: ("it looks like a CA certificate, by its name or its key usage", "rename or reissue it")
    case nil: ("it has no key", "append the key, or put it into \(CertificateSource.stem(source.path)).key")
    }
  }
}
