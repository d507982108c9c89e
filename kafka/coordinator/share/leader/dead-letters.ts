/**
 * Writes the dead-letter records of a share-partition (KIP-1191). The caller has stored the records
 * as archiving, and archives them afterwards, so each one is written at least once.
 */
import type { Clock } from '../../../../base/clock.ts'
import { encodeBatch, type LogRecord, type NewRecord } from '../../../../base/wire/batch/records.ts'
import { KAFKA_STORAGE_ERROR, MESSAGE_TOO_LARGE } from '../../../../base/wire/errors.ts'
import type { Failure } from '../../../api/spec.ts'
import { REJECTED, type StateBatch } from '../state-batches.ts'
import type { LogBatch } from './delivery.ts'
import { readBatches, type ShareReplica } from './log-reader.ts'
import type { DeliverySettings } from './settings.ts'

/** Where dead letters come from. */
export interface DeadLetterSource {
  readonly groupId: string
  readonly topic: string
  readonly partition: number
  /** Whether the letters contain the original records. */
  readonly isCopied: boolean
}

export interface DeadLetterTopics {
  /**
   * Appends a batch to the partition that corresponds to the source's, with acks=all. Fails if
   * the topic is not allowed as a dead-letter topic. Never rejects.
   */
  append(topic: string, source: DeadLetterSource, batch: Buffer): Promise<Failure | undefined>
}

export interface DeadLetterDeps {
  readonly clock: Clock
  readonly groupId: string
  readonly replica: ShareReplica
  readonly topics: DeadLetterTopics
}

export interface DeadLetterOutcome {
  /** The offsets whose dead-letter records are replicated. */
  readonly written: readonly number[]
  readonly failure: Failure | undefined
}

const HEADER_PREFIX = '__dlq.errors.'
/** Tools match Kafka's texts in the message header. */
const REJECTED_TEXT = 'Offset rejected by client.'
const EXHAUSTED_TEXT = 'Offset delivery count exceeded the threshold.'
const BATCH_RECORDS_MAX = 500
const BATCH_BYTES = 256 * 1024

interface Letter extends NewRecord {
  readonly offset: number
}

export class DeadLetterWriter {
  readonly #deps: DeadLetterDeps
  /** The next batch starts here, so that records that always fail do not block the others. */
  #nextOffset = 0
  /** Records below this offset are written singly, because their batch was too large. */
  #singlyBelow = 0

  constructor(deps: DeadLetterDeps) {
    this.#deps = deps
  }

  /** Writes one batch for some of the records in `ranges`. */
  async write(
    ranges: readonly StateBatch[],
    settings: DeliverySettings,
  ): Promise<DeadLetterOutcome> {
    if (ranges.at(-1)!.lastOffset < this.#nextOffset) this.#nextOffset = 0
    const letters = await this.#collect(ranges, settings.copiesDeadLetters)
    if (letters.length === 0) {
      const message = 'The records cannot be read from their partition.'
      return { written: [], failure: { errorCode: KAFKA_STORAGE_ERROR, message } }
    }
    const { replica, topics, groupId } = this.#deps
    const isCopied = settings.copiesDeadLetters
    const source = { groupId, topic: replica.topic, partition: replica.index, isCopied }
    const append = (batch: Buffer) => topics.append(settings.deadLetterTopic, source, batch)
    let failure = await append(encodeBatch(letters))
    if (failure?.errorCode === MESSAGE_TOO_LARGE) {
      // The original may have fit in its topic only because it was compressed.
      failure = await append(encodeBatch(letters, { compression: 'gzip' }))
    }
    const endOffset = letters.at(-1)!.offset + 1
    if (
      failure === undefined ||
      (failure.errorCode === MESSAGE_TOO_LARGE && letters.length === 1)
    ) {
      this.#nextOffset = endOffset
    } else if (failure.errorCode === MESSAGE_TOO_LARGE) this.#singlyBelow = endOffset
    return { written: failure === undefined ? letters.map(({ offset }) => offset) : [], failure }
  }

  async #collect(ranges: readonly StateBatch[], copies: boolean): Promise<Letter[]> {
    const { replica } = this.#deps
    const letters: Letter[] = []
    let chunk: readonly LogBatch[] = []
    let bytes = 0
    for (const range of ranges) {
      const firstOffset = Math.max(range.firstOffset, this.#nextOffset)
      for (let offset = firstOffset; offset <= range.lastOffset; offset++) {
        let original: LogRecord | undefined
        // A record that retention or compaction has removed gets only the headers.
        if (copies && offset >= replica.earliestOffset) {
          if (offset > (chunk.at(-1)?.lastOffset ?? -1)) {
            if (replica.reads.checkReader(-1) !== 0) return letters
            const read = await readBatches(replica, offset, 'uncommitted')
            if (typeof read === 'number' || read.length === 0) return letters
            chunk = read
          }
          const batch = chunk.find(({ lastOffset }) => lastOffset >= offset)!
          original = batch.records()?.find((record) => record.offset === offset)
        }
        const letter = this.#letter(offset, range, original)
        letters.push(letter)
        bytes += bytesOf(letter)
        const isFull = letters.length === BATCH_RECORDS_MAX || bytes >= BATCH_BYTES
        if (isFull || offset < this.#singlyBelow) return letters
      }
    }
    return letters
  }

  #letter(offset: number, range: StateBatch, original: LogRecord | undefined): Letter {
    const { clock, replica, groupId } = this.#deps
    const context = {
      topic: replica.topic,
      partition: replica.index,
      offset,
      group: groupId,
      'delivery.count': range.deliveryCount,
      message: range.cause === REJECTED ? REJECTED_TEXT : EXHAUSTED_TEXT,
    }
    const headers = [
      ...(original?.headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)) ?? []),
      ...Object.entries(context).map(([name, value]) => ({
        key: HEADER_PREFIX + name,
        value: Buffer.from(String(value)),
      })),
    ]
    const { key = null, value = null } = original ?? {}
    return { offset, timestampMs: clock.nowMs(), key, value, headers }
  }
}

function bytesOf({ key, value, headers = [] }: NewRecord): number {
  const headerBytes = headers.reduce(
    (sum, one) => sum + one.key.length + (one.value?.length ?? 0),
    0,
  )
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}
