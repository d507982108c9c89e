import assert from 'node:assert/strict'
import type { Partition } from '../../replication/partition.ts'
import type { KeptLog } from './kept-log.ts'
import {
  type DelayedCreation,
  ReplicaSlots,
  type Slot,
  type SlotEvent,
  transition,
} from './replica-slots.ts'

// A slot never looks inside these values.
const partition = { index: 1 } as Partition
const kept = { partition: 2 } as KeptLog
const creation = { index: 3 } as DelayedCreation

type State = Slot['state']
type Type = SlotEvent['type']

const eventOf = (type: Type) => ({ type, partition, kept, creation })

/** The state that each event leads to. */
const RESULTS: Record<Type, Slot> = {
  delay: { state: 'delayed', creation },
  host: { state: 'hosted', partition },
  restart: { state: 'restarting', previous: partition },
  unassign: { state: 'leaving' },
  keep: { state: 'kept', kept },
  strand: { state: 'stranded' },
  vacate: { state: 'vacant' },
}

const STATES: Record<State, { path: Type[]; allowed: Type[] }> = {
  vacant: { path: [], allowed: ['delay', 'host', 'keep', 'strand', 'vacate'] },
  delayed: { path: ['delay'], allowed: ['delay', 'host', 'keep', 'strand', 'vacate'] },
  stranded: { path: ['strand'], allowed: ['delay', 'host', 'keep', 'strand', 'vacate'] },
  hosted: { path: ['host'], allowed: ['restart', 'unassign'] },
  restarting: { path: ['host', 'restart'], allowed: ['delay', 'host', 'keep', 'vacate'] },
  leaving: { path: ['host', 'unassign'], allowed: ['keep', 'vacate'] },
  kept: { path: ['keep'], allowed: ['keep', 'vacate'] },
}

describe('node/replicas/replica-slots', () => {
  for (const [state, { path, allowed }] of Object.entries(STATES)) {
    it(`lets a ${state} replica only ${allowed.join(', ')}`, () => {
      for (const type of Object.keys(RESULTS) as Type[]) {
        const slots = new ReplicaSlots()
        for (const step of path) slots.apply('t', 0, eventOf(step))
        const before = Object.freeze(slots.get('t', 0))
        assert.equal(before.state, state)
        const expected = allowed.includes(type) ? RESULTS[type] : undefined
        assert.deepEqual(transition(before, eventOf(type)), expected, type)

        if (expected === undefined) assert.throws(() => slots.apply('t', 0, eventOf(type)))
        else slots.apply('t', 0, eventOf(type))
        const after = slots.get('t', 0)
        assert.deepEqual(after, expected ?? before)
        assert.deepEqual([...slots.kept.values()], after.state === 'kept' ? [kept] : [])
        assert.deepEqual([...slots.delayed.values()], after.state === 'delayed' ? [creation] : [])
        assert.deepEqual([slots.get('t', 1).state, slots.get('u', 0).state], ['vacant', 'vacant'])
      }
    })
  }
})
