// The timing of a configured check, for the rules of rise and fall.

package import Control
package import Health

extension HealthSettings {
  package init(_ check: HealthCheckConfiguration) {
    self.init(
      every: check.every, fast: check.fast, down: check.down, rise: max(1, check.rise), fall: max(1, check.fall))
  }
}
