/** Formats the records of `consume`. Keys and values never pass through a text decoder. */
import { TextBytes } from '../../base/text-bytes.ts'
import { sliceOf } from '../../base/wire/batch/records.ts'
import type { BatchReader, ConsumedRecord } from '../../libraries/client/fetched-batches.ts'
import { jsonLineWriter } from '../../libraries/client/record-json.ts'
import { type Format, isText, yamlOf } from '../output.ts'

export interface PrintOptions {
  readonly keys?: boolean
  readonly raw?: boolean
  readonly base64?: boolean
  readonly nullMarker?: string
}

const TAB = 0x09
const LF = 0x0a

export class RecordPrinter {
  readonly #options: PrintOptions
  readonly #format: Format
  readonly #hasKeys: boolean
  readonly #out = new TextBytes()
  readonly #jsonWriters: ReturnType<typeof jsonLineWriter>[] = []

  /** All records must be from one topic. */
  constructor(options: PrintOptions, format: Format) {
    this.#options = options
    this.#format = format
    this.#hasKeys = format === 'wide' || options.keys === true
  }

  /** Prints the reader's current record. A line of text needs no object for it. */
  addCurrent(reader: BatchReader): undefined {
    if (!isText(this.#format)) return this.add(reader.record())
    const { bytes } = reader
    if (this.#hasKeys) {
      this.#addKey(
        reader.partition,
        reader.offset,
        sliceOf(bytes, reader.keyStart, reader.keyLength),
      )
    }
    this.#addValue(bytes, reader.valueStart, reader.valueLength)
  }

  add(record: ConsumedRecord): undefined {
    const { topic, partition, offset, key, value } = record
    if (isText(this.#format)) {
      if (this.#hasKeys) this.#addKey(partition, offset, key)
      this.#addValue(value, 0, value?.length ?? -1)
    } else {
      this.#jsonWriters[partition] ??= jsonLineWriter(
        topic,
        partition,
        this.#options.base64 === true,
      )
      this.#jsonWriters[partition](this.#out, record)
    }
  }

  /** Returns the text of the records since the last call. The next record overwrites it. */
  take(): Buffer {
    const text = this.#out.take()
    if (this.#format !== 'yaml') return text
    const lines = String(text).split('\n').slice(0, -1)
    return Buffer.from(lines.map((line) => `${yamlOf([JSON.parse(line)])}\n`).join(''))
  }

  #addKey(partition: number, offset: number, key: Buffer | null): void {
    if (this.#format === 'wide') this.#out.text(`${partition}:${offset}\t`)
    this.#addField(key, 0, key?.length ?? -1)
    this.#out.byte(TAB)
  }

  #addValue(bytes: Buffer | null, start: number, length: number): void {
    this.#addField(bytes, start, length)
    if (this.#options.raw !== true) this.#out.byte(LF)
  }

  /** The length of a null is -1. */
  #addField(bytes: Buffer | null, start: number, length: number): void {
    if (bytes === null || length < 0) this.#out.text(this.#options.nullMarker ?? '')
    else if (this.#options.base64) this.#out.text(bytes.toString('base64', start, start + length))
    else this.#out.bytes(bytes, start, length)
  }
}
