/** The format of the file that describes a cluster: its types and its JSON Schema. */
import { OPERATIONS, PATTERNS, RESOURCES } from '../../base/security/acls.ts'
import type { QuotaEntity } from '../../libraries/client/admin/types.ts'
import { type Grant, PURPOSE_NAMES, PURPOSES } from './grants.ts'

export type Values = Readonly<Record<string, string>>
export type Limits = Readonly<Record<string, number>>

export interface TopicEntry {
  readonly partitions?: number
  readonly replicas?: number
  readonly settings?: Values
}

export interface RoleEntry {
  readonly grants?: readonly Grant[]
}

export interface UserEntry extends RoleEntry {
  /** False for a user who authenticates with a certificate or a token. */
  readonly password?: boolean
  readonly roles?: readonly string[]
}

export interface QuotaEntry extends QuotaEntity {
  readonly limits: Limits
}

export interface ClusterFile {
  readonly settings?: Values
  readonly topics?: Readonly<Record<string, TopicEntry>>
  readonly queues?: Readonly<Record<string, TopicEntry>>
  readonly roles?: Readonly<Record<string, RoleEntry>>
  readonly users?: Readonly<Record<string, UserEntry>>
  readonly quotas?: readonly QuotaEntry[]
}

const NAME = { type: 'string', minLength: 1 }
const COUNT = { type: 'integer', minimum: 1, maximum: 0x7fff_ffff }
const listOf = (items: object) => ({ type: 'array', items })
const objectOf = (properties: object, required: string[] = []) => ({
  type: 'object',
  properties,
  required,
  additionalProperties: false,
})
const mapOf = (description: string, additionalProperties: object) => ({
  description,
  type: 'object',
  propertyNames: NAME,
  additionalProperties,
})
const settingsOf = (description: string) =>
  mapOf(description, { type: ['string', 'number', 'boolean'] })

const TOPIC = objectOf({
  partitions: { ...COUNT, description: 'Default: num.partitions. It can only grow.' },
  replicas: { ...COUNT, maximum: 0x7fff, description: 'Default: default.replication.factor.' },
  settings: settingsOf("The topic's own settings. Any other is removed."),
})

const OPERATION_LIST = { ...listOf({ enum: Object.keys(OPERATIONS) }), minItems: 1 }
const PLAIN_GRANT = {
  ...objectOf(
    {
      allow: OPERATION_LIST,
      deny: OPERATION_LIST,
      resource: { enum: Object.keys(RESOURCES) },
      name: { ...NAME, description: 'Not for the cluster. A name that ends in * is a prefix.' },
      pattern: { enum: Object.keys(PATTERNS) },
      host: NAME,
    },
    ['resource'],
  ),
  allOf: [
    { anyOf: [{ required: ['allow'] }, { required: ['deny'] }] },
    { if: { properties: { resource: { const: 'cluster' } } }, else: { required: ['name'] } },
    // A denial of `*.cards` would match no topic. With `pattern`, such a name is intended.
    { if: { required: ['pattern'] }, else: { properties: { name: { pattern: '^[^*]*\\*?$' } } } },
  ],
}

/** Each purpose is tried in turn, so that an error concerns the one that the grant names. */
const GRANT = PURPOSE_NAMES.reduceRight<object>((otherwise, name) => {
  const { description, fields } = PURPOSES[name]
  const entries = Object.entries<string>(fields)
  const properties = entries.map(([field, kind]) => [field, kind === 'list' ? listOf(NAME) : NAME])
  const required = entries.flatMap(([field, kind]) => (kind === 'required' ? field : []))
  const own = { [name]: { ...NAME, description }, ...Object.fromEntries(properties) }
  return {
    if: { type: 'object', required: [name] },
    // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema
    then: objectOf(own, required),
    else: otherwise,
  }
}, PLAIN_GRANT)
const GRANTS = listOf({ $ref: '#/definitions/grant' })
const ENTITY = { type: ['string', 'null'], description: 'null stands for the default.' }

export const CLUSTER_FILE_SCHEMA = {
  $schema: 'http://json-schema.org/draft-07/schema#',
  title: 'A cluster file for odradek apply',
  ...objectOf({
    settings: settingsOf('The dynamic settings of the cluster. Any other is removed.'),
    topics: mapOf('Topics by name.', { $ref: '#/definitions/topic' }),
    queues: mapOf('Job queues by name.', { $ref: '#/definitions/topic' }),
    roles: mapOf('Roles by name.', objectOf({ grants: GRANTS })),
    users: mapOf(
      'Users by name.',
      objectOf({
        password: { type: 'boolean', description: 'false for a certificate or a token.' },
        roles: listOf(NAME),
        grants: GRANTS,
      }),
    ),
    quotas: listOf({
      ...objectOf(
        {
          user: ENTITY,
          clientId: ENTITY,
          ip: ENTITY,
          limits: mapOf('Such as producer_byte_rate.', { type: 'number', exclusiveMinimum: 0 }),
        },
        ['limits'],
      ),
      minProperties: 2,
    }),
  }),
  definitions: { topic: TOPIC, grant: GRANT },
}

/** Adapts a production cluster's file to a local cluster, which may have fewer brokers. */
export function fitted(file: ClusterFile, brokers: number): ClusterFile {
  const fit = (entries: ClusterFile['topics'] = {}) =>
    Object.fromEntries(
      Object.entries(entries).map(([name, entry]) => {
        return [name, (entry.replicas ?? 0) > brokers ? { ...entry, replicas: brokers } : entry]
      }),
    )
  const { 'default.replication.factor': replicas, ...others } = file.settings ?? {}
  return {
    ...file,
    ...(Number(replicas) > brokers && { settings: others }),
    topics: fit(file.topics),
    queues: fit(file.queues),
  }
}
