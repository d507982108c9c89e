/** odradek consume TOPIC: prints records as lines of text or as JSON. */

import { type Command, Option } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { lookUpRange } from '../../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { mappedBatches } from '../../../libraries/client/consume/record-batches.ts'
import { type GroupPlan, Subscription } from '../../../libraries/client/consume/subscription.ts'
import { ClassicMembership } from '../../../libraries/client/group/classic-membership.ts'
import type { MapEntries } from '../../../libraries/schemas/schema.ts'
import { stableEnds } from '../../client/open-transactions.ts'
import { mapEntriesOption, type RegistryOptions, registryOption } from '../../client/registry.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import {
  checkedRange,
  isWithin,
  sinceOption,
  type TimeOptions,
  type TimeRange,
  untilOption,
} from '../../client/time-range.ts'
import { type Format, printStatus, writeData } from '../../output.ts'
import { type PrintOptions, RecordPrinter } from '../../records/record-printer.ts'

interface ConsumeOptions extends SharedOptions, RegistryOptions, TimeOptions, PrintOptions {
  readonly schema?: boolean
  readonly mapEntries?: MapEntries
  readonly group?: string
  readonly fromBeginning?: boolean
  readonly count?: string
  readonly exit?: boolean
  readonly partition?: string
  readonly offset?: string
  readonly rack?: string
  readonly skipGaps?: boolean
  readonly isolationLevel: string
}

const COMMIT_EVERY_MS = 100
/** How long a rebalance or Ctrl-C waits for standard output to accept the records being written. */
const DRAIN_MS = 30_000
const ROUTINE_EVENTS = ['client.assigned', 'client.revoked']

export function addConsumeCommand(program: Command): void {
  withSharedOptions(
    program.command('consume <topic>').description('Consume records from a topic and print them'),
  )
    .option(
      '-g, --group <name>',
      'Join this consumer group and commit offsets; a new group starts at the beginning',
    )
    .option(
      '--from-beginning',
      'Start at the earliest offset instead of the end; a group resumes at its committed offset',
    )
    .addOption(sinceOption().conflicts(['group', 'fromBeginning', 'offset']))
    .addOption(untilOption().conflicts('group').implies({ exit: true }))
    .option('-n, --count <n>', 'Exit after this many records')
    .option('-e, --exit', 'Exit after reading up to the current end of each partition')
    .addOption(new Option('-p, --partition <n>', 'Read only this partition').conflicts('group'))
    .addOption(
      new Option('--offset <n>', 'Start at this offset (requires --partition)').conflicts([
        'group',
        'fromBeginning',
      ]),
    )
    .addOption(
      new Option(
        '--isolation-level <level>',
        'read_uncommitted includes aborted and open transactions',
      )
        .choices(['read_uncommitted', 'read_committed'])
        .default('read_committed'),
    )
    .option('--skip-gaps', 'Continue after records that were deleted before they were read')
    .option('--base64', 'Print keys and values in base64')
    .option('--null-marker <text>', 'Print this text for a null key or value (default: nothing)')
    .addOption(
      new Option('--raw', 'Print only the values, without a newline after each').conflicts([
        'keys',
        'base64',
        'nullMarker',
      ]),
    )
    .option('-k, --keys', 'Print each key before its value, separated by a tab')
    .option(
      '--rack <name>',
      'Rack of this client (client.rack), for fetching from a follower in that rack',
    )
    .option('--schema', 'Print keys and values that have a registered schema as JSON')
    .addOption(mapEntriesOption())
    .addOption(registryOption())
    .action((topic: string, options: ConsumeOptions) =>
      withCluster(options, (cluster, format) => consume(cluster, topic, options, format)),
    )
}

async function consume(cluster: Cluster, topic: string, options: ConsumeOptions, format: Format) {
  if (options.raw === true && format !== 'text') {
    throw new UserError(`--raw cannot be used with -o ${format}`, EXIT.usage)
  }
  const countMax =
    options.count === undefined ? Number.POSITIVE_INFINITY : wholeNumber(options.count, '--count')
  const decode = options.schema
    ? (await import('../../records/schema-json.ts')).jsonDecoder(cluster, topic, options)
    : undefined
  const range = checkedRange(options, cluster.clock.nowMs())
  const subscription = await subscriptionOf(cluster, topic, options, range)
  const interrupt = () => void subscription.close()
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)
  let count = 0
  const limits = { limit: () => countMax - count, isBounded: options.exit === true }
  const printer = new RecordPrinter(options, format)
  const batches = mappedBatches(subscription, limits, (reader) => {
    if (!isWithin(range, reader)) return undefined
    count++
    return decode ? reader.record() : printer.addCurrent(reader)
  })
  for await (const batch of batches) {
    const decoded = await decode?.(batch.filter((record) => record !== undefined))
    for (const record of decoded ?? []) printer.add(record)
    const data = printer.take()
    // Offsets are committed only for records that were written.
    if (data.length > 0 && !(await writeData(data))) break
  }
}

async function subscriptionOf(
  cluster: Cluster,
  topic: string,
  options: ConsumeOptions,
  { sinceMs }: TimeRange,
) {
  const { group, offset, partition } = options
  if (offset !== undefined && partition === undefined) {
    throw new UserError('--offset requires --partition', EXIT.usage)
  }
  const partitions = partition === undefined ? undefined : [int32(partition, '--partition')]
  if (options.exit === true && options.isolationLevel === 'read_committed') {
    await stableEnds(cluster, topic, partitions)
  }
  const isFromStart =
    options.fromBeginning ?? (group ?? options.since ?? options.until) !== undefined
  // A time in the future has no offset yet.
  const timeMs = Math.min(sinceMs, cluster.clock.nowMs())
  const start = timeMs > 0 ? { timeMs } : isFromStart ? 'earliest' : 'latest'
  return new Subscription(cluster, {
    topics: [topic],
    partitions,
    from: offset === undefined ? start : await placeAt(cluster, topic, partitions![0]!, offset),
    until: options.exit === true ? 'latest' : undefined,
    isolation: options.isolationLevel === 'read_committed' ? 'committed' : 'uncommitted',
    skipGaps: options.skipGaps === true,
    gapRemedy: 'pass --skip-gaps',
    rack: options.rack,
    group: group === undefined ? undefined : groupPlanOf(cluster, group, topic),
    drainTimeoutMs: DRAIN_MS,
    outlastsOutages: false,
    log: (message, { event }) => {
      if (!ROUTINE_EVENTS.includes(event)) printStatus(message)
    },
  })
}

/** The eager `range` assignor gives a new member its partitions at once, which --exit relies on. */
function groupPlanOf(cluster: Cluster, group: string, topic: string): GroupPlan {
  return {
    name: group,
    commitEveryMs: COMMIT_EVERY_MS,
    join: (holder, onMember) => {
      const membership = new ClassicMembership(cluster, { group, topics: [topic] }, holder)
      onMember(membership)
      return membership.start()
    },
  }
}

/** Rejects an offset that is out of range, which a subscription would move into the range. */
async function placeAt(cluster: Cluster, topic: string, partition: number, text: string) {
  const offset = wholeNumber(text, '--offset')
  const range = await lookUpRange(remoteRequests(cluster), { topic, partition })
  const { earliest: start, latest: end } = range
  if (offset >= start && offset <= end) return { offset }
  const message = `--offset must be from ${start} to ${end} in this partition, not ${offset}`
  throw new UserError(message, EXIT.notFound)
}
