import assert from 'node:assert/strict'
import { SimLogger } from '../base/sim/logger.ts'
import type { Member } from './messages.ts'
import { memberOf } from './testing/group.ts'
import { VoterSetLogger } from './voter-set-logger.ts'

/** Returns the events that a node logs when it starts with voters 1 and 2, which then change. */
function eventsOf(nodeId: number, voters: Member[], outgoing: Member[] = []): unknown[] {
  const logger = new SimLogger()
  const first = [1, 2].map(memberOf)
  const deps = { logger, member: memberOf(nodeId), voters: first }
  new VoterSetLogger(deps, { voters: first, outgoing: [] }).update({ voters, outgoing })
  return logger.lines.map(({ fields }) => fields['event'])
}

describe('raft/voter-set-logger', () => {
  const CHANGED = 'raft.voters_changed'

  it('logs a change once it is complete', () => {
    assert.deepEqual(eventsOf(1, [memberOf(1)], [1, 2].map(memberOf)), [])
    assert.deepEqual(eventsOf(1, [memberOf(1)]), [CHANGED])
  })

  it('tells only a configured voter why it cannot vote', () => {
    assert.deepEqual(eventsOf(3, [memberOf(1)]), [CHANGED])
    assert.deepEqual(eventsOf(2, [memberOf(1)]), [CHANGED, 'raft.not_a_voter'])
    const replaced = [{ nodeId: 2, directoryId: 'other' }]
    assert.deepEqual(eventsOf(2, replaced), [CHANGED, 'raft.voter_directory_changed'])
  })
})
