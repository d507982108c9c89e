/** odradek group reset: resets the committed offsets of an inactive group. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { type Cluster, KafkaError } from '../../client/cluster.ts'
import { Consumer } from '../../client/consumer.ts'
import { fetchCommitted } from '../../client/coordinator.ts'
import { parseIsoTime } from '../../http/decoder/iso-time.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../kafka/api/08-offset-commit.ts'
import { errorName, UNKNOWN_MEMBER_ID } from '../../wire/errors.ts'
import { coordinatorOf } from '../client/coordinator.ts'
import {
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { ask } from '../confirm.ts'
import { printRows } from '../output.ts'
import { findShareGroup, resetStartOffsets, startOffsets } from './group-share.ts'

interface ResetOptions extends SharedOptions {
  readonly to: string
  readonly topic?: string[]
  readonly yes?: boolean
}

interface Row {
  readonly topic: string
  readonly partition: number
  readonly committed: number
  readonly next: number
}

export function addResetCommand(group: Command): void {
  withSharedOptions(
    group
      .command('reset <name>')
      .description('Reset the committed offsets of an inactive group, after showing the changes'),
  )
    .requiredOption(
      '--to <position>',
      'New position: beginning, end, an offset, or a timestamp such as 2026-03-01T12:00Z',
    )
    .option(
      '--topic <topic...>',
      'TOPIC or TOPIC:PARTITION to reset (default: all with a committed offset)',
    )
    .option('--yes', 'Do not ask for confirmation')
    .action((name: string, options: ResetOptions) =>
      withCluster(options, async (cluster, format) => {
        const isShare = (await findShareGroup(cluster, name)) !== undefined
        const rows = await planOf(cluster, name, options, isShare)
        printRows(
          rows,
          [
            { title: 'TOPIC', value: (row) => row.topic },
            { title: 'PARTITION', value: (row) => row.partition },
            {
              title: isShare ? 'START' : 'COMMITTED',
              value: (row) => (row.committed < 0 ? '-' : row.committed),
            },
            { title: 'NEW', value: (row) => row.next },
          ],
          format,
        )
        await ask(`reset the offsets of group ${name} as shown?`, options.yes === true)
        await (isShare ? resetStartOffsets : commit)(cluster, name, rows)
      }),
    )
}

/** Returns the group's current offset for each `TOPIC:PARTITION`. */
async function offsetsOf(cluster: Cluster, name: string, isShare: boolean) {
  if (isShare) {
    const rows = await startOffsets(cluster, name)
    return new Map(rows.map((row) => [`${row.topic}:${row.partition}`, row.startOffset]))
  }
  const { timeoutMs } = cluster.options
  const known = await fetchCommitted(await coordinatorOf(cluster, name), name, null, {
    requireStable: false,
    timeoutMs,
  })
  const committed = new Map<string, number>()
  for (const topic of known) {
    for (const one of topic.partitions) {
      committed.set(`${topic.name}:${one.partitionIndex}`, one.committedOffset)
    }
  }
  return committed
}

async function planOf(
  cluster: Cluster,
  name: string,
  options: ResetOptions,
  isShare: boolean,
): Promise<Row[]> {
  const place = placeOf(options.to)
  const committed = await offsetsOf(cluster, name, isShare)
  const wanted = options.topic === undefined ? [...committed.keys()] : await named(cluster, options)
  if (wanted.length === 0) {
    const message = `group ${name} has no committed offsets; specify a topic with --topic`
    throw new UserError(message, EXIT.notFound)
  }
  const consumer = new Consumer(cluster, { startAt: 'earliest' })
  const rows = wanted.map(async (text) => {
    const { topic, partition } = partitionOf(text)
    const next = await offsetAt(consumer, { topic, partition }, place)
    return { topic, partition: partition, committed: committed.get(text) ?? -1, next }
  })
  return Promise.all(rows)
}

type Place = 'earliest' | 'latest' | { readonly offset: number } | { readonly timeMs: number }

/** Parses the value of --to. Throws UserError. */
export function placeOf(text: string): Place {
  if (text === 'beginning') return 'earliest'
  if (text === 'end') return 'latest'
  if (/^\d+$/.test(text)) return { offset: wholeNumber(text, '--to') }
  const timeMs = parseIsoTime(text)
  if (Number.isFinite(timeMs)) return { timeMs }
  const places = 'beginning, end, an offset, or a time such as 2026-03-01T12:00Z'
  throw new UserError(`--to must be ${places}, not '${text}'`, EXIT.usage)
}

/** Resolves the reset target to an offset within the partition's range. */
async function offsetAt(
  consumer: Consumer,
  { topic, partition }: { topic: string; partition: number },
  place: Place,
): Promise<number> {
  if (typeof place === 'string') return consumer.offset(topic, partition, place)
  const end = await consumer.offset(topic, partition, 'latest')
  if ('timeMs' in place) {
    const found = await consumer.offset(topic, partition, place.timeMs)
    return found < 0 ? end : found
  }
  const start = await consumer.offset(topic, partition, 'earliest')
  return Math.min(Math.max(place.offset, start), end)
}

/** Returns `TOPIC:PARTITION` for each partition that the options select. */
async function named(cluster: Cluster, { topic: texts = [] }: ResetOptions): Promise<string[]> {
  const found = texts.map(async (text) => {
    if (/:\d+$/.test(text)) return [text]
    const leaders = await cluster.leaders(text)
    return leaders.map((_, partition) => `${text}:${partition}`)
  })
  return [...new Set((await Promise.all(found)).flat())]
}

function partitionOf(text: string): { topic: string; partition: number } {
  const at = text.lastIndexOf(':')
  return { topic: text.slice(0, at), partition: Number(text.slice(at + 1)) }
}

async function commit(cluster: Cluster, name: string, rows: readonly Row[]): Promise<void> {
  const coordinator = await coordinatorOf(cluster, name)
  const topics = [...new Set(rows.map(({ topic }) => topic))]
  const version = Math.min(coordinator.version(offsetCommit as never), COMMIT_BY_NAME)
  const response = await coordinator.request(
    offsetCommit,
    {
      groupId: name,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      topics: topics.map((topic) => ({
        name: topic,
        partitions: rows
          .filter((row) => row.topic === topic)
          .map(({ partition, next }) => {
            return { partitionIndex: partition, committedOffset: next, committedMetadata: '' }
          }),
      })),
    },
    cluster.options.timeoutMs,
    version,
  )
  for (const { name: topic, partitions } of response.topics) {
    for (const { partitionIndex, errorCode } of partitions) {
      if (errorCode === 0) continue
      if (errorCode === UNKNOWN_MEMBER_ID) {
        throw new UserError(`group ${name} has active members; stop them and try again`)
      }
      throw new KafkaError(errorCode, `${topic}:${partitionIndex} ${errorName(errorCode)}`)
    }
  }
}
