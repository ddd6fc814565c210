// One question to Redis, Valkey or a Sentinel behind an optional login, and the verdict on the reply (RESP2).

package struct RedisQuestion: Equatable, Sendable {
  package enum Subject: Equatable, Sendable {
    case life
    case role
    /// Whether a Sentinel has the master of this name at that port, and at one of these addresses or host names.
    case master(String, hosts: [String], port: UInt16)
  }

  private let subject: Subject
  private let user: String?
  private let password: String?

  package init(_ subject: Subject, user: String? = nil, password: String? = nil) {
    (self.subject, self.user, self.password) = (subject, user, password)
  }

  package var message: [UInt8] {
    let question: [String] =
      switch subject {
      case .life: ["PING"]
      case .role: ["INFO", "replication"]
      case .master(let name, _, _): ["SENTINEL", "get-master-addr-by-name", name]
      }
    var text: String = ""
    for command in password == nil ? [question] : [["AUTH", user, password].compactMap { $0 }, question] {
      text += "*\(command.count)\r\n"
      for word in command { text += "$\(word.utf8.count)\r\n\(word)\r\n" }
    }
    return Array(text.utf8)
  }

  /// Nil while more of the reply is needed. A Sentinel that names another master gives `deposed` with that address.
  package func outcome(of reply: [UInt8], took: String) -> CheckOutcome? {
    var rest: ArraySlice<UInt8> = reply[...]
    if password != nil {
      guard let line: ArraySlice<UInt8> = Self.takeLine(&rest) else { return nil }
      guard line.elementsEqual("+OK".utf8) else { return refusal(line) }
    }
    guard let line: ArraySlice<UInt8> = Self.takeLine(&rest) else { return nil }
    switch subject {
    case .life: return line.elementsEqual("+PONG".utf8) ? .success("answered in \(took)") : refusal(line)
    case .role:
      guard line.first == UInt8(ascii: "$"), let count = UInt32(Excerpt.of(line.dropFirst())) else {
        return refusal(line)
      }
      return rest.count < Int(count) + 2 ? nil : role(in: rest.prefix(Int(count)), took: took)
    case .master(let name, let hosts, let port):
      if line.elementsEqual("*-1".utf8) { return .failure("it does not know the master \(name)") }
      guard line.elementsEqual("*2".utf8) else { return refusal(line) }
      // Each of the two words follows a line with its length.
      let words: [String] = (0..<4).compactMap { _ in Self.takeLine(&rest).map { Excerpt.of($0) } }
      guard words.count == 4 else { return nil }
      return hosts.contains(words[1].lowercased()) && UInt16(words[3]) == port
        ? .success("") : .deposed("\(words[1]):\(words[3])")
    }
  }

  private func role(in info: ArraySlice<UInt8>, took: String) -> CheckOutcome {
    switch info.value(of: "role") {
    case "master": return .success("master in \(took)")
    case "slave", "replica":
      let words: String =
        "it is a replica of \(info.value(of: "master_host") ?? "?"):\(info.value(of: "master_port") ?? "?")"
      return info.value(of: "master_link_status") == "up"
        ? .replica(words) : .deposed("\(words), but has no link to it")
    default: return refusal(info)
    }
  }

  private func refusal(_ line: ArraySlice<UInt8>) -> CheckOutcome {
    let isError: Bool = line.first == UInt8(ascii: "-")
    let words: String = Excerpt.of(line.dropFirst(isError ? 1 : 0), hiding: [ArraySlice((password ?? "").utf8)])
    return .failure("\(isError ? "redis says" : "unexpected response"): \(words)")
  }

  /// Nil until the line is complete.
  private static func takeLine(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard let end: Int = rest.firstIndex(of: 10) else { return nil }
    let line: ArraySlice<UInt8> = rest[..<end]
    rest = rest[(end + 1)...]
    return line.last == 13 ? line.dropLast() : line
  }
}
