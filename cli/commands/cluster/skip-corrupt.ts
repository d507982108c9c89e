/** odradek partition skip-corrupt */
import type { Command } from 'commander'
import { delay } from '../../../base/clock.ts'
import { UserError } from '../../../base/errors.ts'
import { parseSkipRange, SKIP_RANGES } from '../../../kafka/config/skip-ranges.ts'
import {
  alterConfigs,
  type ListChange,
  readConfigs,
} from '../../../libraries/client/admin/configs.ts'
import { once, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { ClientError, KafkaError } from '../../../libraries/client/errors.ts'
import { brokersOf, registeredNodes } from '../../client/brokers.ts'
import { healthOfNode, type NodeHealth } from '../../client/node-health.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printStatus } from '../../output.ts'

const POLL_MS = 500
/** Each replica has to rewrite a whole segment. */
const WAIT_MS = 60_000

interface SkipOptions extends SharedOptions {
  readonly offsets: string
  readonly yes?: boolean
}

interface TopicPartition {
  readonly topic: string
  readonly index: number
}

interface Target {
  /** The partition as health findings name it. */
  readonly resource: string
  readonly replicas: readonly number[]
  readonly topic: string
  /** The range as it appears in the topic setting. */
  readonly value: string
  readonly range: { readonly fromOffset: number; readonly toOffset: number }
}

export function addSkipCorruptCommand(
  group: Command,
  parse: (text: string) => TopicPartition,
): void {
  withSharedOptions(
    group
      .command('skip-corrupt <partition>')
      .description('Skip corrupt records of TOPIC:INDEX that no replica can repair; they are lost'),
  )
    .requiredOption('--offsets <first-last>', 'The range that `cluster health` reports')
    .option('--yes', 'Do not ask for confirmation')
    .action((text: string, options: SkipOptions) =>
      withCluster(options, (cluster) => skipCorrupt(cluster, parse(text), options)),
    )
}

export async function skipCorrupt(
  cluster: Cluster,
  { topic, index }: TopicPartition,
  { offsets, yes }: Pick<SkipOptions, 'offsets' | 'yes'>,
): Promise<void> {
  const value = `${index}:${/^\d+$/.test(offsets) ? `${offsets}-${offsets}` : offsets}`
  const range = parseSkipRange(value)
  if (range === undefined) {
    throw new UserError(`--offsets must be a range such as 240-259, not '${offsets}'`, EXIT.usage)
  }
  const partitions = (await cluster.metadata([topic])).topics[0]?.partitions ?? []
  const partition = partitions.find(({ partitionIndex }) => partitionIndex === index)
  if (partition === undefined) {
    throw new UserError(`Partition ${topic}:${index} does not exist`, EXIT.notFound)
  }
  for (const line of offlineAdvice(partition, await registeredNodes(cluster))) printStatus(line)
  const noun = offsets.includes('-') ? 'offsets' : 'offset'
  const what = `corrupt records at ${noun} ${offsets} of ${topic}:${index}`
  await ask(`permanently drop the ${what}, unless a replica has a copy?`, yes === true)
  await alterSkipRanges(cluster, topic, 'append', value)
  const resource = `${topic}-${index}`
  const target = { resource, replicas: partition.replicaNodes, range, topic, value }
  const outcome =
    partition.offlineReplicas.length > 0 ? false : await waitForReplicas(cluster, target)
  if (typeof outcome === 'string') {
    await alterSkipRanges(cluster, topic, 'subtract', value)
    throw new UserError(
      `Offsets ${outcome} of ${topic}:${index} are corrupt on every replica, and can only be ` +
        `dropped together: use --offsets ${outcome}`,
    )
  }
  if (outcome) {
    // A range that stayed in the setting would also drop records that become corrupt later.
    await alterSkipRanges(cluster, topic, 'subtract', value)
    printStatus(`No replica has ${what} any more.`)
    return
  }
  printStatus(`Not every replica has confirmed yet that it has dropped the ${what}.`)
  printStatus(`The range stays in ${SKIP_RANGES}. Run this command again later to remove it.`)
}

/** The metadata does not list former replicas, so any other offline node may have kept a copy. */
export function offlineAdvice(
  { replicaNodes, offlineReplicas }: Record<'replicaNodes' | 'offlineReplicas', readonly number[]>,
  nodes: readonly { readonly id: number; readonly isFenced: boolean }[],
): string[] {
  const others = nodes
    .filter(({ id, isFenced }) => isFenced && !replicaNodes.includes(id))
    .map(({ id }) => id)
  const lines: string[] = []
  if (offlineReplicas.length > 0) {
    lines.push(
      `Nothing is dropped until the offline replicas (${offlineReplicas}) are back. ` +
        'If a disk is lost, start its node with an empty directory.',
    )
  }
  if (others.length > 0) {
    lines.push(
      `warning: this does not wait for the offline nodes that are not replicas (${others}). ` +
        'If one of them was a replica before, start it first, because it may have the records.',
    )
  }
  return lines
}

function alterSkipRanges(
  cluster: Cluster,
  topic: string,
  list: ListChange['list'],
  item: string,
): Promise<void> {
  return alterConfigs(remoteRequests(cluster), { topic }, { [SKIP_RANGES]: { list, item } })
}

/**
 * Returns true once no replica reports the range, and false if a replica cannot be asked or still
 * reports it after `WAIT_MS`. Returns the offsets of a loss that the range covers only in part.
 */
async function waitForReplicas(cluster: Cluster, target: Target): Promise<boolean | string> {
  const { clock } = cluster
  const deadlineMs = clock.monotonicMs() + WAIT_MS
  while (clock.monotonicMs() < deadlineMs) {
    await delay(clock, POLL_MS)
    const { brokers } = await brokersOf(cluster)
    const replicas = brokers.filter(({ brokerId }) => target.replicas.includes(brokerId))
    // A replica verifies the range only after it has received the SKIP_RANGES topic setting. Until
    // then, a health report without corruption does not prove that the range was skipped.
    const live = replicas.filter(({ isFenced }) => !isFenced)
    const informed = await Promise.all(live.map((one) => hasSetting(cluster, one.brokerId, target)))
    const nodes = await Promise.all(replicas.map((broker) => healthOfNode(cluster, broker)))
    const checked = nodes.filter(({ status }) => status === 'checked')
    if (checked.length < target.replicas.length) return false
    if (informed.includes(false)) continue
    if (!nodes.some((node) => mayBeCorrupt(node, target))) return true
    const loss = partlyCoveredLoss(nodes, target)
    if (loss !== undefined) return loss
  }
  return false
}

async function hasSetting(cluster: Cluster, nodeId: number, target: Target): Promise<boolean> {
  try {
    const configs = await readConfigs(
      once(remoteRequests(cluster)),
      { topic: target.topic },
      nodeId,
    )
    const ranges = configs.get(SKIP_RANGES)?.value?.split(',') ?? []
    return ranges.some((range) => range.trim() === target.value)
  } catch (error) {
    if (!(error instanceof ClientError || error instanceof KafkaError)) throw error
    return false
  }
}

/** Returns a corrupt range that all replicas report and that `range` covers only in part. */
export function partlyCoveredLoss(
  nodes: readonly NodeHealth[],
  { resource, range }: Pick<Target, 'resource' | 'range'>,
): string | undefined {
  const reported = nodes.map(({ findings }) => {
    const finding = findings.find((one) => {
      return one.kind === 'corrupt-records' && one.resource === resource
    })
    return finding?.offsets.split(',') ?? []
  })
  return reported[0]?.find((listed) => {
    const [first = 0, last = first] = listed.split('-').map(Number)
    const overlaps = first < range.toOffset && last >= range.fromOffset
    const isCovered = first >= range.fromOffset && last < range.toOffset
    return overlaps && !isCovered && reported.every((others) => others.includes(listed))
  })
}

/** A node lists only its first findings, and only the first ranges of each. */
export function mayBeCorrupt(
  { findings, findingCount }: NodeHealth,
  { resource, range }: Pick<Target, 'resource' | 'range'>,
): boolean {
  const corrupt = findings.filter(({ kind }) => kind === 'corrupt-records')
  const finding = corrupt.find((one) => one.resource === resource)
  if (finding === undefined) return corrupt.length > 0 && findingCount > findings.length
  for (const listed of finding.offsets.split(',')) {
    if (listed === '...') return true
    const [first = 0, last = first] = listed.split('-').map(Number)
    if (last >= range.fromOffset) return first < range.toOffset
  }
  return false
}
