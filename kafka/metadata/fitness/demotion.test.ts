import assert from 'node:assert/strict'
import { PROBATION_MS, PROBATION_MS_MAX, RELAPSE_MS } from '../../../base/timings.ts'
import type { Demotion } from '../image/demoted-nodes.ts'
import { failuresOf, observationsOf, type Scene } from '../testing/observations.ts'
import { fittestController, type History, judgeDemotions } from './demotion.ts'

const TERMS = { brokerEpoch: 1, probationMs: PROBATION_MS }
const SLOW: Demotion = { ...TERMS, cause: 'disk', where: '/data', delayMs: 500, peerMs: 1 }
const CUT: Demotion = { ...TERMS, cause: 'link', failure: failuresOf('3>2')[0]! }
const NEW: History = { unwellAtMs: new Map(), earlier: new Map() }

const judge = (scene: Scene, nowMs = 0, history = NEW) =>
  judgeDemotions({ ...observationsOf(scene), nowMs }, history)

describe('kafka/metadata/fitness/demotion', () => {
  const slow = { demoted: { 2: SLOW } }
  const cut = { demoted: { 2: CUT } }
  const choices: readonly (readonly [string, Scene, number[]])[] = [
    ['nobody for a reconnection', { recent: '2>3' }, []],
    ['nobody without a connected majority', { lasting: '1>2 2>3 3>1' }, []],
    ['the node that cannot be called', { lasting: '3>2' }, [2]],
    ['a node that cannot call the controller', { lasting: '2>1' }, [2]],
    ['a fenced node before a serving one', { lasting: '2>3', fenced: [2] }, [2]],
    ['a newcomer before a serving node', { lasting: '2>3', more: { newcomers: [2] } }, [2]],
    ['a demoted node before a fenced one', { ...slow, lasting: '2>3', fenced: [3] }, [2]],
    ['a dedicated controller before a broker', { ...slow, lasting: '3>2', dedicated: [3] }, [3]],
    ['nobody for an unregistered node', { lasting: '2>3', unregistered: [2] }, []],
    ['one broker before two', { nodes: 5, lasting: '2>3 2>4', fenced: [3, 4] }, [2]],
    ['the node whose other link is failing', { lasting: '2>3', recent: '1>2', fenced: [3] }, [2]],
    ['nobody else for a recent failure', { nodes: 5, lasting: '2>3', recent: '4>5' }, [3]],
    ['the same node during a reconnection', { ...cut, lasting: '2>3', recent: '1>3' }, [2]],
    ['a slow node', { disksMs: { 3: 500 } }, [3]],
    ['no slow node if that is disabled', { ...slow, disksMs: { 3: 500 }, thresholdMs: 0 }, []],
    ['a disconnected node even then', { ...cut, thresholdMs: 0 }, [2]],
    ['no broker that has only a fenced peer', { nodes: 2, fenced: [1], disksMs: { 2: 500 } }, []],
    ['no broker beside dedicated controllers', { dedicated: [1, 2], disksMs: { 3: 500 } }, []],
    ['a slow dedicated controller', { dedicated: [1, 2, 3], disksMs: { 3: 500 } }, [3]],
    ['a disconnected node instead of a slow one', { ...slow, lasting: '1>3' }, [3]],
    ['no slow node beside a disconnected one', { lasting: '1>3', disksMs: { 2: 500 } }, [3]],
    ['both among five', { ...cut, nodes: 5, lasting: '3>2', disksMs: { 4: 500 } }, [2, 4]],
    ['a slow node instead of a well one', { ...slow, disksMs: { 3: 500 } }, [3]],
    [
      'a slow node instead of an absent one',
      { ...slow, fenced: [2], disksMs: { 2: null, 3: 500 } },
      [3],
    ],
    ['no slow node instead of an unmeasured one', { ...slow, disksMs: { 2: null, 3: 500 } }, [2]],
    [
      'no slow node instead of a similar one',
      {
        nodes: 6,
        demoted: { 2: SLOW, 3: SLOW },
        fenced: [2, 3],
        disksMs: { 2: 200, 3: 200, 4: 500 },
      },
      [2, 3],
    ],
    [
      'the slower of two for one place',
      { nodes: 5, demoted: { 2: SLOW, 3: SLOW }, lasting: '4>5', disksMs: { 3: 500 } },
      [3, 5],
    ],
    ['no node that is down', { ...slow, fenced: [2], more: { gone: [2] } }, []],
    ['a dead node until it is fenced', { ...slow, more: { gone: [2] } }, [2]],
  ]
  for (const [name, scene, ids] of choices) {
    it(`demotes ${name}`, () => assert.deepEqual([...judge(scene).demotions.keys()].sort(), ids))
  }

  it('gives the reason, and prefers a failed link to slowness', () => {
    assert.deepEqual(judge({ disksMs: { 2: 500 } }).demotions.get(2), SLOW)
    const scene = { nodes: 5, lasting: '2>4 3>2', disksMs: { 2: 500 } }
    assert.deepEqual(judge(scene).demotions.get(2), CUT)
  })

  it('trusts a node once it has been known to be well for its whole probation', () => {
    const setbacks: readonly (readonly [Scene, Scene, boolean])[] = [
      [slow, {}, false],
      [slow, { disksMs: { 2: 60 } }, true],
      [slow, { disksMs: { 2: null } }, true],
      [slow, { demoted: {}, disksMs: { 2: 500 } }, true],
      [cut, { recent: '1>3' }, false],
      [cut, { recent: '2>3' }, true],
      [cut, { lasting: '2>3' }, true],
      [cut, { fenced: [2] }, true],
      [{ ...cut, nodes: 5 }, { lasting: '2>3 4>3' }, false],
    ]
    for (const [scene, setback, isRestarted] of setbacks) {
      const history = judge({ ...scene, ...setback }, 1000, judge(scene))
      const endMs = PROBATION_MS + (isRestarted ? 1000 : 0)
      const sizes = [endMs - 1, endMs].map((nowMs) => judge(scene, nowMs, history).demotions.size)
      assert.deepEqual(sizes, [1, 0], JSON.stringify(setback))
    }
  })

  it('doubles the probation of a process that relapses, up to a limit', () => {
    const after = (last: Partial<typeof TERMS>, nowMs: number, newcomers: number[] = []) => {
      const { earlier } = judge(slow)
      const history = { ...NEW, earlier: new Map([[2, { ...earlier.get(2)!, ...last }]]) }
      const { demotions } = judge({ lasting: '3>2', more: { newcomers } }, nowMs, history)
      return demotions.get(2)!.probationMs
    }
    assert.equal(after({}, RELAPSE_MS - 1), 2 * PROBATION_MS)
    assert.equal(after({}, RELAPSE_MS), PROBATION_MS)
    assert.equal(after({ brokerEpoch: 0 }, 0, [2]), 1000)
    assert.equal(after({ probationMs: 1000 }, 0), PROBATION_MS)
    assert.equal(after({ probationMs: PROBATION_MS_MAX }, 0), PROBATION_MS_MAX)
  })

  it('chooses a trusted controller that can be called and has the longest log', () => {
    const chosen = (scene: Scene, ...outside: number[]) =>
      fittestController(observationsOf(scene), outside)
    assert.equal(chosen({}), 1)
    assert.equal(chosen({ demoted: { 1: SLOW } }), 3)
    assert.equal(chosen({ fenced: [3] }, 1), 2)
    assert.equal(chosen({ fenced: [2, 3], lasting: '3>2' }, 1), 1)
    assert.equal(chosen({ fenced: [2, 3], lasting: '2>1' }, 1), 2)
    assert.equal(chosen({ fenced: [2, 3], lasting: '2>1 1>2' }, 1), 1)
    assert.equal(chosen({ lasting: '3>1' }, 3), 2)
  })

  it('demotes a second slow node among five, although the first is slower', () => {
    const { demotions } = judge({ ...slow, nodes: 5, disksMs: { 2: 900, 3: 500 } })
    assert.deepEqual([...demotions.keys()], [2, 3])
  })

  it('demotes a node for a single write that hangs', () => {
    const reports = new Map(observationsOf({}).reports)
    const report = reports.get(2)!
    reports.set(2, { ...report, disks: [{ ...report.disks[0]!, pendingMs: 2000 }] })
    assert.deepEqual([...judge({ more: { reports } }).demotions.keys()], [2])
  })
})
