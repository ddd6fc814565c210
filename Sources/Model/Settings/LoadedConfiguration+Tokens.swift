// The files of `api.token`: one word each, for their owner's eyes only. No message quotes their content.

extension LoadedConfiguration {
  private static let tokenLengths = 16...512

  mutating func loadTokens(besides file: String, mayLack: Bool, read: ReadFile) -> [Problem] {
    var problems: [Problem] = []
    for (index, named) in (configuration.api.token + configuration.api.readToken).enumerated() {
      let path = Self.resolve(named.path, besides: file)
      let making = "(umask 077; afloat keygen > \(path))"
      do throws(FileFault) {
        let contents = try read(path, 4096)
        guard contents.mode & 0o077 == 0 else {
          let mode = String(contents.mode & 0o7777, radix: 8)
          problems.append(
            Problem(named.position, "the token \(path) can be read by others (mode \(mode))", "run chmod 600 \(path)"))
          continue
        }
        let words = ((try? FileText.decode(contents.bytes)) ?? "").utf8.split { $0 <= 32 }.map { Array($0) }
        if let fault = fault(ofToken: words) {
          // The file may hold another secret, so the remedy never overwrites it.
          let remedy = "create a token with `(umask 077; afloat keygen > NEW_FILE)`, and use that file here"
          problems.append(Problem(named.position, "the token \(path) \(fault)", remedy))
        }
        if index < configuration.api.token.count {
          apiTokens += words
        } else if words.contains(where: apiTokens.contains) {
          problems.append(
            Problem(
              named.position, "the token \(path) equals api.token, so it is not read-only",
              "give api.read_token a different token"))
        } else {
          apiReadTokens += words
        }
      } catch {
        if error.isAbsent, mayLack {
          absentKeys.append(path)
        } else {
          let remedy = error.isAbsent ? "create it with `\(making)`" : nil
          problems.append(Problem(named.position, "cannot read the token \(path): \(error.cause)", remedy))
        }
      }
    }
    return problems
  }

  private func fault(ofToken words: [[UInt8]]) -> String? {
    guard words.count == 1, Self.tokenLengths.contains(words[0].count), words[0].allSatisfy({ $0 < 127 }) else {
      return "is not one word of \(Self.tokenLengths.lowerBound) to \(Self.tokenLengths.upperBound) ASCII characters"
    }
    guard let key = ClusterKey.parse(words[0]), keys.contains(key) else { return nil }
    return "is the cluster's key, which must not be given to API clients"
  }
}
