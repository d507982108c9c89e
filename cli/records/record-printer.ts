/** Formats the records of `consume`. Keys and values never pass through a text decoder. */
import { TextBytes } from '../../base/text-bytes.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import { jsonLineWriter } from '../../libraries/client/record-json.ts'
import { type Format, isText, yamlOf } from '../output.ts'

export interface PrintOptions {
  readonly keys?: boolean
  readonly raw?: boolean
  readonly base64?: boolean
  readonly nullMarker?: string
}

export class RecordPrinter {
  readonly #options: PrintOptions
  readonly #format: Format
  readonly #out = new TextBytes()
  readonly #jsonWriters: ReturnType<typeof jsonLineWriter>[] = []

  /** All records must be from one topic. */
  constructor(options: PrintOptions, format: Format) {
    this.#options = options
    this.#format = format
  }

  add(record: ConsumedRecord): undefined {
    if (isText(this.#format)) this.#addText(record)
    else {
      const { topic, partition } = record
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

  #addText({ partition, offset, key, value }: ConsumedRecord): void {
    const isWide = this.#format === 'wide'
    if (isWide) this.#out.text(`${partition}:${offset}\t`)
    if (isWide || this.#options.keys === true) {
      this.#addField(key)
      this.#out.text('\t')
    }
    this.#addField(value)
    if (this.#options.raw !== true) this.#out.text('\n')
  }

  #addField(bytes: Buffer | null): void {
    if (bytes === null) this.#out.text(this.#options.nullMarker ?? '')
    else if (this.#options.base64 === true) this.#out.text(bytes.toString('base64'))
    else this.#out.bytes(bytes)
  }
}
