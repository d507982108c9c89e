/** Alters user, client ID and IP quotas, and describes them with each kind of filter. */
import { describeClientQuotas } from '../../../base/wire/messages/48-describe-client-quotas.ts'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import { type Side, versionsOf } from './side.ts'

type Entity = readonly (readonly [type: string, name: string | null])[]
type Limit = readonly [key: string, value: number | null]

const RATE = 'producer_byte_rate'
const PERCENT = 'request_percentage'
const OPENED = 'connection_creation_rate'

const ALTERATIONS: Readonly<Record<string, readonly (readonly [Entity, ...Limit[]])[]>> = {
  'a user': [[[['user', 'ann']], [RATE, 1000], [PERCENT, 0.5]]],
  'a client id': [[[['client-id', 'app']], ['consumer_byte_rate', 5]]],
  both: [
    [
      [
        ['user', 'ann'],
        ['client-id', 'app'],
      ],
      ['controller_mutation_rate', 1.5],
    ],
  ],
  defaults: [
    [[['user', null]], [RATE, 1]],
    [[['client-id', null]], [RATE, 2]],
    [
      [
        ['user', null],
        ['client-id', null],
      ],
      [RATE, 3],
    ],
    [[['ip', null]], [OPENED, 4]],
  ],
  'an address': [[[['ip', '10.0.0.1']], [OPENED, 5]]],
  'odd names': [
    [[['user', '<default>']], [RATE, 1]],
    [[['user', 'a,b=c d/é']], [RATE, 1]],
    [[['client-id', '日本語 🦊']], [RATE, 1]],
  ],
  nothing: [],
  'no limits': [[[['user', 'none']]]],
  nobody: [[[], [RATE, 1]]],
  'an unknown type': [[[['team', 'a']], [RATE, 1]]],
  'an empty type': [[[['', 'a']], [RATE, 1]]],
  'an empty name': [[[['user', '']], [RATE, 1]]],
  'an address and a user': [
    [
      [
        ['ip', '10.0.0.1'],
        ['user', 'a'],
      ],
      [OPENED, 1],
    ],
  ],
  'no address': [[[['ip', 'no such host.']], [OPENED, 1]]],
  'a limit of clients for an address': [[[['ip', '10.0.0.1']], [RATE, 1]]],
  'a limit of addresses for a user': [[[['user', 'a']], [OPENED, 1]]],
  'an unknown limit': [[[['user', 'a']], ['no_such', 1]]],
  zero: [[[['user', 'a']], [RATE, 0]]],
  negative: [[[['user', 'a']], [RATE, -5], [PERCENT, -0.1]]],
  'part of a byte': [[[['user', 'a']], [RATE, 1.5]]],
  'too many bytes': [[[['user', 'a']], [RATE, 1e30]]],
  'too many connections': [[[['ip', '10.0.0.1']], [OPENED, 2 ** 31]]],
  'without end': [[[['user', 'a']], [PERCENT, Number.POSITIVE_INFINITY]]],
  'a limit twice': [[[['user', 'a']], [RATE, 1], [RATE, 2]]],
  'one wrong, one right': [
    [[['user', 'wrong']], [RATE, -1]],
    [[['user', 'right']], [RATE, 1]],
  ],
  'one limit wrong, one right': [[[['user', 'half']], [PERCENT, 1], [RATE, -1]]],
  'taken back': [[[['user', 'ann']], [RATE, null]]],
  'taken back though never set': [[[['user', 'ann']], ['consumer_byte_rate', null]]],
  'taken back though unknown': [[[['user', 'ann']], ['no_such', null]]],
}

type Component = readonly [type: string, matchType: number, match: string | null]
const [EXACT, DEFAULT, SPECIFIED] = [0, 1, 2]

const FILTERS: Readonly<Record<string, readonly Component[]>> = {
  all: [],
  'one user': [['user', EXACT, 'ann']],
  'the default user': [['user', DEFAULT, null]],
  users: [['user', SPECIFIED, null]],
  'a user with any client id': [
    ['user', EXACT, 'ann'],
    ['client-id', SPECIFIED, null],
  ],
  addresses: [['ip', SPECIFIED, null]],
  'addresses and users': [
    ['ip', SPECIFIED, null],
    ['user', SPECIFIED, null],
  ],
  'nobody known': [['user', EXACT, 'nobody']],
  'an unknown type': [['team', SPECIFIED, null]],
  'an empty type': [['', SPECIFIED, null]],
  'a type twice': [
    ['user', SPECIFIED, null],
    ['user', DEFAULT, null],
  ],
  'an unknown way to match': [['user', 9, null]],
  'exactly null': [['user', EXACT, null]],
  'a default with a name': [['user', DEFAULT, 'ann']],
}

export async function quotas(side: Side): Promise<void> {
  for (const at of versionsOf(alterClientQuotas)) {
    for (const [label, asked] of Object.entries(ALTERATIONS)) {
      const entries = asked.map(([entity, ...limits]) => ({
        entity: entity.map(([entityType, entityName]) => ({ entityType, entityName })),
        ops: limits.map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
      }))
      await side.ask(`${label}, to validate`, at, { entries, validateOnly: true })
      await side.ask(label, at, { entries, validateOnly: false })
    }
  }
  for (const at of versionsOf(describeClientQuotas)) {
    for (const [label, filter] of Object.entries(FILTERS)) {
      const components = filter.map(([entityType, matchType, match]) => {
        return { entityType, matchType, match }
      })
      for (const strict of [false, true]) {
        await side.ask(`${label}${strict ? ', strictly' : ''}`, at, { components, strict })
      }
    }
  }
  await removeAll(side)
}

/** The default quotas of a few bytes per second would throttle the later scenarios for hours. */
async function removeAll(side: Side): Promise<void> {
  const list = async () =>
    (await side.probe(describeClientQuotas, { components: [], strict: false })).entries ?? []
  const entries = (await list()).map(({ entity, values }) => ({
    entity,
    ops: values.map(({ key }) => ({ key, value: 0, remove: true })),
  }))
  await side.probe(alterClientQuotas, { entries, validateOnly: false })
  await side.until(async () => (await list()).length === 0, 'the removal of all quotas')
}
