// The pure parts of the room: limits on abuse, priorities, and the health protocol of gRPC.

import HTTP2
import Testing

@Suite struct LimitsAndHealthTests {
  @Test func `resets have a burst and a rate, and a quiet time saves no more than the burst`() {
    var limits = AbuseLimits()
    let allowed = [5, 5, 7, 9_000].map { second in (0..<5_000).count { _ in limits.allowsReset(second: second) } }
    #expect(allowed == [1_000, 0, 66, 1_000])
  }

  @Test func `the grace for late resets covers the running streams, once`() {
    var limits = AbuseLimits()
    let allowed = (0..<2).map { _ in (0..<5_000).count { _ in limits.allowsLateReset(streamCount: 100) } }
    #expect(allowed == [300, 0])
  }

  @Test func `payload pays for eight times its bytes`() {
    var limits = AbuseLimits()
    limits.notePayload(1_000)
    let verdicts = [8 << 20, 8_000, 1].map { limits.allowsReceived($0) }
    #expect(verdicts == [true, true, false])
  }

  @Test(
    "an update of a priority is read leniently",
    arguments: [("u=0", 0, false), ("i, u=7;x", 7, true), ("u=8, i=?0, z", 3, false), ("", 3, false)])
  func update(_ value: String, _ urgency: UInt32, _ isIncremental: Bool) throws {
    let update = try #require(PriorityUpdate([128, 0, 1, 1] + value.utf8))
    #expect(update.stream == 257 && update.urgency == urgency && update.isIncremental == isIncremental)
  }

  @Test func `the question names its service`() {
    #expect(GRPCHealth.request(service: "ab", host: "h").suffix(9) == [0, 0, 0, 0, 4, 10, 2, 97, 98])
    #expect(GRPCHealth.request(service: "", host: "h").suffix(7) == [13, 10, 0, 0, 0, 0, 0])
    let long = GRPCHealth.request(service: String(repeating: "a", count: 255), host: "h")
    #expect(long.dropLast(255).suffix(8) == [0, 0, 0, 1, 2, 10, 255, 1])
  }

  @Test(
    "only SERVING with status 0 passes",
    arguments: [
      ("0", [0, 0, 0, 0, 2, 8, 1], nil), ("0", [0, 0, 0, 0, 2, 8, 2], "NOT_SERVING"),
      ("0", [0, 0, 0, 0, 0], "UNKNOWN"),
      ("14", [0, 0, 0, 0, 2, 8, 1], "gRPC status 14"), (nil, [], "the response is not a gRPC response"),
    ] as [(String?, [UInt8], String?)])
  func verdict(_ status: String?, _ body: [UInt8], _ fault: String?) {
    let answer = "HTTP/1.1 200 OK\r\n" + (status.map { "grpc-status: \($0)\r\n" } ?? "") + "\r\n"
    #expect(GRPCHealth.fault(answer: Array(answer.utf8), body: body) == fault)
  }
}
