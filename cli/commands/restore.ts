/**
 * odradek topic restore FOLDER: appends the records of a quarantined log (`*-stray`) to a topic,
 * after its existing records. The folder is not modified. Only the records that a read_committed
 * consumer would receive are sent.
 */
import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { Command } from 'commander'
import type { DiskFile } from '../../base/disk.ts'
import { CorruptionError, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import type { Cluster } from '../../client/cluster.ts'
import { Producer, type ProducerRecord } from '../../client/producer.ts'
import { resync } from '../../log/segment/resync.ts'
import { LOG_STARTS, parseOffsets, readChecked } from '../../log/store/checkpoints.ts'
import {
  batchSizeAt,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  RECORDS_AT,
} from '../../wire/batch/batch-layout.ts'
import {
  decodeBatch,
  type LogRecord,
  readBatchHeader,
  verifyBatch,
} from '../../wire/batch/records.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { print, printStatus } from '../output.ts'
import { type StoredBatch, withOutcomes } from './stored-transactions.ts'

interface Selection {
  /** Also send the records of transactions whose outcome is not in the log. */
  readonly includeUndecided?: boolean
}

/** Numbers of records that were left out, by reason. */
interface Skipped {
  /** Records below the log start offset. */
  deleted: number
  aborted: number
  undecided: number
}

interface RestoreOptions extends SharedOptions, Selection {
  readonly to?: string
  readonly dryRun?: boolean
}

/** Matches a partition directory such as `orders-0`, with an optional stray or delete suffix. */
const FOLDER = /^([a-zA-Z0-9._-]{1,249}?)-(\d{1,10})(\.[0-9a-f]{32}-(stray|delete))?$/
const SEGMENT = /^\d{20}\.log$/
const SEND_RECORDS = 500
const SEND_BYTES = 512 * 1024

export function addRestoreCommand(topic: Command): void {
  withSharedOptions(
    topic
      .command('restore <directory>')
      .description(
        'Produce the records of a quarantined log directory (*-stray) to their topic again',
      ),
  )
    .option(
      '--to <partition>',
      'Target partition as TOPIC:INDEX (default: taken from the directory name)',
    )
    .option('--dry-run', 'Summarize the records in the directory without producing them')
    .option('--include-undecided', 'Also send transactions that have no commit or abort marker')
    .action(async (folder: string, options: RestoreOptions) => {
      const target = targetOf(folder, options.to)
      if (options.dryRun === true) print(summaryOf(folder, target, options))
      else await withCluster(options, (cluster) => restore(cluster, folder, target, options))
    })
}

interface Target {
  readonly topic: string
  readonly partition: number
}

export function targetOf(folder: string, to: string | undefined): Target {
  const found = to === undefined ? FOLDER.exec(basename(resolve(folder))) : /^(.+):(\d+)$/.exec(to)
  if (found !== null) return { topic: found[1]!, partition: Number(found[2]) }
  throw new UserError(
    to === undefined
      ? `${folder} is not named after a partition; specify the target with --to TOPIC:INDEX`
      : `--to must be TOPIC:INDEX, not '${to}'`,
    EXIT.usage,
  )
}

export function summaryOf(
  folder: string,
  { topic, partition }: Target,
  selection: Selection = {},
): string {
  const skipped = { deleted: 0, aborted: 0, undecided: 0 }
  let count = 0
  let first: LogRecord | undefined
  let last: LogRecord | undefined
  for (const record of recordsOf(folder, selection, skipped)) {
    count++
    first ??= record
    last = record
  }
  if (first === undefined || last === undefined)
    return `${topic}:${partition}: no records${noteOf(skipped)}`
  const from = new Date(first.timestampMs).toISOString()
  const until = new Date(last.timestampMs).toISOString()
  const range = `offsets ${first.offset} to ${last.offset}, ${from} to ${until}`
  return `${topic}:${partition}: ${count} records, ${range}${noteOf(skipped)}`
}

export async function restore(
  cluster: Cluster,
  folder: string,
  target: Target,
  selection: Selection = {},
): Promise<void> {
  const skipped = { deleted: 0, aborted: 0, undecided: 0 }
  const { topic, partition } = target
  const { topics } = await cluster.metadata([topic])
  const count = topics[0]?.errorCode === 0 ? topics[0].partitions.length : 0
  if (partition >= count) {
    const action = count === 0 ? 'create' : 'alter'
    const command = `odradek topic ${action} ${topic} --partitions ${partition + 1}`
    const message = `partition ${topic}:${partition} does not exist; create it with: ${command}`
    throw new UserError(message, EXIT.notFound)
  }
  const producer = new Producer(cluster)
  let waiting: ProducerRecord[] = []
  let bytes = 0
  let sent = 0
  const send = async () => {
    if (waiting.length > 0) sent += (await producer.send(topic, waiting)).length
    waiting = []
    bytes = 0
  }
  for (const { key, value, headers, timestampMs } of recordsOf(folder, selection, skipped)) {
    const named = headers.map((header) => ({ key: header.key, value: header.value }))
    waiting.push({ key, value, headers: named, timestampMs, partition })
    bytes += (key?.length ?? 0) + (value?.length ?? 0)
    if (waiting.length >= SEND_RECORDS || bytes >= SEND_BYTES) await send()
  }
  await send()
  printStatus(`sent ${sent} records to ${topic}:${partition}${noteOf(skipped)}`)
}

function noteOf({ deleted, aborted, undecided }: Skipped): string {
  let note = ''
  if (deleted > 0) note += `\nSkipped ${deleted} deleted records below the log start offset`
  if (aborted > 0) note += `\nSkipped ${aborted} records of aborted transactions`
  if (undecided > 0) {
    note += `\nSkipped ${undecided} records of transactions `
    note += 'that are open or whose marker may be lost'
    note += '; --include-undecided sends them too'
  }
  return note
}

/** Yields records in log order. Corrupt data is skipped and reported. */
function* recordsOf(folder: string, selection: Selection, skipped: Skipped): Generator<LogRecord> {
  const batches = (isLastPass: boolean) => batchesOf(folder, isLastPass ? printStatus : () => {})
  segmentsOf(folder) // Reports a missing or unreadable folder.
  const startOffset = logStartOffsetOf(folder)
  for (const { bytes: batch, outcome } of withOutcomes(batches)) {
    const { recordCount, baseOffset, lastOffset } = readBatchHeader(batch, 0)
    if (lastOffset < startOffset) {
      skipped.deleted += recordCount
      continue
    }
    if (outcome === 'aborted' || (outcome === 'undecided' && selection.includeUndecided !== true)) {
      skipped[outcome] += recordCount
      continue
    }
    try {
      for (const record of decodeBatch(batch)) {
        if (record.offset >= startOffset) yield record
        else skipped.deleted++
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      printStatus(`skipped the corrupt batch at offset ${baseOffset}`)
    }
  }
}

/**
 * DeleteRecords leaves records in their segment and only advances the log start offset, which is
 * stored in a checkpoint next to the folder. A quarantined folder contains its own checkpoint,
 * because the one next to it describes the log that has taken its name.
 */
function logStartOffsetOf(folder: string): number {
  const real = realpathSync(folder)
  const isInside = existsSync(join(real, LOG_STARTS))
  const name = basename(real)
  if (!isInside && !/-\d+$/.test(name)) return 0
  const path = join(isInside ? real : dirname(real), LOG_STARTS)
  const stored = readChecked(new RealDisk(), path)
  if (stored === undefined) return 0
  // Kafka writes no checksum file.
  const isTrusted = stored.isIntact || !existsSync(`${path}.sum`)
  const offsets = isTrusted ? parseOffsets(stored.text.replaceAll('\r\n', '\n')) : undefined
  if (offsets !== undefined) return (isInside ? [...offsets.values()][0] : offsets.get(name)) ?? 0
  if (stored.text !== '')
    printStatus(`${path} is corrupt, so records that were deleted may be included`)
  return 0
}

function segmentsOf(folder: string): string[] {
  try {
    const names = readdirSync(folder).filter((name) => SEGMENT.test(name))
    if (names.length > 0) return names.sort()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UserError(`cannot read ${folder} (${code})`, EXIT.notFound, { cause: error })
  }
  throw new UserError(`${folder} is not a partition directory: it has no segment files (*.log)`)
}

/** Yields each intact batch in its own buffer, and reports the corrupt ranges between them. */
function* batchesOf(folder: string, report: (message: string) => void): Generator<StoredBatch> {
  let followsCorruption = false
  const disk = new RealDisk()
  for (const name of segmentsOf(folder)) {
    const file = disk.open(join(folder, name), 'read')
    try {
      const bounds = { writtenBytes: file.size(), nextOffset: Number.POSITIVE_INFINITY }
      let offset = 0
      let segmentOffset: number | undefined = Number.parseInt(name, 10)
      for (let at = 0; at < bounds.writtenBytes; ) {
        const batch = batchAt(file, at)
        if (batch !== undefined) {
          yield { bytes: batch, segmentOffset, followsCorruption }
          segmentOffset = undefined
          followsCorruption = false
          offset = lastOffsetAt(batch, 0) + 1
          at += batch.length
          continue
        }
        const end = resync(bounds, file, at + 1, offset)?.position ?? bounds.writtenBytes
        followsCorruption = true
        report(`${name}: skipped ${end - at} corrupt bytes at position ${at}`)
        at = end
      }
    } finally {
      file.close()
    }
  }
}

/** Reads the batch at a file position. Returns undefined if it is corrupt or incomplete. */
function batchAt(file: DiskFile, at: number): Buffer | undefined {
  const head = Buffer.alloc(LOG_OVERHEAD_BYTES)
  if (file.read(head, 0, head.length, at) < head.length) return undefined
  const sizeBytes = batchSizeAt(head, 0)
  if (sizeBytes < RECORDS_AT || at + sizeBytes > file.size()) return undefined
  const batch = Buffer.alloc(sizeBytes)
  file.read(batch, 0, sizeBytes, at)
  try {
    return verifyBatch(batch, 0, sizeBytes) === 0 ? undefined : batch
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
}
