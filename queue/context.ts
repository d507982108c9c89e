/** What a handler is told about its job. The costly parts are created only if they are used. */
import type { Delivery } from '../client/share/locks.ts'
import type { JobContext } from './job.ts'

export class Context implements JobContext {
  readonly attempt: number
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly #record: Delivery['record']
  #controller: AbortController | undefined

  constructor({ record, lock }: Delivery, attempts: number) {
    this.attempt = Math.min(lock.deliveryCount, attempts)
    this.partition = record.partition
    this.offset = record.offset
    this.timestampMs = record.timestampMs
    this.#record = record
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  get key(): string | null {
    return this.#record.key?.toString() ?? null
  }

  get headers(): Record<string, Buffer | null> {
    return Object.fromEntries(this.#record.headers.map(({ key, value }) => [key, value]))
  }

  abort(reason: string): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(new DOMException(reason, 'AbortError'))
  }
}
