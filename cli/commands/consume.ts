/** odradek consume TOPIC: prints records as lines of text or as JSON. */
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import type { Cluster } from '../../client/cluster.ts'
import { type ConsumedRecord, Consumer, type ReadPosition } from '../../client/consumer.ts'
import { GroupMember } from '../../client/group-member.ts'
import { jsonOf } from '../../client/record-json.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { type Format, printStatus, writeData, yamlOf } from '../output.ts'

interface ConsumeOptions extends SharedOptions {
  readonly group?: string
  readonly fromBeginning?: boolean
  readonly count?: string
  readonly exit?: boolean
  readonly partition?: string
  readonly offset?: string
  readonly keys?: boolean
  readonly rack?: string
  readonly raw?: boolean
  readonly base64?: boolean
  readonly nullMarker?: string
  readonly isolationLevel: string
}

const TAB = Buffer.from('\t')
const NEWLINE = Buffer.from('\n')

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
    .addOption(new Option('-p, --partition <n>', 'Read only this partition').conflicts('group'))
    .addOption(
      new Option('--offset <n>', 'Start at this offset (requires --partition)').conflicts([
        'group',
        'fromBeginning',
      ]),
    )
    .addOption(
      new Option('--isolation-level <level>', 'read_committed omits aborted and open transactions')
        .choices(['read_uncommitted', 'read_committed'])
        .default('read_uncommitted'),
    )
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
  if (options.raw === true && format !== 'text') {
    throw new UserError(`--raw cannot be used with -o ${format}`, EXIT.usage)
  }
  const consumer = new Consumer(cluster, {
    isolation: options.isolationLevel === 'read_committed' ? 'committed' : 'uncommitted',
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
    else await cluster.refresh(topic) // a group would wait silently for a misspelled topic
    while (!isInterrupted && count < countMax) {
      if (member?.mustRejoin === true) await begin(await member.join())
      const records = await consumer.poll()
      const printed = records.slice(0, countMax - count)
      const data = Buffer.concat(printed.flatMap((record) => partsOf(record, options, format)))
      // Offsets are committed only for records that were written.
      if (data.length > 0 && !(await writeData(data))) break
      count += printed.length
      const positions = positionsBefore(records.slice(printed.length), consumer.positions())
      if ((await member?.commit(positions)) === false && printed.length > 0) {
        printStatus('the group rebalanced before a commit, so some records may be printed again')
      }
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
  if (options.partition === undefined) {
    return Array.from({ length: count }, (_, partition) => ({ topic, partition }))
  }
  const partition = int32(options.partition, '--partition')
  if (options.offset === undefined) return [{ topic, partition }]
  const offset = wholeNumber(options.offset, '--offset')
  // The consumer would silently skip to the end from an offset that is out of range.
  const lookup = new Consumer(cluster, { startAt: 'latest' })
  const start = await lookup.offset(topic, partition, 'earliest')
  const end = await lookup.offset(topic, partition, 'latest')
  if (offset >= start && offset <= end) return [{ topic, partition, offset }]
  const message = `--offset must be from ${start} to ${end} in this partition, not ${offset}`
  throw new UserError(message, EXIT.notFound)
}

/** Returns the bytes to print for a record. Keys and values never pass through a text decoder. */
function partsOf(record: ConsumedRecord, options: ConsumeOptions, format: Format): Buffer[] {
  const isBase64 = options.base64 === true
  if (format !== 'text' && format !== 'wide') {
    const json = jsonOf(record, isBase64)
    const text = format === 'yaml' ? yamlOf([json], '').join('\n') : JSON.stringify(json)
    return [Buffer.from(text), NEWLINE]
  }
  const shown = (bytes: Buffer | null): Buffer => {
    if (bytes === null) return Buffer.from(options.nullMarker ?? '')
    return isBase64 ? Buffer.from(bytes.toString('base64')) : bytes
  }
  if (options.raw === true) return [shown(record.value)]
  const place = format === 'wide' ? [Buffer.from(`${record.partition}:${record.offset}\t`)] : []
  const key = format === 'wide' || options.keys === true ? [shown(record.key), TAB] : []
  return [...place, ...key, shown(record.value), NEWLINE]
}
