// The directives of a message's Cache-Control lines. Parsers disagree about separators and quotes, so every word counts that any of
// them might take for a directive. A doubt costs only a copy.

internal import HTTP1

struct CacheDirectives {
  /// `private` or `no-store`.
  private(set) var prohibition: Text?
  /// A directive that forbids stale use.
  private(set) var revalidation: Text?
  /// Some directives are not separated by commas, or a comma stands within quotes.
  private(set) var isAmbiguous: Bool = false
  // In seconds. The least value counts, and an unreadable one is 0.
  private(set) var sharedMaxAge: Int64?
  private(set) var staleIfError: Int64?
  private(set) var maxAge: Int64?
  private var saysPublic: Bool = false

  /// The response says `public`, or has a lifetime. Applications write `max-age=0` to keep a page out of caches.
  var callsPublic: Bool { !isAmbiguous && (saysPublic || max(sharedMaxAge ?? maxAge ?? 0, staleIfError ?? 0) > 0) }

  /// The age in seconds at which a copy may no longer replace an error (RFC 5861).
  var largestAge: Int64? { staleIfError.map { $0 + (sharedMaxAge ?? maxAge ?? 0) } }

  mutating func read(_ value: Text, isForCDN: Bool = false) {
    var rest: Text = value
    while !rest.isEmpty {
      let directive: Text = rest.take(upTo: ",")
      if directive.contains(where: Self.separates) || directive.count(where: { $0 == UInt8(ascii: "\"") }) % 2 == 1 {
        isAmbiguous = true
      }
      var words: Slice<Text> = directive[...]
      while !words.isEmpty {
        let word: Slice<Text> = words.prefix { !Self.separates($0) }
        // For CDNs, these two permit a copy.
        let permits: Bool = word.first == UInt8(ascii: "!") || NameList.equal(Text(rebasing: word), "no-store-remote")
        if !(isForCDN && permits) { take(Text(rebasing: word)) }
        words = words.dropFirst(word.count + 1)
      }
    }
  }

  private mutating func take(_ word: Text) {
    func limit(_ known: Int64?, _ digits: Text) -> Int64 { min(known ?? .max, Copy.seconds(digits)) }
    var argument: Text = word
    let name: Text = argument.take(upTo: "=")
    if NameList.equal(word, "public") {
      saysPublic = true
    } else if NameList.equal(name, "max-age") {
      maxAge = limit(maxAge, argument)
    } else if NameList.equal(name, "s-maxage") {
      sharedMaxAge = limit(sharedMaxAge, argument)
    } else if NameList.equal(name, "stale-if-error") {
      staleIfError = limit(staleIfError, argument)
      if staleIfError == 0 { revalidation = revalidation ?? word }
    }
    prohibition = prohibition ?? Self.find("private", in: word) ?? Self.find("no-store", in: word)
    revalidation =
      revalidation ?? Self.find("no-cache", in: word) ?? Self.find("must-revalidate", in: word)
      ?? Self.find("proxy-revalidate", in: word)
  }

  private static func separates(_ byte: UInt8) -> Bool { byte <= 32 || byte == UInt8(ascii: ";") }

  private static func find(_ directive: StaticString, in word: Text) -> Text? {
    let wanted: Text = Text(directive)
    var start: Int = 0
    while start + wanted.count <= word.count {
      if NameList.begins(Text(rebasing: word[start...]), withLowercase: wanted) { return wanted }
      start += 1
    }
    return nil
  }
}
