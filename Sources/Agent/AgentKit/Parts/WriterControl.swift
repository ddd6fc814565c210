// The capability behind `afloat move` for pools with `balance: one`.

package import APIModel
package import Control

package protocol WriterControl: Sendable {
  /// The steps of the move. Throws `Refusal` if it is impossible.
  func steps(ofMoving pool: PoolConfiguration, to server: String) throws -> [String]
  /// Returns once this node forwards to the new writer. Throws `Refusal`.
  func move(_ pool: PoolConfiguration, _ request: APIMoveRequest) async throws -> APIMoveAnswer
}
