/** Lists, describes, creates, configures and deletes topics. */

import { UserError } from '../../base/errors.ts'
import type { Operation } from '../../base/security/acls.ts'
import { counted } from '../../base/units.ts'
import { replicationFactorOf } from '../../base/wire/replication-factor.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { describeTopic } from '../../kafka/config/describe.ts'
import { overridesOf, RESOURCE, type TopicImage } from '../../kafka/metadata/image/image.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import * as admin from '../../libraries/client/admin/topics.ts'
import type { PartitionDetail, Setting, TopicDetail, TopicSummary } from '../api/cluster.ts'
import type { Change } from '../api/common.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { invalidRequest, planOutdated } from '../server/errors.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import { GROUP_SUMMARIES } from './group-queries.ts'
import { absentCoordinators } from './groups.ts'
import { int64Of, numberOf, pageOf, searchFor, sumOf } from './lists.ts'
import { type LogSizes, logSizes } from './log-sizes.ts'
import { HEALTH_ORDER, minIsrOf, placementOf, topicValue } from './placement.ts'
import type { RateCache, Rates } from './rates.ts'
import { deletionText, previewOf, type Settings, withPlainNumbers } from './topic-settings.ts'
import { nodeUnion, type UserCluster } from './user-cluster.ts'

export function topicHandlers(rates: RateCache): Handlers {
  return {
    topics: (request, { cluster }) => listTopics(request, cluster, rates),
    topic: ({ topic }, { cluster }) => describe(cluster.topic(topic), cluster, rates),
    createTopic,
    configureTopic,
    growTopic,
    deleteTopic,
  }
}

async function listTopics(
  request: RequestOf<'topics'>,
  cluster: UserCluster,
  rateCache: RateCache,
): Promise<ResponseOf<'topics'>> {
  const { sort = 'name', internal = false } = request
  const [rates, sizes] = await Promise.all([rateCache.read(), logSizes(cluster, null)])
  const isWanted = searchFor(request)
  const summaries = [...cluster.image.topics.values()]
    .filter(({ name }) => (internal || !isInternalTopic(name)) && isWanted(name))
    .filter(({ name }) => cluster.permissions.allows('describe', 'topic', name))
    .map((topic) => summaryOf(topic, cluster, rates, sizes))
  const keyOf = (one: TopicSummary) =>
    sort === 'records' || sort === 'offsets' || sort === 'sizeBytes'
      ? numberOf(one[sort])
      : one[sort]
  return {
    ...pageOf(summaries, request, ({ name }) => name, keyOf),
    unreachableNodes: nodeUnion(rates.unreachableNodes, sizes.unreachableNodes),
  }
}

function summaryOf(
  { name, id, partitions }: TopicImage,
  cluster: UserCluster,
  rates: Rates,
  sizes: LogSizes,
): TopicSummary {
  const minIsr = minIsrOf(cluster, name)
  const worst = partitions.reduce((rank, partition) => {
    const { health } = placementOf(cluster.image, partition, minIsr, rates)
    return Math.max(rank, HEALTH_ORDER.indexOf(health))
  }, 0)
  const logs = partitions.map(({ index }) => sizes.of(name, index))
  const flows = partitions.map((partition) => rates.of(name, partition))
  const offsets = int64Of(sumOf(logs.map((log) => log && log.endOffset - log.startOffset)))
  const cleanupPolicy = topicValue(cluster, name, 'cleanup.policy')
  const seesSettings = cluster.permissions.allows('describeConfigs', 'topic', name)
  return {
    name,
    id,
    isInternal: isInternalTopic(name),
    partitionCount: partitions.length,
    replicationFactor: partitions[0] === undefined ? 0 : replicationFactorOf(partitions[0]),
    health: HEALTH_ORDER[worst]!,
    cleanupPolicy: seesSettings ? cleanupPolicy : null,
    offsets,
    records: cleanupPolicy.includes('compact') ? null : offsets,
    sizeBytes: int64Of(sumOf(logs.map((log) => log?.sizeBytes))),
    recordsPerSecond: sumOf(flows.map((flow) => flow.recordsPerSecond)),
    bytesPerSecond: sumOf(flows.map((flow) => flow.bytesPerSecond)),
  }
}

async function describe(
  topic: TopicImage,
  cluster: UserCluster,
  rateCache: RateCache,
): Promise<TopicDetail> {
  const { name } = topic
  const [rates, sizes, groups] = await Promise.all([
    rateCache.read(),
    logSizes(cluster, name),
    cluster.askAll(GROUP_SUMMARIES, { topic: name, groups: null, measuresLag: true }),
  ])
  const minIsr = minIsrOf(cluster, name)
  const partitions = topic.partitions.map((state): PartitionDetail => {
    const log = sizes.of(name, state.index)
    return {
      ...placementOf(cluster.image, state, minIsr, rates),
      leaderEpoch: state.leaderEpoch,
      startOffset: int64Of(log?.startOffset),
      endOffset: int64Of(log?.endOffset),
      lastStableOffset: int64Of(log?.lastStableOffset),
      sizeBytes: int64Of(log?.sizeBytes),
      ...rates.of(name, state),
    }
  })
  const may = (operation: Operation) => cluster.permissions.allows(operation, 'topic', name)
  const consumers = [...groups.results.values()].flatMap(({ summaries }) => summaries)
  return {
    ...summaryOf(topic, cluster, rates, sizes),
    partitions,
    settings: may('describeConfigs') ? settingsOf(cluster, name) : null,
    consumers: pageOf(consumers, { limit: consumers.length }, ({ group }) => group).items,
    omittedConsumers:
      [...groups.results.values()].reduce((sum, { omitted = 0 }) => sum + omitted, 0) || undefined,
    allowed: {
      read: may('read'),
      write: may('write'),
      alter: may('alter'),
      configure: may('alterConfigs'),
      delete: may('delete'),
    },
    unreachableNodes: nodeUnion(
      rates.unreachableNodes,
      sizes.unreachableNodes,
      groups.unreachableNodes,
      absentCoordinators(cluster, groups.results.values()),
    ),
  }
}

function settingsOf({ image, node }: UserCluster, topic: string): Setting[] {
  const overrides = overridesOf(image, RESOURCE.topic, topic)
  return describeTopic(overrides, node.member.settings(), null)
    .map(({ name, value }) => ({ name, value, isDefault: !overrides.has(name) }))
    .sort((a, b) => a.name.localeCompare(b.name))
}

const settingOptions = (settings: Settings): string[] =>
  settings.flatMap(({ name, value }) =>
    value === null ? ['-d', name] : ['-c', `${name}=${value}`],
  )

async function createTopic(
  request: RequestOf<'createTopic'>,
  { cluster }: ApiContext,
): Promise<Change> {
  const { topic: name, partitionCount, replicationFactor, dryRun = false } = request
  const configs = withPlainNumbers(request.settings ?? []).filter(({ value }) => value !== null)
  const settings = Object.fromEntries(configs.map((one) => [one.name, one.value!]))
  const topic = { name, partitions: partitionCount, replicationFactor, configs: settings }
  const options = { validateOnly: dryRun }
  const result = (await admin.createTopics(adminRequests(cluster), [topic], options))[0]!
  // The response has the counts only if the user may describe the topic's settings.
  const shape =
    result.partitions < 0
      ? ''
      : ` with ${counted(result.partitions, 'partition')} and replication factor ` +
        `${result.replicationFactor}`
  return {
    isApplied: !dryRun,
    summary: `Create topic ${name}${shape}.`,
    command: cluster.command(
      'topic create',
      [name],
      [
        ...(partitionCount === undefined ? [] : ['-p', String(partitionCount)]),
        ...(replicationFactor === undefined ? [] : ['-r', String(replicationFactor)]),
        ...settingOptions(configs),
      ],
    ),
  }
}

async function configureTopic(
  { topic, settings: given, dryRun = false }: RequestOf<'configureTopic'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'configureTopic'>> {
  if (given.length === 0) throw invalidRequest('`settings` must name at least one setting')
  const settings = withPlainNumbers(given)
  const values = Object.fromEntries(settings.map(({ name, value }) => [name, value]))
  // The dry run checks the values and the permission, which the preview relies on.
  await alterConfigs(adminRequests(cluster), { topic }, values, true)
  const preview = await previewOf(cluster, topic, settings)
  if (!dryRun) await alterConfigs(adminRequests(cluster), { topic }, values, false)
  const names = settings.map(({ name }) => name).join(', ')
  return {
    isApplied: !dryRun,
    summary: `Change ${names} of topic ${topic}.${deletionText(preview)}`,
    command: cluster.command('topic alter', [topic], settingOptions(settings)),
    ...preview,
  }
}

async function growTopic(
  { topic, partitionCount, dryRun = false }: RequestOf<'growTopic'>,
  { cluster }: ApiContext,
): Promise<Change> {
  const { length } = cluster.topic(topic, 'alter').partitions
  if (isInternalTopic(topic)) {
    throw invalidRequest(`Topic ${topic} is internal, and its partition count must not change`)
  }
  await admin.growTopic(adminRequests(cluster), topic, partitionCount, dryRun).catch((error) => {
    throw error instanceof UserError ? invalidRequest(error.message) : error
  })
  return {
    isApplied: !dryRun,
    summary: `Increase the partitions of topic ${topic} from ${length} to ${partitionCount}.`,
    command: cluster.command('topic alter', [topic], ['-p', String(partitionCount)]),
  }
}

async function deleteTopic(
  { topic: name, plan, dryRun = false }: RequestOf<'deleteTopic'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'deleteTopic'>> {
  const { id: topicId, partitions } = cluster.topic(name, 'delete')
  if (topicId !== (plan?.topicId ?? topicId)) throw planOutdated(`Topic ${name} has been recreated`)
  if (isInternalTopic(name)) {
    throw invalidRequest(`Topic ${name} is internal, and cannot be deleted over HTTP`)
  }
  const requests = adminRequests(cluster)
  if (!dryRun) await admin.untilDropped(requests, [await admin.deleteTopic(requests, name)])
  const size = counted(partitions.length, 'partition')
  return {
    isApplied: !dryRun,
    summary: `Delete topic ${name} and all records in its ${size}.`,
    command: cluster.command('topic delete', [name]),
    plan: { topicId },
  }
}
