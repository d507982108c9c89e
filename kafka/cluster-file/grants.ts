/** The purposes that a grant can name, and the ACLs that each needs, also for the manual. */
import {
  type Acl,
  CLUSTER_NAME,
  OPERATIONS,
  type Operation,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  type Resource,
  WILDCARD,
} from '../../base/security/acls.ts'
import { ROLE } from '../../base/security/authorizer.ts'

/** In `name`, each word in capitals stands for the value of a field: `NAME` for the purpose's. */
type Need = readonly [resource: Resource, name: string, ...operations: Operation[]]

interface Purpose {
  readonly description: string
  /** The further fields of the grant. Without a value, a field takes the purpose's, or is empty. */
  readonly fields: Readonly<Record<string, 'required' | 'same' | 'list'>>
  readonly needs: readonly Need[]
  /** The name of a need that a prefix does not get, because it would cover the other topics too. */
  readonly exact?: string
}

export const PURPOSES = {
  produce: {
    description: 'Send records to a topic',
    fields: { transactions: 'list' },
    needs: [
      ['topic', 'NAME', 'write', 'describeConfigs'],
      ['transactionalId', 'TRANSACTIONS', 'write'],
    ],
  },
  read: {
    description: 'Read a topic without a group, as `read`, `table`, `feed` and `sql` do',
    fields: {},
    needs: [['topic', 'NAME', 'read', 'describeConfigs']],
  },
  consume: {
    description: 'Read a topic as a member of a group',
    fields: { group: 'required' },
    needs: [
      ['topic', 'NAME', 'read', 'describeConfigs'],
      ['group', 'GROUP', 'read', 'describeConfigs'],
    ],
  },
  add: {
    description: 'Add and cancel the jobs and schedules of a queue, and read their outcomes',
    fields: {},
    needs: [['topic', 'NAME', 'write', 'describeConfigs']],
  },
  work: {
    description: 'Run the workers of a queue',
    fields: { group: 'same' },
    needs: [
      ['topic', 'NAME', 'read', 'describeConfigs'],
      ['group', 'GROUP', 'read', 'alterConfigs'],
      ['topic', 'NAME.dlq', 'create', 'write', 'describeConfigs'],
      // A queue that already has this topic keeps it.
      ['topic', 'dlq.NAME', 'create', 'write', 'describeConfigs'],
    ],
  },
  inspect: {
    description: 'Count the jobs of a queue, and list its dead letters unless the name is a prefix',
    fields: { group: 'same' },
    exact: 'NAME.dlq',
    needs: [
      ['topic', 'NAME', 'describe'],
      ['group', 'GROUP', 'describe', 'describeConfigs'],
      ['group', 'GROUP.replay.*', 'describe'],
      ['topic', 'NAME.dlq', 'read'],
      ['topic', 'dlq.NAME', 'read'],
    ],
  },
  operate: {
    description: 'Inspect and pause a queue, cancel jobs, and replay or discard dead letters',
    fields: { group: 'same' },
    needs: [
      ['topic', 'NAME', 'read', 'write', 'describeConfigs'],
      ['group', 'GROUP', 'describe', 'alterConfigs'],
      ['group', 'GROUP.replay.*', 'read'],
      ['topic', 'NAME.dlq', 'read', 'describeConfigs'],
      ['topic', 'dlq.NAME', 'read', 'describeConfigs'],
    ],
  },
  stream: {
    description: 'Run the stream application of this name',
    fields: { reads: 'list', writes: 'list' },
    needs: [
      ['topic', 'READS', 'read', 'describeConfigs'],
      ['topic', 'WRITES', 'write', 'describeConfigs'],
      ['topic', 'NAME-*', 'create', 'read', 'write', 'delete', 'alterConfigs'],
      ['group', 'NAME', 'read', 'describeConfigs'],
      ['transactionalId', 'NAME-*', 'write'],
    ],
  },
} as const satisfies Record<string, Purpose>

export type PurposeName = keyof typeof PURPOSES
export const PURPOSE_NAMES = Object.keys(PURPOSES) as PurposeName[]

/** ACLs in Kafka's own terms, for what no purpose covers. */
export interface PlainGrant {
  readonly allow?: readonly Operation[]
  readonly deny?: readonly Operation[]
  readonly resource: Resource
  readonly name?: string
  readonly pattern?: keyof typeof PATTERNS
  readonly host?: string
}

export type Grant = PlainGrant | Readonly<Record<string, string | readonly string[]>>

export function aclsOfGrant(principal: string, grant: Grant): Acl[] {
  const purpose = PURPOSE_NAMES.find((name) => name in grant)
  if (purpose === undefined) return aclsOfPlain(principal, grant as PlainGrant)
  const given = grant as Readonly<Record<string, string | readonly string[]>>
  const { fields, needs, exact }: Purpose = PURPOSES[purpose]
  return needs.flatMap(([resource, template, ...allow]) => {
    const [word] = /[A-Z]+/.exec(template)!
    const field = word.toLowerCase()
    const isOwn = word === 'NAME' || (fields[field] === 'same' && given[field] === undefined)
    return [given[isOwn ? purpose : field] ?? []].flat().flatMap((value) => {
      if (template === exact && value.endsWith(WILDCARD)) return []
      // A prefix already covers whatever follows it.
      const name = value.endsWith(WILDCARD)
        ? template.slice(0, template.indexOf(word)) + value
        : template.replace(word, () => value)
      return aclsOfPlain(principal, { resource, allow, name })
    })
  })
}

export const isPrefix = (name: string): boolean => name !== WILDCARD && name.endsWith(WILDCARD)

function aclsOfPlain(principal: string, grant: PlainGrant): Acl[] {
  const { resource, name = CLUSTER_NAME, host = WILDCARD } = grant
  const { pattern = isPrefix(name) ? 'prefixed' : 'literal' } = grant
  return (['allow', 'deny'] as const).flatMap((permission) =>
    (grant[permission] ?? []).map((operation) => ({
      resourceType: RESOURCES[resource],
      resourceName: pattern === 'prefixed' && isPrefix(name) ? name.slice(0, -1) : name,
      patternType: PATTERNS[pattern],
      principal,
      host,
      operation: OPERATIONS[operation],
      permissionType: PERMISSIONS[permission],
    })),
  )
}

export function membership(principal: string, role: string): Acl {
  const name = ROLE + role
  return aclsOfPlain(principal, { resource: 'user', name, pattern: 'literal', allow: ['all'] })[0]!
}
