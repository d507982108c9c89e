/** Implements `client.admin`: it validates arguments, and calls the operations of this folder. */

import { messageOf, UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import type { Random } from '../../../base/random.ts'
import {
  type AclFilter,
  ANY,
  aclWords,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
  type Acl as WireAcl,
} from '../../../base/security/acls.ts'
import { UNKNOWN_TOPIC_OR_PARTITION } from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { decoded } from '../consume/decode.ts'
import { ClientError, hasCode } from '../errors.ts'
import type { ConsumedRecord } from '../fetcher.ts'
import { between, checkFlags, list, offsetSpecOf, oneOf, text } from '../options/values.ts'
import { expectTopic, type Topic } from '../topics/topic.ts'
import type { RecordHandler } from '../types.ts'
import { addAcls, findAcls, removeAcls } from './acls.ts'
import { createBackup, listBackups, restoreBackup, verifyBackup } from './backups.ts'
import { alterConfigs, readConfigs } from './configs.ts'
import { replayDeadLetters } from './dead-letters.ts'
import { deleteGroup, describeGroup, findShareGroup, groupsOfNode } from './groups.ts'
import { abortHanging, findHanging } from './hanging.ts'
import { groupLag } from './lag.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { applyWholeReset, type Group, groupOffsets, planReset } from './offsets.ts'
import { alterQuotas, listQuotas } from './quotas.ts'
import { partitionHealth, runElections } from './replicas.ts'
import { type AdminRequests, remoteRequests } from './requests.ts'
import {
  createTopics,
  deleteTopic,
  describeTopic,
  growTopic,
  listTopics,
  readMetadata,
  untilDropped,
  untilLed,
} from './topics.ts'
import { abortTransaction, describeTransaction, transactionsOfNode } from './transactions.ts'
import type {
  Acl,
  Admin,
  ConfigChanges,
  ConfigResource,
  CreateTopicsOptions,
  HangingFilter,
  NewTopic,
  OffsetChange,
  PartitionLag,
  ReplayOptions,
  ResetOptions,
  TopicName,
} from './types.ts'
import { deleteUser, listUsers, setPassword } from './users.ts'

const CREATE_OPTIONS: OptionNames<CreateTopicsOptions> = {
  partitions: true,
  replicationFactor: true,
  configs: true,
  ifNotExists: true,
}
const TOPIC_OPTIONS: OptionNames<NewTopic> = {
  name: true,
  partitions: true,
  replicationFactor: true,
  configs: true,
}
const RESET_OPTIONS: OptionNames<ResetOptions> = {
  to: true,
  topic: true,
  partitions: true,
  dryRun: true,
}
const ACL_FIELDS: OptionNames<Acl> = {
  principal: true,
  operation: true,
  resource: true,
  name: true,
  pattern: true,
  permission: true,
  host: true,
}
const HANGING_FIELDS: OptionNames<HangingFilter> = {
  topic: true,
  partition: true,
  producerId: true,
  startOffset: true,
}
/** `Function.length` does not count an argument that has a default. */
const WITH_DEFAULT_ARGUMENT: readonly (keyof Admin)[] = [
  'createTopics',
  'deleteTopics',
  'electLeaders',
  'listAcls',
  'findHangingTransactions',
  'abortHangingTransactions',
  'replayDeadLetters',
  'createBackup',
  'restoreBackup',
  'verifyBackup',
]
type AnyHandler = RecordHandler<unknown, unknown>
const INT16_MAX = 0x7fff

export function adminOf(cluster: Cluster, random: Random): Admin {
  const requests = remoteRequests(cluster)
  return withoutExtraOptions({
    ...topicMethods(requests),
    ...groupMethods(requests),
    ...settingMethods(requests),
    ...transactionMethods(requests),
    ...userMethods(requests, random),
    ...backupMethods(requests),
    listGroupLag: async (group) => lagOf(cluster, text('group', group)),
    replayDeadLetters: async (queue: TopicName, options: ReplayOptions<AnyHandler> = {}) => {
      if (options?.handler !== undefined) expectTopic('replayDeadLetters() with a handler', queue)
      const decode = (record: ConsumedRecord) => decoded(record, queue as Topic<unknown, unknown>)
      return replayDeadLetters(cluster, nameOf(queue), options, {
        decode,
        payloadOf: ({ value }) => value,
        contextOf: () => ({}),
      })
    },
  })
}

/** Rejects options for a method that takes none, because one such as `dryRun` would be ignored. */
function withoutExtraOptions(admin: Admin): Admin {
  const methods = Object.entries(admin) as [keyof Admin, (...given: unknown[]) => unknown][]
  const checkedMethods = methods.map(([name, method]) => {
    const count = method.length + Number(WITH_DEFAULT_ARGUMENT.includes(name))
    const isOptions = (one: unknown) => typeof one === 'object' && !Array.isArray(one)
    const call = async (...given: unknown[]) => {
      if (given.slice(count).some(isOptions)) throw new UserError(`${name}() takes no more options`)
      return method(...given)
    }
    return [name, call]
  })
  return Object.fromEntries(checkedMethods) as Admin
}

function topicMethods(requests: AdminRequests) {
  return {
    createTopics: (topics, options = {}) => createNamedTopics(requests, topics, options),
    async deleteTopics(topics, options = {}) {
      checkOptionNames('deleteTopics()', options, { ifExists: true })
      checkFlags(options, 'ifExists')
      for (const name of list('topics', topics).map(nameOf)) {
        try {
          await untilDropped(requests, [await deleteTopic(requests, name)])
        } catch (error) {
          if (!options.ifExists || !hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) throw error
        }
      }
    },
    listTopics: () => listTopics(requests),
    describeTopic: async (topic) => describeTopic(requests, nameOf(topic)),
    async createPartitions(topic, total) {
      await growTopic(requests, nameOf(topic), between('the number of partitions', total, 1))
      await untilLed(requests, nameOf(topic), total)
    },
    listOffsets: async (topic) => lookUpRanges(requests, nameOf(topic)),
    describePartitionHealth: () => partitionHealth(requests),
    async electLeaders(options = {}) {
      checkOptionNames('electLeaders()', options, { partitions: true, unclean: true })
      checkFlags(options, 'unclean')
      const { partitions, unclean = false } = options
      const selected =
        partitions === undefined
          ? null
          : list('partitions', partitions).map((one) => ({
              topic: text('a topic name', one?.topic),
              partition: between('a partition', one.partition, 0),
            }))
      return runElections(requests, selected, unclean)
    },
  } satisfies Partial<Admin>
}

function groupMethods(requests: AdminRequests) {
  return {
    async listGroups() {
      const found = await fromAllNodes(requests, (nodeId) => groupsOfNode(requests, nodeId))
      const groups = new Map(
        found.map(({ listing }) => [
          listing.name,
          { ...listing, type: listing.type.toLowerCase() },
        ]),
      )
      return [...groups.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    },
    describeGroup: async (group) => describeGroup(requests, text('group', group)),
    async deleteGroups(groups) {
      for (const group of list('groups', groups)) await deleteGroup(requests, text('group', group))
    },
    async listGroupOffsets(group) {
      const offsets = await groupOffsets(requests, await groupOf(requests, group))
      return offsets.filter(({ offset }) => offset >= 0)
    },
    resetOffsets: (group, options) => resetOffsets(requests, group, options),
  } satisfies Partial<Admin>
}

function settingMethods(requests: AdminRequests) {
  return {
    describeConfigs: async (resource) =>
      Object.fromEntries(await readConfigs(requests, await resourceOf(requests, resource))),
    async alterConfigs(resource, changes) {
      checkConfigs(changes, true)
      await alterConfigs(requests, await resourceOf(requests, resource), changes)
    },
    async listAcls(filter = {}) {
      return (await findAcls(requests, [filterOf(filter)])).map(aclWords) as Required<Acl>[]
    },
    createAcls: async (acls) => addAcls(requests, list('acls', acls).map(aclOf)),
    deleteAcls: async (acls) => removeAcls(requests, list('acls', acls).map(aclOf)),
  } satisfies Partial<Admin>
}

function transactionMethods(requests: AdminRequests) {
  return {
    listTransactions: () => fromAllNodes(requests, (id) => transactionsOfNode(requests, id, {})),
    describeTransaction: async (id) => describeTransaction(requests, text('transactionalId', id)),
    abortTransaction: async (id) => abortTransaction(requests, text('transactionalId', id)),
    findHangingTransactions: async (filter = {}) => findHanging(requests, hangingFilterOf(filter)),
    async abortHangingTransactions(filter = {}) {
      const search = await findHanging(requests, hangingFilterOf(filter))
      for (const one of search.hanging) await abortHanging(requests, one)
      return search
    },
  } satisfies Partial<Admin>
}

function userMethods(requests: AdminRequests, random: Random) {
  return {
    listUsers: () => listUsers(requests),
    async setPassword(user, password) {
      // The message of `text` would show a password of the wrong type.
      if (typeof password !== 'string' || password === '') {
        throw new UserError('a password must be a string that is not empty')
      }
      await setPassword(requests, random, text('user', user), password)
    },
    deleteUser: async (user) => deleteUser(requests, text('user', user)),
    listQuotas: () => listQuotas(requests),
    async alterQuotas(entity, changes) {
      checkOptionNames('a quota entity', entity, { user: true, clientId: true, ip: true })
      for (const [field, name] of Object.entries(entity)) if (name != null) text(field, name)
      for (const [name, value] of Object.entries(changes)) {
        if (value === null || Number.isFinite(value)) continue
        throw new UserError(`${name} must be a number or null, not ${String(value)}`)
      }
      await alterQuotas(requests, entity, changes)
    },
  } satisfies Partial<Admin>
}

function backupMethods(requests: AdminRequests) {
  return {
    listBackups: () => listBackups(requests),
    async createBackup(options = {}) {
      checkOptionNames('createBackup()', options, { full: true, onProgress: true })
      checkFlags(options, 'full')
      return createBackup(requests, options)
    },
    async restoreBackup(options = {}) {
      const names = { id: true, topics: true, as: true, configs: true, onProgress: true } as const
      const flags = { dryRun: true, allowExpired: true, allowOpen: true } as const
      checkOptionNames('restoreBackup()', options, { ...names, ...flags })
      if (options.as !== undefined) text('as', options.as)
      checkConfigs(options.configs ?? {}, false)
      checkFlags(options, 'dryRun', 'allowExpired', 'allowOpen')
      if (options.id !== undefined) text('id', options.id)
      const topics = options.topics === undefined ? undefined : list('topics', options.topics)
      return restoreBackup(requests, { ...options, topics: topics?.map(nameOf) })
    },
    async verifyBackup(options = {}) {
      checkOptionNames('verifyBackup()', options, { id: true, onProgress: true })
      if (options.id !== undefined) text('id', options.id)
      return verifyBackup(requests, options)
    },
  } satisfies Partial<Admin>
}

function fromAllNodes<T>(
  requests: AdminRequests,
  ask: (nodeId: number) => Promise<T[]>,
): Promise<T[]> {
  return requests.retried(async () => {
    const { brokers } = await readMetadata(requests, [])
    return (await Promise.all(brokers.map(({ nodeId }) => ask(nodeId)))).flat()
  })
}

function hangingFilterOf(filter: HangingFilter): HangingFilter {
  checkOptionNames('a filter', filter, HANGING_FIELDS)
  const { topic, ...numbers } = filter
  if (topic !== undefined) text('topic', topic)
  else if (numbers.partition !== undefined) throw new UserError('partition requires topic')
  for (const [name, value] of Object.entries(numbers)) {
    if (value !== undefined) between(name, value, 0, Number.MAX_SAFE_INTEGER)
  }
  return filter
}

async function createNamedTopics(
  requests: AdminRequests,
  topics: readonly TopicName[],
  options: CreateTopicsOptions,
): Promise<string[]> {
  checkOptionNames('createTopics()', options, CREATE_OPTIONS)
  checkFlags(options, 'ifNotExists')
  const { ifNotExists, ...common } = options
  checkShape(common)
  const shaped = list('topics', topics).map((topic): NewTopic => {
    const name = nameOf(topic)
    // The result of topic() has its codecs too.
    const { key: _key, value: _value, ...own } = Object(typeof topic === 'object' ? topic : {})
    checkOptionNames(`topic ${name}`, own, TOPIC_OPTIONS)
    checkShape(own)
    const { partitions = common.partitions, replicationFactor = common.replicationFactor } = own
    return { name, partitions, replicationFactor, configs: { ...common.configs, ...own.configs } }
  })
  const wanted = [...new Map(shaped.map((one) => [JSON.stringify(one), one])).values()]
  const names = new Set<string>()
  for (const { name } of wanted) {
    if (names.has(name)) throw new UserError(`topic ${name} is listed twice with different options`)
    names.add(name)
  }
  const created = await createTopics(requests, wanted, { ifNotExists })
  return created.map(({ name }) => name)
}

function checkShape({ partitions, replicationFactor, configs = {} }: CreateTopicsOptions): void {
  checkConfigs(configs, false)
  if (partitions !== undefined) between('partitions', partitions, 1)
  if (replicationFactor !== undefined) between('replicationFactor', replicationFactor, 1, INT16_MAX)
}

async function resetOffsets(
  requests: AdminRequests,
  name: string,
  options: ResetOptions,
): Promise<OffsetChange[]> {
  checkOptionNames('resetOffsets()', options, RESET_OPTIONS)
  checkFlags(options, 'dryRun')
  const { to, topic, partitions, dryRun } = options
  if (partitions !== undefined && topic === undefined)
    throw new UserError('partitions requires topic')
  for (const partition of list('partitions', partitions ?? [])) between('a partition', partition, 0)
  const isShift = typeof to === 'object' && to !== null && 'shift' in to
  if (isShift) checkOptionNames('to', to, { shift: true })
  const limit = Number.MAX_SAFE_INTEGER
  const target = isShift
    ? { shift: between('shift', to.shift, -limit, limit) }
    : offsetSpecOf('to', to)
  const group = await groupOf(requests, name)
  const selection = topic === undefined ? undefined : [{ topic: nameOf(topic), partitions }]
  const steps = await planReset(
    requests,
    name,
    await groupOffsets(requests, group),
    target,
    selection,
  )
  if (steps.length === 0)
    throw new UserError(`group ${name} has no offsets to reset; specify a topic`, 1, {
      code: 'missing',
    })
  if (!dryRun) await applyWholeReset(requests, group, steps)
  return steps.map((step) => ({
    topic: step.topic,
    partition: step.partition,
    offset: step.next,
    previousOffset: step.current,
  }))
}

async function lagOf(cluster: Cluster, group: string): Promise<PartitionLag[]> {
  const { type, members } = await describeGroup(remoteRequests(cluster), group)
  if (type === 'share') {
    throw new UserError(`${group} is a share group; use the counts() of its queue instead`)
  }
  const assigned = members.flatMap(({ assignment }) => assignment)
  return groupLag(
    cluster,
    group,
    assigned.map(({ topic, partition }) => `${topic}:${partition}`),
  )
}

async function groupOf(requests: AdminRequests, name: string): Promise<Group> {
  return { name, isShare: (await findShareGroup(requests, text('group', name))) !== undefined }
}

function nameOf(topic: TopicName): string {
  return text('a topic name', typeof topic === 'object' ? topic?.name : topic)
}

function checkConfigs(configs: ConfigChanges, allowsNull: boolean): void {
  if (typeof configs !== 'object' || configs === null || Symbol.iterator in configs)
    throw new UserError("the settings must be an object such as { 'retention.ms': 60000 }")
  for (const [name, value] of Object.entries(configs)) {
    // An array of strings is written as a list with commas.
    if (['string', 'number', 'boolean'].includes(typeof value) || Array.isArray(value)) continue
    if (value === null && allowsNull) continue
    throw new UserError(`${name} must be a string, a number or a boolean, not ${messageOf(value)}`)
  }
}

/** A request to a broker that is not in the cluster would be retried like an outage. */
async function liveBroker(requests: AdminRequests, id: number): Promise<number> {
  const { brokers } = await requests.retried(() => readMetadata(requests, []))
  const ids = brokers.map(({ nodeId }) => nodeId).sort((a, b) => a - b)
  if (ids.includes(id)) return id
  const message = `broker ${id} does not exist or is down; the live brokers are ${ids.join(', ')}`
  throw new ClientError('unreachable', message, { isFinal: true })
}

async function resourceOf(
  requests: AdminRequests,
  resource: ConfigResource,
): Promise<ConfigResource> {
  checkOptionNames('a resource', resource, { topic: true, group: true, broker: true })
  if (Object.keys(resource).length !== 1)
    throw new UserError('a resource has exactly one of topic, group and broker')
  if ('broker' in resource)
    return { broker: await liveBroker(requests, between('broker', resource.broker, 0)) }
  return 'topic' in resource
    ? { topic: nameOf(resource.topic) }
    : { group: text('group', resource.group) }
}

type GivenAcl = { readonly [K in keyof Acl]?: Acl[K] | undefined }

function filterOf(filter: GivenAcl): AclFilter {
  checkOptionNames('an ACL', filter, ACL_FIELDS)
  const code = (field: keyof Acl, codes: Readonly<Record<string, number>>) => {
    const word = filter[field]
    return word === undefined ? ANY : codes[oneOf(field, word, Object.keys(codes))]!
  }
  return {
    principal: filter.principal ?? null,
    host: filter.host ?? null,
    resourceName: filter.name ?? null,
    resourceType: code('resource', RESOURCES),
    patternType: code('pattern', PATTERNS),
    operation: code('operation', OPERATIONS),
    permissionType: code('permission', PERMISSIONS),
  }
}

function aclOf(acl: GivenAcl): WireAcl {
  checkOptionNames('an ACL', acl, ACL_FIELDS)
  const { pattern = 'literal', permission = 'allow', host = WILDCARD } = acl
  for (const field of ['principal', 'operation', 'resource', 'name'] as const)
    text(field, acl[field])
  return filterOf({ ...acl, pattern, permission, host }) as WireAcl
}
