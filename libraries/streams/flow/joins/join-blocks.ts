/**
 * Packs the records of a join buffer into blocks, each of which is one entry of the store and one
 * record of its changelog. Buffered records never change, and each entry has a high fixed cost.
 *
 * A block holds records from one second of event time, and its store key is the last millisecond of
 * that second followed by a sequence number (4 bytes). Each record is encoded as its millisecond
 * within the second, the lengths of its key and its value (4 bytes each), the key and the value. A
 * record's address is the sequence number of its block and its position in it (4 bytes each).
 */
import type { CommittedStore } from '../../state/committed-store.ts'
import {
  FIRST_SEQUENCE,
  TIME_BYTES,
  timeAt,
  timeText,
  UINT32_BYTES,
  uint32At,
  uint32Text,
} from '../../state/layout.ts'
import { CHANGE_BYTES, type Change } from '../../stores/store-cache.ts'
import type { UndoLog } from '../../stores/undo.ts'

export const ADDRESS_BYTES = 2 * UINT32_BYTES
const HEADER_BYTES = 3 * UINT32_BYTES
const SPAN_MS = 1000
/** Reading one record from disk reads its whole block. */
const BLOCK_BYTES = 4096
/** The heap usage of the string pieces of a record, until a commit flattens its block. */
const PIECES_BYTES = 100
const LAST_SEQUENCE = 0xffff_ffff

interface Block {
  readonly sequence: number
  readonly storeKey: string
  text: string
  latestMs: number
}

const lastMsOf = (timestampMs: number): number =>
  timestampMs - (timestampMs % SPAN_MS) + SPAN_MS - 1

/** Iterates over the records of a stored block. */
export function* recordsOfBlock(storeKey: string, text: string) {
  const firstMs = timeAt(storeKey, 0) - SPAN_MS + 1
  for (let at = 0; at < text.length;) {
    const keyEnd = at + HEADER_BYTES + uint32At(text, at + UINT32_BYTES)
    yield {
      timestampMs: firstMs + uint32At(text, at),
      keyText: text.slice(at + HEADER_BYTES, keyEnd),
      address: storeKey.slice(TIME_BYTES) + uint32Text(at),
    }
    at = keyEnd + uint32At(text, at + 2 * UINT32_BYTES)
  }
}

export class JoinBlocks {
  /** The estimated heap usage of the records appended since the last `take`. */
  uncommittedBytes = 0
  readonly #committed: CommittedStore
  readonly #undo: UndoLog
  /** The block that receives the next record of each second. */
  readonly #open = new Map<number, Block>()
  /** The blocks created since the last `take`, and those being committed, by sequence number. */
  #fresh = new Map<number, Block>()
  #taken = new Map<number, Block>()
  nextSequence: number

  constructor(committed: CommittedStore, undo: UndoLog, nextSequence = FIRST_SEQUENCE) {
    this.#committed = committed
    this.#undo = undo
    this.nextSequence = nextSequence
  }

  /** Appends an encoded record and returns its address. */
  append(keyText: string, valueText: string, timestampMs: number): string {
    const lengths = uint32Text(keyText.length) + uint32Text(valueText.length)
    const record = uint32Text(timestampMs % SPAN_MS) + lengths + keyText + valueText
    const block = this.#blockFor(lastMsOf(timestampMs), record.length)
    const { text, latestMs } = block
    this.#undo.add({ undo: () => Object.assign(block, { text, latestMs }) })
    block.text += record
    this.uncommittedBytes += PIECES_BYTES + record.length
    block.latestMs = Math.max(latestMs, timestampMs)
    return uint32Text(block.sequence) + uint32Text(text.length)
  }

  /** Returns the encoded value of the record whose address is at the end of `key`. */
  read(key: string, timestampMs: number): string {
    const sequence = uint32At(key, key.length - ADDRESS_BYTES)
    const at = uint32At(key, key.length - UINT32_BYTES)
    const text =
      (this.#fresh.get(sequence) ?? this.#taken.get(sequence))?.text ??
      this.#committed.get(timeText(lastMsOf(timestampMs)) + uint32Text(sequence))!.value
    const start = at + HEADER_BYTES + uint32At(text, at + UINT32_BYTES)
    return text.slice(start, start + uint32At(text, at + 2 * UINT32_BYTES))
  }

  take(): Change[] {
    this.#taken = this.#fresh
    this.#fresh = new Map()
    this.#open.clear()
    this.uncommittedBytes = 0
    return [...this.#taken.values()]
      .filter(({ text }) => text !== '')
      .map(({ storeKey, text, latestMs: timestampMs }) => {
        const kept = { value: text, timestampMs }
        return { key: undefined, value: undefined, timestampMs, storeKey, kept }
      })
  }

  onCommitted(): void {
    this.#taken.clear()
  }

  #blockFor(lastMs: number, recordBytes: number): Block {
    const open = this.#open.get(lastMs)
    if (open !== undefined && open.text.length + recordBytes <= BLOCK_BYTES) return open
    const sequence = this.nextSequence
    this.nextSequence = sequence === LAST_SEQUENCE ? FIRST_SEQUENCE : sequence + 1
    const storeKey = timeText(lastMs) + uint32Text(sequence)
    const block = { sequence, storeKey, text: '', latestMs: -1 }
    this.#open.set(lastMs, block)
    this.#fresh.set(sequence, block)
    this.uncommittedBytes += CHANGE_BYTES
    return block
  }
}
