// Tells a lasting shortage from a single refusal or a burst. Workers note each refusal, and the main thread reads the result.

internal import Control
internal import Primitives
internal import Synchronization

final class ShortageTracker: Sendable {
  /// `slot` is the listener's or the pool's, if the kind has one. So the slots bound the table.
  struct Key: Hashable {
    let kind: Shortage.Kind
    var slot: Int = 0
  }

  /// Refusals without a long pause between them.
  private struct Episode {
    let first: Instant
    var last: Instant
    var count: Int = 0
    var limit: Int = 0
  }

  /// An episode is a shortage once it has this many refusals, over this long.
  private static let smallestCount: Int = 5
  private static let shortestSpan: TimeSpan = .seconds(3)
  /// It ends an episode.
  private static let longestPause: TimeSpan = .seconds(30)

  private let episodes: Mutex<[Key: Episode]> = Mutex([:])

  @inline(never)
  func note(_ kind: Shortage.Kind, slot: Int = 0, limit: Int = 0, now: Instant) {
    let key: Key = Key(kind: kind, slot: slot)
    episodes.withLock { episodes in
      var episode: Episode = episodes[key] ?? Episode(first: now, last: now)
      if now - episode.last >= Self.longestPause { episode = Episode(first: now, last: now) }
      (episode.last, episode.count, episode.limit) = (max(episode.last, now), episode.count + 1, limit)
      episodes[key] = episode
    }
  }

  /// The limit of each shortage. One shows for as long again as it has lasted, so a short one ends before it raises an alert.
  func current(now: Instant) -> [Key: Int] {
    episodes.withLock { episodes in
      guard !episodes.isEmpty else { return [:] }
      episodes = episodes.filter { now - $0.value.last < Self.longestPause }
      return episodes.compactMapValues { episode in
        let span: TimeSpan = episode.last - episode.first
        return episode.count >= Self.smallestCount && span >= Self.shortestSpan && now - episode.last < span
          ? episode.limit : nil
      }
    }
  }
}
