import assert from 'node:assert/strict'
import { SESSION_MS } from '../../../base/timings.ts'
import { observationsOf, type Scene } from '../testing/observations.ts'
import { isTooEarly, judgeSessions } from './fencing.ts'

interface Sessions extends Scene {
  readonly nowMs?: number
  /** The time of each broker's last heartbeat. */
  readonly heard?: Readonly<Record<number, number>>
  readonly dead?: readonly number[]
}

function observe({ nowMs = SESSION_MS, heard = {}, dead = [], ...scene }: Sessions) {
  const seen = { ...observationsOf(scene), nowMs }
  for (const [id, atMs] of Object.entries(heard))
    seen.liveness.heard({ id: Number(id), epoch: 1 }, 1, 0, atMs)
  for (const id of dead) seen.liveness.died({ id, epoch: 1 }, nowMs)
  return seen
}

const fenced = (scene: Sessions, ownEpoch = 1) => [
  ...judgeSessions(observe(scene), ownEpoch).keys(),
]

describe('kafka/metadata/fitness/fencing', () => {
  it('fences a broker that is silent or dead, and gives the reason', () => {
    const seen = observe({ nodes: 5, fenced: [5], heard: { 2: 1000, 3: 1000 }, dead: [3] })
    assert.deepEqual(Object.fromEntries(judgeSessions(seen, 1)), {
      3: 'process exited',
      4: 'session timeout',
    })
  })

  it("fences only an earlier process of the controller's own broker", () => {
    const heard = { 2: 1000, 3: 1000 }
    assert.deepEqual([fenced({ heard }), fenced({ heard }, 2)], [[], [1]])
  })

  it('spares a running majority for a while if the controller does not hear it', () => {
    assert.deepEqual(fenced({}), [])
    assert.deepEqual(fenced({ heard: { 2: 500 } }), [])
    assert.deepEqual(fenced({ heard: { 2: 700 } }), [3])
    assert.deepEqual(fenced({ nowMs: 5 * SESSION_MS }), [2, 3])
    assert.deepEqual(fenced({ dead: [2] }), [2, 3])
    assert.deepEqual(fenced({ more: { processes: new Map([[2, 'newer']]) } }), [2, 3])
    assert.deepEqual(fenced({ nodes: 5, lasting: '4>5' }), [5])
    const links = { running: [1, 2, 3, 4], failures: [], lasting: [] }
    assert.deepEqual(fenced({ nodes: 5, more: { links } }), [5])
  })

  it('waits while the rest of an ISR may have failed too', () => {
    const waits = (scene: Sessions) => isTooEarly(observe({ isr: [2, 3], ...scene }), [3])
    assert.equal(waits({ nowMs: 0 }), true)
    assert.equal(waits({ heard: { 2: 500 } }), true)
    assert.equal(waits({ heard: { 2: 700 } }), false)
    assert.equal(waits({ heard: { 2: 700 }, isr: [1, 2, 3] }), false)
    assert.equal(waits({ heard: { 2: 700 }, dead: [3] }), false)
    assert.equal(waits({ heard: { 2: 700 }, dead: [3], more: { processes: new Map() } }), true)
    for (const scene of [{ isr: [3] }, { isr: [2] }, { fenced: [2] }]) assert.ok(!waits(scene))
  })
})
