/**
 * Support for the codecs of `odradek/schemas`, which load the schema of a record before they can
 * decode it.
 *
 * Invariant: no record fails because a schema is not loaded. Fetched records wait for their schemas
 * before they are queued. If a task meets another schema, as in state that an earlier release has
 * written, its uncommitted work is discarded and done again once that schema has been loaded.
 */
import { UserError } from '../../../base/errors.ts'
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { BatchReader } from '../../client/fetched-batches.ts'
import type { Log } from '../../client/observe/log.ts'
import { type Codec, NotReadyError, whenReady } from '../../client/topics/codec.ts'

interface Codecs {
  readonly key?: Codec<unknown> | undefined
  readonly value: Codec<unknown>
}

export const hasSchemas = ({ key, value }: Codecs): boolean =>
  (key?.framing ?? value.framing) !== undefined

/** Finds a NotReadyError among an error and its causes. */
export function notReadyIn(error: unknown): NotReadyError | undefined {
  const seen = new Set<unknown>()
  for (let one = error; one instanceof Object && !seen.has(one); one = (one as Error).cause) {
    if (one instanceof NotReadyError) return one
    seen.add(one)
  }
  return undefined
}

/** Removes the headers that name the schemas of a record, as they do not apply to its results. */
export function withoutFraming(headers: readonly RecordHeader[], topics: readonly Codecs[]) {
  return headers.filter(({ key: name }) => {
    return !topics.some(
      ({ key, value }) => name === key?.framing?.header || name === value.framing?.header,
    )
  })
}

export class SchemaWaiter {
  readonly #log: Log
  #isClosed = false

  constructor(log: Log) {
    this.#log = log
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Runs a function until the schemas that it needs are loaded. Throws UserError once closed. */
  async run<T>(decode: () => T): Promise<T> {
    let isFirst = true
    const found = await whenReady(
      () => {
        isFirst = false
        try {
          return decode()
        } catch (error) {
          throw notReadyIn(error) ?? error
        }
      },
      () => isFirst || !this.#isClosed,
      (line) => this.#log(line, { event: 'streams.codec_waiting' }),
    )
    if (found !== undefined) return found.value
    throw new UserError('the application was closed while it was waiting for the schema registry')
  }

  /** Loads the schemas of fetched records. */
  async prepare(reader: BatchReader, { key, value }: Codecs): Promise<void> {
    let hasRecord = reader.next()
    const prepare = (codec: Codec<unknown> | undefined, at: number, length: number) => {
      if (length !== -1)
        codec?.framing?.prepare(reader.bytes.subarray(at, at + length), reader.headers())
    }
    await this.run(() => {
      for (; hasRecord; hasRecord = reader.next()) {
        prepare(key, reader.keyStart, reader.keyLength)
        prepare(value, reader.valueStart, reader.valueLength)
      }
    })
  }

  close(): void {
    this.#isClosed = true
  }
}
