// A member's failed requests on their way over the channel.

import AgentKit
import Control
import Primitives
import Testing

@testable import Agent

@Suite struct RecentRequestCollectorTests {
  @Test func `shortens a response to one frame, and keeps the request of a quiet route`() throws {
    let errors: [RecordedRequest] = (0..<RecentQuery.largestLimit).map { number in
      var request = RecordedRequest(id: "\(number)", client: IPAddress("192.0.2.1")!, listener: "web")
      (request.unixNanoseconds, request.route) = (Int64(number), number == 0 ? "quiet" : "flood")
      request.path = String(repeating: "%FF", count: 200)
      return request
    }
    let fitted: RecentRequests = try RecentRequestCollector.fitted(RecentRequests(errors: errors))
    let message: ChannelMessage = .answer(id: 1, try ChannelAnswer(encoding: fitted))
    #expect(try MessageCoding.encode(message).count <= ChannelFrame.maximumByteCount)
    #expect(
      (50..<100).contains(fitted.errors.count) && fitted.errors.first?.id == "99" && fitted.errors.last?.id == "0")
  }
}
