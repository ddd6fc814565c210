// Fuzzes the verdicts on the replies of Redis, Sentinels, SQL databases and name servers: no reply traps them or garbles a log.

internal import Health

@_cdecl("fuzz_checks")
public func fuzzCheckReplies(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let reply = Array(UnsafeBufferPointer(start: data, count: size))
  var outcomes: [CheckOutcome?] = [DNSReply.outcome(of: reply[...], to: [0xaf, 0x10], name: nil, took: "")]
  for role in [DatabaseRole.galeraNode, .mysqlPrimary, .postgresqlPrimary] {
    outcomes.append(role.outcome(of: reply[...], took: ""))
  }
  for subject in [RedisQuestion.Subject.life, .role, .master("m", hosts: ["192.0.2.21"], port: 6379)] {
    for password in [nil, "secret"] {
      outcomes.append(RedisQuestion(subject, password: password).outcome(of: reply, took: ""))
    }
  }
  for case let outcome? in outcomes {
    switch outcome {
    case .success(let words), .failure(let words), .replica(let words), .deposed(let words):
      precondition(words.utf8.count < 400 && words.utf8.allSatisfy { (32..<127).contains($0) })
    case .silence, .notMade: preconditionFailure("a reply counts as none")
    }
  }
  return 0
}
