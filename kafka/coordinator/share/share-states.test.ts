import assert from 'node:assert/strict'
import { SimClock } from '../../../base/sim/clock.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, NONE } from '../../../base/wire/errors.ts'
import type { CoordinatorLog } from '../log.ts'
import { Timers } from '../timers.ts'
import { DELETE, INITIALIZE, operation, READ, type StateOperation, WRITE } from './operations.ts'
import { shareStateRecords } from './records.ts'
import { ShareStates } from './share-states.ts'
import { ACKNOWLEDGED } from './state-batches.ts'

const KEY = { groupId: 'workers', topicId: 'BHJLm_MOSfSN-ix-hyUAjw', partition: 0 }
const OPTIONS = { updatesPerSnapshot: 500, pruneIntervalMs: 1000, writeTimeoutMs: 1000 }

/** Returns a function that decides an operation and replays its records through their codec. */
function coordinator() {
  const clock = new SimClock(new Scheduler())
  const port = { partition: 0, epoch: 0, timers: new Timers(clock), apply() {}, sweep() {} }
  const states = new ShareStates({ clock, options: OPTIONS, hasTopic: () => true }, port)
  const log = { logEndOffset: 0 }
  states.attach(log as CoordinatorLog)
  return (kind: number, fields: Partial<StateOperation> = {}) => {
    const { records, response } = states.decide(operation(kind, KEY, fields))
    for (const { key, value } of records.map(shareStateRecords.encode)) {
      states.replay(shareStateRecords.decode(key, value)!)
      log.logEndOffset++
    }
    return response
  }
}

function accepted(firstOffset: number, lastOffset: number) {
  const state = { deliveryState: ACKNOWLEDGED, deliveryCount: 1, dueMs: 0, cause: 0, holder: '' }
  return [{ firstOffset, lastOffset, ...state }]
}

describe('kafka/coordinator/share/share-states', () => {
  it('forgets offsets that an unclean election truncated, and fences the old leader', () => {
    for (const [endOffset, startOffset, batches] of [
      [25, 10, accepted(20, 24)],
      [5, 5, []],
    ] as const) {
      const ask = coordinator()
      const { stateEpoch } = ask(INITIALIZE, { startOffset: 0 })
      ask(READ, { stateEpoch, leaderEpoch: 0, endOffset: 0 })
      const write = { stateEpoch, leaderEpoch: 0, startOffset: 10, batches: accepted(20, 29) }
      assert.equal(ask(WRITE, write).errorCode, NONE)
      const read = ask(READ, { stateEpoch, leaderEpoch: 1, previousLeaderEpoch: 0, endOffset })
      assert.deepEqual([read.startOffset, read.batches], [startOffset, batches])
      assert.equal(ask(WRITE, write).errorCode, FENCED_LEADER_EPOCH)
    }
  })

  it('rejects a late write or deletion for a state that has been created again', () => {
    const ask = coordinator()
    const { stateEpoch } = ask(INITIALIZE)
    ask(DELETE, { stateEpoch })
    ask(INITIALIZE)
    assert.equal(ask(WRITE, { stateEpoch, startOffset: 9 }).errorCode, FENCED_STATE_EPOCH)
    assert.equal(ask(DELETE, { stateEpoch }).errorCode, FENCED_STATE_EPOCH)
  })
})
