/** odradek queue: inspects and operates the job queues of odradek/queue. */

import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { realRandom } from '../../base/real/random.ts'
import { commandOf } from '../../base/shell-command.ts'
import { type ConsumedLetter, DeadLetters } from '../../libraries/client/admin/dead-letters.ts'
import { groupsOfNode, readShareGroup } from '../../libraries/client/admin/groups.ts'
import { cancelJobs, cancelledText } from '../../libraries/client/admin/job-cancellation.ts'
import { startOffsetsOf, untilApplied } from '../../libraries/client/admin/queue-settings.ts'
import {
  countJobs,
  countJobsOfKey,
  expectDefaultGroup,
  isQueuePaused,
  longestBacklogs,
  pauseQueue,
} from '../../libraries/client/admin/queues.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { topicExists } from '../../libraries/client/admin/setup.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import type { Origin } from '../../libraries/client/dead-letters.ts'
import { keyAndValueOf } from '../../libraries/client/record-json.ts'
import { fromEachNode } from '../client/each-node.ts'
import {
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { ask } from '../confirm.ts'
import { type Format, isText, printResult, printRows, printStatus } from '../output.ts'

interface QueueOptions extends SharedOptions {
  readonly group?: string
  readonly deadLetter?: string
  readonly key?: string
  readonly limit?: string
  readonly before?: string
  readonly allowUnverified?: boolean
  readonly id?: string
  readonly dryRun?: boolean
  readonly yes?: boolean
}

const CELL_LENGTH_MAX = 60
const LONGEST_KEYS = 10
const BEFORE = [
  '--before <offsets>',
  'Select only below these offsets of the dead-letter topic, as PARTITION:OFFSET,...',
] as const

export function addQueueCommands(program: Command): void {
  const queue = program
    .command('queue')
    .description('Inspect job queues (odradek/queue), cancel jobs and replay dead letters')
  const forGroup = (name: string, description: string) =>
    withSharedOptions(queue.command(`${name} <queue>`).description(description)).option(
      '-g, --group <name>',
      'Share group of the workers (default: the name of the queue)',
    )
  const forOne = (name: string, description: string) =>
    forGroup(name, description)
      .option('--dead-letter <topic>', "Dead-letter topic (default: the group's, or QUEUE.dlq)")
      .option('-k, --key <key>', 'Select only the jobs with this key')
  const run = (action: typeof describe) => (name: string, options: QueueOptions) =>
    withCluster(options, (cluster, format) => action(cluster, name, options, format))
  withSharedOptions(
    queue.command('list').description('List the queues that have had a worker'),
  ).action((options: SharedOptions) => withCluster(options, list))
  forOne('describe', 'Show the workers, unfinished jobs and dead letters of a queue').action(
    run(describe),
  )
  forOne('dead', 'List the dead letters that have not been replayed, with their errors')
    .option('-n, --limit <count>', 'List at most this many', '100')
    .action(run(dead))
  forOne('replay', 'Add the dead letters that have not been replayed to the queue again')
    .option('-n, --limit <count>', 'Replay at most this many (default: all)')
    .option(...BEFORE)
    .option(
      '--allow-unverified',
      'Also replay dead letters that cannot be verified, and may be forged',
    )
    .action(run(replay))
  forOne('discard', 'Remove the dead letters from the list without replaying them')
    .option('-n, --limit <count>', 'Discard at most this many (default: all)')
    .option(...BEFORE)
    .action(run(discard))
  withSharedOptions(
    queue.command('cancel <queue>').description('Cancel an unfinished job, or all those of a key'),
  )
    .addOption(new Option('--id <id>', 'Cancel the job with this ID').conflicts('key'))
    .option('-k, --key <key>', 'Cancel the jobs with this key')
    .option('--dry-run', 'Count the jobs and change nothing')
    .option('--yes', 'Do not ask for confirmation')
    .action(run(cancel))
  forGroup('pause', 'Stop the workers of a queue from taking jobs').action(run(pause(true)))
  forGroup('resume', 'Let the workers of a paused queue take jobs again').action(run(pause(false)))
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const groups = await fromEachNode(cluster, 'share groups', async (node) => {
    const found = await groupsOfNode(remoteRequests(cluster), node)
    return found.flatMap(({ listing }) =>
      listing.type.toLowerCase() === 'share' ? listing.name : [],
    )
  })
  const rows = []
  for (const group of [...groups.rows].sort()) {
    const members = await membersOf(cluster, group)
    for (const queue of new Set(
      (await startOffsetsOf(remoteRequests(cluster), group)).map(({ topic }) => topic),
    )) {
      const workers = members.filter(({ topics }) => topics.includes(queue)).length
      const unfinished = sumOf(
        (await countJobs(remoteRequests(cluster), { queue, group })).partitions,
      )
      rows.push({ queue, group, workers, unfinished })
    }
  }
  printRows(
    rows,
    [
      { title: 'QUEUE', value: (row) => row.queue },
      { title: 'GROUP', value: (row) => row.group },
      { title: 'WORKERS', value: (row) => row.workers },
      { title: 'UNFINISHED', value: (row) => row.unfinished },
    ],
    format,
  )
  groups.expectAll()
}

async function describe(
  cluster: Cluster,
  queue: string,
  options: QueueOptions,
  format: Format,
): Promise<void> {
  const { group = queue } = options
  const letters = await deadLettersOf(cluster, queue, options)
  if (options.key !== undefined)
    return describeKey(cluster, { queue, group, key: options.key }, letters, format)
  const requests = remoteRequests(cluster)
  const longest = await longestBacklogs(requests, { queue, group }, LONGEST_KEYS)
  const keys = longest.keys.map(({ key, ...numbers }) => {
    const { key: text, keyEncoding } = keyAndValueOf({ key, value: null }, false)
    return { key: text, keyEncoding, ...numbers }
  })
  const { partitions, ...counts } = await countJobs(requests, { queue, group })
  const isPaused = await isQueuePaused(requests, { queue, group })
  const members = await membersOf(cluster, group)
  const workers = members
    .filter(({ topics }) => topics.includes(queue))
    .map(({ memberId, host }) => ({ memberId, host }))
  const deadLetters = (await letters?.count()) ?? 0
  const unfinished = sumOf(partitions)
  const deadLetterTopic = letters?.topic ?? null
  const all = {
    queue,
    group,
    workers,
    isPaused,
    unfinished,
    ...counts,
    deadLetterTopic,
    deadLetters,
    partitions,
    keys,
    areKeysComplete: longest.isComplete,
  }
  if (!isText(format)) return printResult(all, format, '')
  const deadText = letters === undefined ? '' : `  dead letters ${deadLetters} in ${letters.topic}`
  printStatus(
    `queue ${queue}  group ${group}  workers ${workers.length}  ` +
      `unfinished ${unfinished}  running ${counts.running ?? '-'}  delayed ${counts.delayed}` +
      `${deadText}${isPaused ? '  paused' : ''}`,
  )
  printRows(
    partitions,
    [
      { title: 'PARTITION', value: (row) => row.partition },
      { title: 'START OFFSET', value: (row) => row.startOffset },
      { title: 'END OFFSET', value: (row) => row.endOffset },
      { title: 'UNFINISHED', value: (row) => row.unfinished },
    ],
    format,
  )
  if (keys.every(({ key }) => key === null)) return
  const scope = longest.isComplete ? '' : ', of the jobs that could be read in time'
  printStatus(`keys with the longest backlogs${scope}`)
  printRows(
    keys,
    [
      { title: 'KEY', value: (row) => cellOf(format, row.key, row.keyEncoding) },
      { title: 'WAITING', value: (row) => row.waiting },
      { title: 'RETRYING', value: (row) => row.retrying },
      { title: 'RUNNING', value: (row) => row.running },
    ],
    format,
  )
}

async function describeKey(
  cluster: Cluster,
  source: { queue: string; group: string; key: string },
  letters: DeadLetters | undefined,
  format: Format,
): Promise<void> {
  const counts = await countJobsOfKey(remoteRequests(cluster), source, Buffer.from(source.key))
  const deadLetters = (await letters?.count()) ?? 0
  const text =
    `queue ${source.queue}  group ${source.group}  key ${cellOf(format, source.key)}  ` +
    `waiting ${counts.waiting}  running ${counts.running}  delayed ${counts.delayed}  ` +
    `dead letters ${deadLetters}`
  printResult({ ...source, ...counts, deadLetters }, format, text)
}

/** The result or timer of a stream application has no position. */
function jobName({ topic, partition, offset }: Pick<Origin, 'topic' | 'partition' | 'offset'>) {
  return offset < 0 ? '(result)' : `${topic}-${partition}@${offset}`
}

function cellOf(format: Format, text: string | null, encoding?: 'base64'): string {
  const line = (encoding ? `${encoding}:${text}` : (text ?? '-')).replace(/\p{Cc}+/gu, ' ')
  const fits = format === 'wide' || line.length <= CELL_LENGTH_MAX
  return fits ? line : `${line.slice(0, CELL_LENGTH_MAX - 3)}...`
}

async function dead(
  cluster: Cluster,
  queue: string,
  options: QueueOptions,
  format: Format,
): Promise<void> {
  const limit = wholeNumber(options.limit!, '--limit')
  const found: ConsumedLetter[] = []
  const letters = await requireDeadLetters(cluster, queue, options)
  for await (const page of letters.pages(limit + 1)) found.push(...page.letters)
  const rows = found.slice(0, limit).map(({ record, origin }) => ({
    topic: origin.topic,
    partition: origin.partition,
    offset: origin.offset,
    attempts: origin.deliveryCount,
    failedAt: new Date(record.timestampMs).toISOString(),
    error: origin.message,
    ...keyAndValueOf(record, false),
  }))
  printRows(
    rows,
    [
      { title: 'JOB', value: jobName },
      { title: 'ATTEMPTS', value: (row) => row.attempts },
      { title: 'FAILED AT', value: (row) => row.failedAt },
      { title: 'ERROR', value: (row) => cellOf(format, row.error) },
      { title: 'KEY', value: (row) => cellOf(format, row.key, row.keyEncoding), isWide: true },
      { title: 'VALUE', value: (row) => cellOf(format, row.value, row.valueEncoding) },
    ],
    format,
  )
  if (found.length > limit) printStatus(`showing the first ${limit}; raise --limit to see more`)
}

async function replay(cluster: Cluster, queue: string, options: QueueOptions): Promise<void> {
  const limit = options.limit === undefined ? undefined : wholeNumber(options.limit, '--limit')
  const letters = await requireDeadLetters(cluster, queue, options)
  let [held, skipped] = [0, 0]
  const count = await letters.replay({
    limit,
    allowsUnverified: options.allowUnverified === true,
    onDoubt({ kind, job, doubt }, { origin }) {
      if (kind === 'held') held++
      if (job === undefined && kind !== 'duplicate') skipped++
      const action = job === undefined ? 'skipping' : 'warning: replaying unverified'
      printStatus(`${action} job ${jobName(origin)}: its dead letter ${doubt}`)
    },
  })
  printStatus(
    `replayed ${count} dead letter${count === 1 ? '' : 's'} from ${letters.topic} to ${queue}`,
  )
  if (skipped === 0) return
  const { group, deadLetter } = options
  const flags = [
    ...(group === undefined ? [] : ['--group', group]),
    ...(deadLetter === undefined ? [] : ['--dead-letter', deadLetter]),
  ]
  const trusted = held === 0 ? '' : 'replay those that you trust with --allow-unverified, and '
  throw new UserError(
    `${skipped} failed job${skipped === 1 ? ' was' : 's were'} not replayed; check the list with ` +
      `\`${commandOf('odradek queue dead', [queue], flags)}\`, ${trusted}` +
      'remove those that you do not need with `odradek queue discard`',
    EXIT.failure,
  )
}

async function discard(cluster: Cluster, queue: string, options: QueueOptions): Promise<void> {
  const limit = options.limit === undefined ? undefined : wholeNumber(options.limit, '--limit')
  const letters = await requireDeadLetters(cluster, queue, options)
  const count = await letters.discard(limit)
  printStatus(`discarded ${count} dead letter${count === 1 ? '' : 's'} of ${queue}`)
}

async function cancel(
  cluster: Cluster,
  queue: string,
  { id, key, dryRun, yes }: QueueOptions,
  format: Format,
): Promise<void> {
  if (id === undefined && key === undefined)
    throw new UserError('specify --id or --key', EXIT.usage)
  const selection = id === undefined ? { key: key! } : { id }
  await requireQueue(cluster, queue)
  const requests = remoteRequests(cluster)
  let found = await cancelJobs(requests, queue, selection, { isPreview: true })
  if (!dryRun && found.removed + found.aborted > 0) {
    await ask(`cancel ${cancelledText(queue, selection, found)}?`, yes === true)
    const { before } = found
    found = await cancelJobs(requests, queue, selection, { random: realRandom, before })
  }
  const { removed, aborted } = found
  if (id !== undefined && removed + aborted === 0) {
    throw new UserError(`queue ${queue} has no unfinished job with ID ${id}`, EXIT.notFound)
  }
  const text = `${dryRun ? 'would cancel' : 'cancelled'} ${cancelledText(queue, selection, found)}`
  printResult({ queue, ...selection, removed, aborted }, format, text)
}

function pause(isPaused: boolean) {
  return async (cluster: Cluster, queue: string, options: QueueOptions) => {
    const { group = queue } = options
    await requireQueue(cluster, queue)
    if (options.group === undefined) await expectDefaultGroup(remoteRequests(cluster), queue)
    const settings = await pauseQueue(remoteRequests(cluster), { queue, group }, isPaused)
    await untilApplied(cluster, { queue, group }, settings)
    printStatus(`${isPaused ? 'paused' : 'resumed'} queue ${queue} for group ${group}`)
  }
}

async function requireQueue(cluster: Cluster, queue: string): Promise<void> {
  if (await topicExists(cluster, queue)) return
  throw new UserError(`queue ${queue} does not exist`, EXIT.notFound)
}

/** Returns undefined if the queue has no dead-letter topic. Throws if the queue does not exist. */
async function deadLettersOf(cluster: Cluster, queue: string, options: QueueOptions) {
  await requireQueue(cluster, queue)
  const letters = await DeadLetters.of(cluster, queue, options, offsetsOf(options.before))
  if (letters !== undefined || options.deadLetter === undefined) return letters
  throw new UserError(`dead-letter topic ${options.deadLetter} does not exist`, EXIT.notFound)
}

function offsetsOf(before: string | undefined): Map<number, number> | undefined {
  const entries = before?.split(',').map((entry) => {
    const [, partition, offset] = /^(\d+):(\d+)$/.exec(entry) ?? []
    if (offset !== undefined) return [Number(partition), Number(offset)] as const
    throw new UserError(`--before takes a list such as 0:25,1:40, not ${before}`, EXIT.usage)
  })
  return entries && new Map(entries)
}

async function requireDeadLetters(cluster: Cluster, queue: string, options: QueueOptions) {
  const letters = await deadLettersOf(cluster, queue, options)
  if (letters !== undefined) return letters
  const text = `found no dead-letter topic for queue ${queue}; name it with --dead-letter TOPIC`
  throw new UserError(text, EXIT.notFound)
}

function sumOf(partitions: readonly { unfinished: number }[]): number {
  return partitions.reduce((sum, { unfinished }) => sum + unfinished, 0)
}

async function membersOf(cluster: Cluster, group: string) {
  const { members = [] } = (await readShareGroup(remoteRequests(cluster), group)) ?? {}
  return [...members].map(({ memberId, clientHost, subscribedTopicNames }) => {
    return { memberId, host: clientHost, topics: subscribedTopicNames }
  })
}
