import assert from 'node:assert/strict'
import { ReplicaSlots, type Slot, type SlotEvent } from './replica-slots.ts'

type State = Slot['state']
type Type = SlotEvent['type']

// A slot looks only at the epoch inside these values.
const VALUES = { partition: {}, kept: {}, creation: { epoch: 1 }, obstacle: 'missing' }
const eventOf = (type: Type, more = {}) => ({ type, ...VALUES, ...more }) as SlotEvent

/** The result of each event, as the next state and the effects. `-` keeps the state. */
type Results = Record<Type, string | undefined>

const CLAIMED: Results = {
  assign: '- queue-open',
  open: '-',
  settle: '-',
  unassign: '-',
  'remove-topic': '-',
  keep: 'kept',
  vacate: 'unassigned',
  delay: undefined,
  host: undefined,
  restart: undefined,
  strand: undefined,
}
const OPENABLE = { ...CLAIMED, delay: 'delayed log-shortage report-shortage', host: 'hosted' }
const UNCLAIMED = { ...OPENABLE, strand: 'stranded' }
const VACANT = {
  ...UNCLAIMED,
  assign: 'opening queue-open',
  open: 'opening',
  unassign: 'unassigned',
  'remove-topic': 'unassigned',
}
const HOSTED = {
  ...CLAIMED,
  assign: '- update',
  restart: 'restarting close',
  unassign: 'leaving leave',
  'remove-topic': 'leaving close',
  keep: undefined,
  vacate: undefined,
}

const STATES: Record<State, [path: Type[], Results]> = {
  unassigned: [[], VACANT],
  opening: [['assign'], { ...VACANT, settle: 'offline' }],
  offline: [['assign', 'settle'], VACANT],
  delayed: [['delay'], { ...UNCLAIMED, delay: '-' }],
  stranded: [['strand'], UNCLAIMED],
  hosted: [['host'], HOSTED],
  restarting: [['host', 'restart'], { ...OPENABLE, settle: 'offline' }],
  leaving: [['host', 'unassign'], CLAIMED],
  kept: [['keep'], { ...CLAIMED, open: 'opening reinstate-log' }],
}

function resultOf(path: readonly Type[], event: SlotEvent): string {
  const slots = new ReplicaSlots()
  for (const step of path) slots.apply('t', 0, eventOf(step))
  const effects = slots.apply('t', 0, event).map(({ type }) => type)
  const { state } = slots.get('t', 0)
  assert.equal(slots.kept.size, Number(state === 'kept'))
  assert.equal(slots.delayed.size, Number(state === 'delayed'))
  assert.deepEqual([slots.get('t', 1).state, slots.get('u', 0).state], ['unassigned', 'unassigned'])
  return [state, ...effects].join(' ')
}

describe('node/replicas/replica-slots', () => {
  for (const [state, [path, results]] of Object.entries(STATES)) {
    it(`decides each event in the state ${state}`, () => {
      for (const [type, expected] of Object.entries(results)) {
        const apply = () => resultOf(path, eventOf(type as Type))
        if (expected === undefined) assert.throws(apply, /cannot/, type)
        else assert.equal(apply(), expected.replace(/^-/, state), type)
      }
    })
  }

  it('ends a delay only when its own retry has met another obstacle, or is not needed', () => {
    const settle = (more: object) => resultOf(['delay'], eventOf('settle', more))
    assert.equal(settle({ retried: { epoch: 1 } }), 'delayed')
    assert.equal(settle({ retried: VALUES.creation }), 'offline')
    assert.equal(settle({ retried: VALUES.creation, obstacle: undefined }), 'unassigned')
  })
})
