/** odradek consume TOPIC: prints records as lines of text or as JSON. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import type { Cluster } from '../../kafka/client/cluster.ts'
import { type ConsumedRecord, Consumer, type ReadPosition } from '../../kafka/client/consumer.ts'
import { GroupMember } from '../../kafka/client/group-member.ts'
import {
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { type Format, print } from '../output.ts'

interface ConsumeOptions extends SharedOptions {
  readonly group?: string
  readonly fromBeginning?: boolean
  readonly count?: string
  readonly exit?: boolean
  readonly partition?: string
  readonly offset?: string
  readonly keys?: boolean
  readonly rack?: string
}

export function addConsumeCommand(program: Command): void {
  withSharedOptions(
    program.command('consume <topic>').description('Consume records from a topic and print them'),
  )
    .option('-g, --group <name>', 'Join this consumer group and commit offsets')
    .option(
      '--from-beginning',
      'Start at the earliest offset, unless the group has a committed offset',
    )
    .option('-n, --count <n>', 'Exit after this many records')
    .option('-e, --exit', 'Exit after reading up to the current end of each partition')
    .option('-p, --partition <n>', 'Read only this partition (ignored with --group)')
    .option('--offset <n>', 'Start at this offset (requires --partition)')
    .option('-k, --keys', 'Print each key before its value, separated by a tab')
    .option(
      '--rack <name>',
      'Rack of this client (client.rack), for fetching from a follower in that rack',
    )
    .action((topic: string, options: ConsumeOptions) =>
      withCluster(options, (cluster, format) => consume(cluster, topic, options, format)),
    )
}

async function consume(
  cluster: Cluster,
  topic: string,
  options: ConsumeOptions,
  format: Format,
): Promise<void> {
  const consumer = new Consumer(cluster, {
    startAt: options.fromBeginning === true ? 'earliest' : 'latest',
    ...(options.rack === undefined ? {} : { rack: options.rack }),
  })
  const member =
    options.group === undefined
      ? undefined
      : new GroupMember(cluster, { group: options.group, topics: [topic] })
  let isInterrupted = false
  const interrupt = () => {
    isInterrupted = true
  }
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)
  const countMax =
    options.count === undefined ? Number.POSITIVE_INFINITY : wholeNumber(options.count, '--count')
  let count = 0
  const ends = new Map<number, number>()
  const begin = async (positions: Parameters<Consumer['assign']>[0]) => {
    await consumer.assign(positions)
    if (options.exit === true) await noteEnds(consumer, ends)
  }
  try {
    if (member === undefined) await begin(await partitionsOf(cluster, topic, options))
    while (!isInterrupted && count < countMax) {
      if (member?.mustRejoin === true) await begin(await member.join())
      const records = await consumer.poll()
      const printed = records.slice(0, countMax - count)
      for (const record of printed) printRecord(record, options, format)
      count += printed.length
      await member?.commit(positionsBefore(records.slice(printed.length), consumer.positions()))
      if (options.exit === true && isAtEnd(consumer.positions(), ends)) break
    }
  } finally {
    await member?.close()
  }
}

/**
 * Returns the offsets to commit so that the group's next consumer receives the `unprinted` records,
 * which were fetched but not printed. They must be in offset order.
 */
export function positionsBefore(
  unprinted: readonly Pick<ConsumedRecord, 'topic' | 'partition' | 'offset'>[],
  positions: readonly ReadPosition[],
): readonly ReadPosition[] {
  return positions.map((position) => {
    const { topic, partition } = position
    const next = unprinted.find((one) => one.topic === topic && one.partition === partition)
    return next === undefined ? position : { ...position, offset: next.offset }
  })
}

/** Records each partition's end offset when it is first seen. Later records are not awaited. */
async function noteEnds(consumer: Consumer, ends: Map<number, number>): Promise<void> {
  for (const { topic, partition } of consumer.positions()) {
    if (!ends.has(partition)) ends.set(partition, await consumer.offset(topic, partition, 'latest'))
  }
}

/** Compares offsets, since an empty poll can also mean that a partition has no leader. */
export function isAtEnd(
  positions: readonly Pick<ReadPosition, 'partition' | 'offset'>[],
  ends: ReadonlyMap<number, number>,
): boolean {
  return positions.every(({ partition, offset }) => offset >= (ends.get(partition) ?? 0))
}

async function partitionsOf(cluster: Cluster, topic: string, options: ConsumeOptions) {
  if (options.offset !== undefined && options.partition === undefined) {
    throw new UserError('--offset requires --partition', EXIT.usage)
  }
  const count = (await cluster.leaders(topic)).length
  if (options.partition !== undefined) {
    const offset =
      options.offset === undefined ? undefined : wholeNumber(options.offset, '--offset')
    return [{ topic, partition: wholeNumber(options.partition, '--partition'), offset }]
  }
  return Array.from({ length: count }, (_, partition) => ({ topic, partition }))
}

function printRecord(record: ConsumedRecord, options: ConsumeOptions, format: Format): void {
  const value = record.value?.toString() ?? null
  const key = record.key?.toString() ?? null
  if (format === 'text') {
    print(options.keys === true ? `${key ?? ''}\t${value ?? ''}` : (value ?? ''))
    return
  }
  if (format === 'wide') {
    print(`${record.partition}:${record.offset}\t${key ?? ''}\t${value ?? ''}`)
    return
  }
  const headers = record.headers.map((header) => [header.key, header.value?.toString() ?? null])
  print(
    JSON.stringify({
      topic: record.topic,
      partition: record.partition,
      offset: record.offset,
      timestamp: record.timestampMs,
      key,
      value,
      headers,
    }),
  )
}
