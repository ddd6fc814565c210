// The account key and the checks of an issued certificate. The expected values come from Python's cryptography.

import ACME
import ACMEClient
import Testing

@Suite("Keys and files of ACME") struct KeyAndFileTests {
  let name = "www.example.org"
  let chain = """
    -----BEGIN CERTIFICATE-----
    MIIBgjCCASigAwIBAgIFAIdlQyEwCgYIKoZIzj0EAwIwEzERMA8GA1UEAwwITGFi
    IFJvb3QwHhcNMjcwMTE1MDgwMDAwWhcNMjcwMzAxMDgwMDAwWjAaMRgwFgYDVQQD
    DA93d3cuZXhhbXBsZS5vcmcwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAATN2lwF
    QFBcAeG01zlLMqA3IS9p1XpdyKhbFzBtU2h4uzYbDCx1OEeHE+n61IKMFjLZsgpL
    k5To0O3J6pPf8sgco2IwYDAMBgNVHRMBAf8EAjAAMB8GA1UdIwQYMBaAFN5sPf24
    wvfuOIwE8EuPgc9G+HaeMBoGA1UdEQQTMBGCD3d3dy5leGFtcGxlLm9yZzATBgNV
    HSUEDDAKBggrBgEFBQcDATAKBggqhkjOPQQDAgNIADBFAiEAqch3qVF9dIhfW4LR
    9nj5cs5CBrS8f4EL26iQe+iiYnICIF94wqZ0Zoen4dI+zaEYpUF7/NAwpd1//LKd
    PCNJUmXo
    -----END CERTIFICATE-----

    """
  let key = """
    -----BEGIN PRIVATE KEY-----
    MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgWHmQP3KPSiEZnC73
    FbzwTCouzEb8I8uvk9sQtqQVKcmhRANCAATN2lwFQFBcAeG01zlLMqA3IS9p1Xpd
    yKhbFzBtU2h4uzYbDCx1OEeHE+n61IKMFjLZsgpLk5To0O3J6pPf8sgc
    -----END PRIVATE KEY-----

    """

  @Test("a cluster key gives the same account in every version") func account() {
    #expect(
      AccountKey(seed: AccountKey.seed(from: Array(0..<32))).thumbprint == "PZMQgPa3_eLMrUS6xne93-XRHJkeSP8JuOYcyhEBERE"
    )
  }

  @Test("a file has its dates, and an identifier whose serial number keeps the leading zero") func facts() throws {
    let file = try IssuedFile(name: name, directory: "https://ca.example/dir", chain: chain, key: key)
    #expect(file.certificate.notBefore == 1_800_000_000 && file.certificate.notAfter == 1_803_888_000)
    #expect(file.identifier == "3mw9_bjC9-44jATwS4-Bz0b4dp4.AIdlQyE")
  }

  @Test("a key that comes with the chain does not replace the agent's") func plantedKey() throws {
    let own = try SigningRequest(name: name).key
    #expect(throws: OrderFailure("the certificate does not match the private key")) {
      try IssuedFile(name: name, directory: "", chain: chain + key, key: own)
    }
  }

  @Test("another name, a missing part and an overlong chain are refused") func refusals() {
    #expect(throws: OrderFailure.self) { try IssuedFile(name: "example.org", text: chain + key) }
    for text in ["", chain, key, String(repeating: chain, count: 100) + key] {
      #expect(throws: OrderFailure.self) { try IssuedFile(name: name, text: text) }
    }
  }
}
