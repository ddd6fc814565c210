// A table is not emptied while checks that could fill it are under way.

import Control
import Direct
import Primitives
import Testing

struct FallbackTests {
  @Test func aStartWaitsForTheFallbackOnlyIfItIsNeeded() {
    for (state, isComplete) in [(ServerState.up, true), (.down, false)] {
      var scene = Scene(nil)
      scene.fallback = [server(2, .starting)]
      scene.see([server(1, state)])
      #expect(scene.layout.isComplete == isComplete)
      scene.see([server(1, state)], seconds: 10)
      #expect(scene.layout.isComplete)
    }
  }

  @Test func aServerThatMovesFromTheFallbackIntoThePoolKeepsItsPins() {
    var scene = Scene(nil)
    scene.fallback = [server(2)]
    scene.see([server(1)])
    scene.fallback = nil
    scene.changePool(to: [1, 2], seconds: 1)
    scene.see([server(1), server(2, .starting)], seconds: 1, age: 0.01)
    #expect(scene.table?.servers[id(2)] != nil)
  }

  @Test func aRemovedFallbackServesUntilNewServersAreChecked() {
    var scene = Scene(nil)
    scene.fallback = [server(2)]
    scene.see([server(1, .down)])
    scene.fallback = nil
    scene.changePool(to: [3], seconds: 0)
    scene.see([server(1, .down)])
    scene.see([server(3, .starting)], seconds: 1)
    #expect(scene.table?.weights == [id(2): 100])
    scene.see([server(3, .down)], seconds: 1)
    #expect(scene.table?.weights == [:])
  }
}
