/** What a handler is told about its job. The costly parts are created only if they are used. */

import { ID_HEADER, KEEP_HEADER, RECEIPT_HEADER } from '../../base/wire/messages/1000-queue-jobs.ts'
import type { Delivery } from '../client/share/locks.ts'
import type { Codec } from '../client/topics/codec.ts'
import type { JobContext } from './job.ts'

/** The header of a job that has its own timeout, in milliseconds. */
export const TIMEOUT_HEADER = 'odradek.timeout'
const OWN_HEADERS = [ID_HEADER, KEEP_HEADER, RECEIPT_HEADER, TIMEOUT_HEADER]

type Headed = Pick<Delivery['record'], 'headers'>

export function headerOf({ headers }: Headed, name: string): string | undefined {
  return headers.findLast(({ key }) => key === name)?.value?.toString()
}

/** Returns the headers that the job was added with. */
export function headersOf({ headers }: Headed): Record<string, Buffer | null> {
  const given = headers.filter(({ key }) => !OWN_HEADERS.includes(key))
  return Object.fromEntries(given.map(({ key, value }) => [key, value]))
}

export function decodeJob<T>(
  codec: Codec<T>,
  { value, headers }: Pick<Delivery['record'], 'value' | 'headers'>,
): T {
  if (value === null) throw new Error('the record has no value')
  return codec.decodeWithHeaders ? codec.decodeWithHeaders(value, headers) : codec.decode(value)
}

export class Context implements JobContext {
  readonly attempt: number
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly #record: Delivery['record']
  /** Set when another worker may have the job. */
  isInDoubt = false
  /** Whether the loss of the lock has been logged. */
  isReported = false
  hasTimedOut = false
  #usesSignal = false
  #controller: AbortController | undefined

  constructor({ record, lock }: Delivery, attempts: number) {
    this.attempt = Math.min(lock.deliveryCount, attempts)
    this.partition = record.partition
    this.offset = record.offset
    this.timestampMs = record.timestampMs
    this.#record = record
  }

  /** A handler that has asked for its signal may have ended early because of it. */
  get isInterrupted(): boolean {
    return this.isInDoubt && this.#usesSignal
  }

  get signal(): AbortSignal {
    this.#usesSignal = true
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  get key(): string | null {
    return this.#record.key?.toString() ?? null
  }

  get headers(): Record<string, Buffer | null> {
    return headersOf(this.#record)
  }

  get id(): string | null {
    return headerOf(this.#record, ID_HEADER) ?? null
  }

  abort(reason: string, name = 'AbortError'): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(new DOMException(reason, name))
  }
}
