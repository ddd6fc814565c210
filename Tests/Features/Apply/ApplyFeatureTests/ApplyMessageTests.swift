// The messages of the first release with `apply`, field by field. Mixed releases run in one cluster, so they must stay readable.

import Apply
import Control
import Foundation
import Testing

@Suite struct `A released message of apply` {
  static let version = """
    {"serial":2,"ancestors":["0011223344556677"],"content":"ab","members":["n1","n2"],"voters":["n1"],
    "watch":{"nanoseconds": 1000000000},"author":"root@n1","time":1798000000,"signature":"cd"}
    """
  static let ballot = #"{"number":3,"node":"n1"}"#
  static let samples = [
    """
    {"state":{"_0":{"committed":\(version),"installed":"cd","failure":"x","ballotNumber":3,"isEdited":false,"isHolder":true}}}
    """,
    """
    {"request":{"_0":{"ballot":\(ballot),"phase":2,"base":\(version),"version":\(version),
    "terms":{"isCheck":false,"isForced":true,"allowsRestart":false,"allowsMissing":false,"isStaged":true}}}}
    """,
    """
    {"response":{"_0":{"ballot":\(ballot),"phase":0,"result":{"done":{}},"accepted":{"ballot":\(ballot),"version":\(version)}}}}
    """,
    """
    {"response":{"_0":{"ballot":\(ballot),"phase":1,"result":{"failed":{"_0":["x"]}},"findings":{"changes":["a"],"warnings":[]}}}}
    """,
    #"{"response":{"_0":{"ballot":\#(ballot),"phase":4,"result":{"pending":{"_0":"x"}}}}}"#,
  ]

  @Test(arguments: samples) func `keeps every field on its way through the channel`(sample: String) throws {
    let message = try JSONDecoder().decode(ApplyMessage.self, from: Data(sample.utf8))
    let received = try MessageCoding.decode(ApplyMessage.self, from: try MessageCoding.encode(message))
    func sorted(_ data: Data) throws -> Data {
      try JSONSerialization.data(withJSONObject: try JSONSerialization.jsonObject(with: data), options: .sortedKeys)
    }
    #expect(try sorted(try JSONEncoder().encode(received)) == sorted(Data(sample.utf8)))
  }
}
