/** odradek produce TOPIC: produces a value, a file, or each line of standard input. */
import { createReadStream } from 'node:fs'
import { type Command, Option } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { rangeOf } from '../../../base/wire/batch/new-value.ts'
import { keyPlacementOf } from '../../../libraries/client/admin/key-placement.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { KafkaError } from '../../../libraries/client/errors.ts'
import {
  PARTITIONER_NAMES,
  PARTITIONERS,
  type PartitionerName,
} from '../../../libraries/client/partitioner.ts'
import { type OutgoingRecord, Producer } from '../../../libraries/client/producer.ts'
import type { MapEntries } from '../../../libraries/schemas/schema.ts'
import { mapEntriesOption, type RegistryOptions, registryOption } from '../../client/registry.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { printStatus, statOfStream } from '../../output.ts'
import { checkCharset, type Lines, linesOf, RECORD_BYTES_MAX } from '../../records/input-lines.ts'
import { LineParser, type RecordOptions } from '../../records/line-parser.ts'
import { LineSender } from '../../records/line-sender.ts'

interface ProduceOptions extends SharedOptions, RecordOptions, RegistryOptions {
  readonly type?: string
  readonly mapEntries?: MapEntries
  readonly compression: (typeof CODECS)[number]
  readonly file?: string
  readonly tombstone?: boolean
  readonly partitioner?: PartitionerName
}

const PROGRESS_MS = 3000
/** Each read of a file is a round trip to another thread, and Node's default is 64 KB. */
const READ_BYTES = 256 * 1024
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const DECLARE =
  `pass the --partitioner of its producers (${PARTITIONER_NAMES.join(', ')}), ` +
  'or --partition if they use another rule'
/** The options that say how to read lines. */
const OF_LINES = [
  'keySeparator',
  'input',
  'charset',
  'nullMarker',
  'repartition',
  'keyField',
  'timestampField',
]
/** A word that is meant as a header, unlike `hello` or `{"url":"/?a=b"}`. */
const HEADER = /^[^\s"'{[<=]*=/

export function addProduceCommand(program: Command): void {
  withSharedOptions(
    program
      .command('produce <topic> [value]')
      .description('Produce one record, or one record for each line of standard input'),
  )
    .option('-k, --key <key>', 'Key for every record')
    .option(
      '-K, --key-separator <text>',
      'Split each line into key and value at the first match of this text; \\t is a tab',
    )
    .addOption(
      new Option('--key-field <name>', 'Take the key from this CSV column or JSON field').conflicts(
        ['key', 'keySeparator'],
      ),
    )
    .option('--timestamp-field <name>', 'Take the timestamp from this CSV column or JSON field')
    .option('-p, --partition <n>', 'Produce to this partition')
    .addOption(
      new Option(
        '--partitioner <client>',
        "Place keys as this client does (default: as the topic's own keys are placed)",
      )
        .choices(PARTITIONER_NAMES)
        .conflicts('partition'),
    )
    .option('-H, --header <name=value...>', 'Headers to add to every record')
    .addOption(
      new Option('-z, --compression <codec>', 'Compression codec').choices(CODECS).default('none'),
    )
    .addOption(
      new Option(
        '-i, --input <format>',
        'Format of the lines (default: json for the output of `consume -o json`, otherwise text)',
      ).choices(['text', 'json', 'csv']),
    )
    .option('--columns <names>', 'Names of the columns of CSV without a header, such as id,name')
    .option('--header-row', 'Take the first row of CSV as its header, even if it looks like data')
    .option('--delimiter <character>', 'Delimiter of CSV columns (default: the one in the header)')
    .addOption(
      new Option('--repartition', 'Ignore the partitions in JSON input').conflicts('partition'),
    )
    .option(
      '--charset <name>',
      "Convert the lines from this charset to UTF-8; 'binary' sends their bytes unchanged",
    )
    .option('--base64', 'Decode keys and values from base64')
    .option('--null-marker <text>', 'Send null for a key, value or CSV cell that equals this text')
    .addOption(
      new Option(
        '-f, --file <path>',
        "Send this whole file as one record; '-' is standard input",
      ).conflicts([...OF_LINES, 'base64']),
    )
    .addOption(
      new Option(
        '--tombstone',
        'Send a null value for --key to each partition that has the key',
      ).conflicts([...OF_LINES, 'file']),
    )
    .option('--schema', "Encode JSON with the topic's schema")
    .addOption(
      new Option(
        '--type <name>',
        'Record name of the values that have no "@type" (implies --schema)',
      ).implies({ schema: true }),
    )
    .addOption(mapEntriesOption())
    .addOption(registryOption())
    .action(produce)
}

async function produce(this: Command, topic: string, named: string | undefined) {
  const { value, options } = withValueAfterHeaders(named, this.opts<ProduceOptions>())
  checkUtf8(value, options)
  const parser = new LineParser(options, printStatus)
  if (options.charset !== undefined) checkCharset(options.charset)
  const plain = await singleRecord(value, options, parser)
  const { encode, readLines } = await conversionsOf(topic, options)
  const single = plain && encode ? await encode(plain) : plain
  await withCluster(options, async (cluster) => {
    let partitioner = PARTITIONERS.java
    const place: Sending['place'] = async (deletedKey) => {
      const placement = await keyPlacementOf(remoteRequests(cluster), topic, {
        partitioner: options.partitioner,
        deletedKey,
        isCopy: options.repartition,
        advice: DECLARE,
      })
      if (placement.warning !== undefined) printStatus(`warning: ${placement.warning}`)
      partitioner = PARTITIONERS[placement.partitioner]
      return placement.partitions
    }
    const producer = new Producer(cluster, {
      partitioner: (key, count) => partitioner(key, count),
      compression: options.compression,
      deliveryTimeoutMs: cluster.options.timeoutMs,
      stopsAtFailure: true,
    })
    const sender = new LineSender(producer, topic, cluster.clock)
    const stopReporting = reportProgress(sender, topic)
    try {
      if (single !== undefined) await sender.send(await placed(topic, single, place))
      else {
        const sending = sendInput({ cluster, topic, sender, parser, encode, place }, readLines())
        // A failure must not wait for the next line of an idle pipe.
        await Promise.race([sending, sender.failed]).finally(() => process.stdin.destroy())
      }
    } finally {
      stopReporting()
    }
    const last = options.header?.at(-1)
    if (single === undefined && sender.sent === 0 && (options.header?.length ?? 0) > 1) {
      const advice = `if '${last}' is the value, put it before --header`
      throw new UserError(`nothing was sent, because the input is empty; ${advice}`, EXIT.usage)
    }
    printStatus(sender.summary)
  })
}

const goesByKey = ({ key, partition }: OutgoingRecord) => key != null && partition === undefined

/** Returns the record, or a copy of a tombstone for each partition that has its key. */
async function placed(topic: string, record: OutgoingRecord, place: Sending['place']) {
  if (!goesByKey(record)) return [record]
  const partitions = await place(record.value === null ? record.key! : undefined)
  // In another partition than its producers', a tombstone would stop the tables of the topic.
  if (partitions?.length === 0)
    printStatus(
      `no record of ${topic} has this key; to send the tombstone anyway, pass --partition`,
    )
  return partitions?.map((one) => ({ ...record, partition: one })) ?? [record]
}

/** Loads the code for schemas, fields and CSV only if the options need it. */
async function conversionsOf(topic: string, options: ProduceOptions) {
  const schemas = options.schema
    ? await (await import('../../records/schema-json.ts')).jsonEncoder(topic, options)
    : undefined
  let encode: Sending['encode'] = schemas?.encode
  if ((options.keyField ?? options.timestampField) !== undefined) {
    const { fieldReader } = await import('../../records/record-fields.ts')
    const withFields = fieldReader(options, await schemas?.typeOf('key'))
    encode = schemas ? (plain) => schemas.encode(withFields(plain)) : withFields
  }
  const reading = { ...options, notify: printStatus }
  if (options.input !== 'csv') return { encode, readLines: () => linesOf(standardInput(), reading) }
  const { csvLinesOf } = await import('../../records/csv-lines.ts')
  const type = await schemas?.typeOf('value')
  return { encode, readLines: () => csvLinesOf(standardInput(), { ...reading, type }) }
}

/** `--header` takes all the words after it, so in `-H a=b hello` it also takes the value. */
function withValueAfterHeaders(value: string | undefined, options: ProduceOptions) {
  const { header = [] } = options
  const at = header.findIndex((word) => !HEADER.test(word))
  // The word directly after a flag is always a header.
  const isAfterFlag = (word: string) => /^(-H|--header)$/.test(wordBefore(word))
  if (value !== undefined || at < 1 || isAfterFlag(header[at]!)) return { value, options }
  return { value: header[at], options: { ...options, header: header.toSpliced(at, 1) } }
}

const wordBefore = (word: string): string =>
  process.argv[process.argv.lastIndexOf(word) - 1] ?? '-H'

/** Node has already replaced any bytes of an argument that are not UTF-8 with U+FFFD. */
function checkUtf8(value: string | undefined, { key, header = [] }: ProduceOptions): void {
  if ([key, value].some((word) => word?.includes('\uFFFD'))) {
    throw new UserError('the key or value is not valid UTF-8; use --base64 or --file', EXIT.usage)
  }
  if (header.some((word) => word.includes('\uFFFD'))) {
    throw new UserError('a header is not valid UTF-8; use --input json and base64', EXIT.usage)
  }
}

/** Returns the record that the command line specifies, or undefined if lines are to be read. */
async function singleRecord(
  value: string | undefined,
  options: ProduceOptions,
  parser: LineParser,
): Promise<OutgoingRecord | undefined> {
  const { file, tombstone, key, input, charset, repartition } = options
  if (value !== undefined) {
    if (file !== undefined || tombstone || charset !== undefined || repartition) {
      const names = '--file, --tombstone, --charset or --repartition'
      throw new UserError(`a value cannot be used together with ${names}`, EXIT.usage)
    }
    if (input === 'csv') {
      throw new UserError(`--input csv reads standard input; write < ${value}`, EXIT.usage)
    }
    const bytes = rangeOf(Buffer.from(value))
    if (input !== 'json') return parser.ofText(bytes)
    const record = parser.ofLine(bytes, 1)
    if (record === undefined) throw new UserError('the value is not a JSON record', EXIT.usage)
    return record
  }
  if (file !== undefined) return parser.ofValue(await readWhole(file))
  if (tombstone !== true) return undefined
  if (key === undefined) throw new UserError('--tombstone requires --key', EXIT.usage)
  return parser.ofValue(null)
}

async function readWhole(file: string): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of file === '-' ? standardInput() : createReadStream(file)) {
      bytes += chunk.length
      if (bytes > RECORD_BYTES_MAX) throw new Error(`more than ${RECORD_BYTES_MAX} bytes`)
      chunks.push(chunk)
    }
  } catch (error) {
    const message = `cannot send --file ${file}: ${(error as Error).message}`
    throw new UserError(message, EXIT.usage, { cause: error })
  }
  return Buffer.concat(chunks)
}

function standardInput(): AsyncIterable<Buffer> {
  // Node presents a directory as an empty stream.
  const stats = statOfStream(0)
  if (stats.isDirectory()) throw new UserError('standard input is a directory', EXIT.usage)
  if (stats.isFile())
    return createReadStream('', { fd: 0, autoClose: false, highWaterMark: READ_BYTES })
  if (process.stdin.isTTY) printStatus('reading from the terminal; press Ctrl-D to finish')
  return process.stdin
}

interface Sending {
  readonly cluster: Cluster
  readonly topic: string
  readonly sender: LineSender
  readonly parser: LineParser
  readonly encode:
    | ((record: OutgoingRecord) => OutgoingRecord | Promise<OutgoingRecord>)
    | undefined
  /** Chooses the partitioner. Returns the partitions that have a key which is to be deleted. */
  place(deletedKey?: Uint8Array): Promise<readonly number[] | undefined>
}

/**
 * Sends the lines as soon as they are read. A bad line ends the command, after all lines before it
 * have been sent.
 */
async function sendInput(sending: Sending, input: AsyncIterable<Lines>): Promise<void> {
  const { sender, parser, encode } = sending
  let number = 1
  let partitionCount = 0
  let isPlaced = false
  try {
    for await (const { lines, isText } of input) {
      for (let at = 0; at < lines.length; at++, number++) {
        const record = parser.ofLine(lines[at]!, number, isText)
        if (record === undefined) continue
        if (record.partition !== undefined && record.partition >= partitionCount) {
          partitionCount = await expectPartition(sending, record.partition)
        }
        const encoding = encode?.(record) ?? record
        const encoded = encoding instanceof Promise ? await encoding : encoding
        if (!isPlaced && goesByKey(encoded)) {
          await sending.place()
          isPlaced = true
        }
        sender.add(number, encoded)
      }
      await sender.ready()
    }
  } catch (error) {
    // If an earlier line has failed, this throws its error instead.
    await sender.finish()
    if (!(error instanceof UserError)) throw error
    const message = `line ${number}: ${error.message}; ${sender.summary} before that`
    throw new UserError(message, error.exitCode, { cause: error })
  }
  await sender.finish()
}

/** Returns the topic's partition count. Throws UserError if `partition` does not exist. */
async function expectPartition({ cluster, topic }: Sending, partition: number): Promise<number> {
  let count: number
  try {
    count = (await cluster.refresh(topic, { allowAutoTopicCreation: true })).partitions.length
  } catch (error) {
    // The topic may be being created. The producer waits for that, or reports the error.
    if (error instanceof KafkaError) return partition + 1
    throw error
  }
  if (partition < count) return count
  throw new UserError(
    `topic ${topic} has no partition ${partition}; add partitions with \`odradek topic alter\`, ` +
      'or pass --repartition with JSON input',
    EXIT.notFound,
  )
}

/** Prints the count during a long run and on Ctrl-C. Returns a function that stops doing so. */
function reportProgress(sender: LineSender, topic: string): () => void {
  let reported = 0
  let wasWaiting = true
  const timer = setInterval(() => {
    // A slow pipe, for which the sender is mostly idle, needs no progress report.
    if (sender.isWaiting && sender.sent > reported) printStatus(`${sender.summary} so far`)
    else if (sender.isWaiting && wasWaiting) {
      printStatus(
        `still waiting for ${topic} to accept records; \`odradek cluster health\` may show why`,
      )
    }
    reported = sender.sent
    wasWaiting = sender.isWaiting
  }, PROGRESS_MS)
  const interrupt = () => {
    const more = sender.isWaiting ? ', and more were in flight' : ''
    printStatus(`interrupted; ${sender.summary}${more}`)
    process.exit(EXIT.interrupted)
  }
  process.once('SIGINT', interrupt)
  return () => {
    clearInterval(timer)
    process.off('SIGINT', interrupt)
  }
}
