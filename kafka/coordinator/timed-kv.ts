/** Wraps a key-value store to record the latency of each type of operation. */
import type { Clock } from '../../base/clock.ts'
import type { Kv, KvRange, KvWrite } from '../../base/kv.ts'
import { Histogram, SECONDS_BUCKETS } from '../../base/metrics.ts'

/** `iterate` covers a whole iteration, including the time that the caller spends on each entry. */
export const STORE_OPERATIONS = ['get', 'batch', 'iterate', 'clear'] as const
export type StoreOperation = (typeof STORE_OPERATIONS)[number]
export type StoreSeconds = Readonly<Record<StoreOperation, Histogram>>

export function storeSeconds(): StoreSeconds {
  const made = () => new Histogram(SECONDS_BUCKETS)
  return { get: made(), batch: made(), iterate: made(), clear: made() }
}

export class TimedKv implements Kv {
  readonly #kv: Kv
  readonly #clock: Clock
  readonly #seconds: StoreSeconds

  constructor(kv: Kv, clock: Clock, seconds: StoreSeconds) {
    this.#kv = kv
    this.#clock = clock
    this.#seconds = seconds
  }

  get(key: Uint8Array): Promise<Buffer | undefined> {
    return this.#time('get', () => this.#kv.get(key))
  }

  getSync(key: Uint8Array): Buffer | undefined {
    const startedMs = this.#clock.monotonicMs()
    try {
      return this.#kv.getSync(key)
    } finally {
      this.#observe('get', startedMs)
    }
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    return this.#time('get', () => this.#kv.getMany(keys))
  }

  batch(writes: Iterable<KvWrite>): Promise<void> {
    return this.#time('batch', () => this.#kv.batch(writes))
  }

  async *entries(range?: KvRange): AsyncGenerator<readonly [Buffer, Buffer]> {
    const startedMs = this.#clock.monotonicMs()
    try {
      yield* this.#kv.entries(range)
    } finally {
      this.#observe('iterate', startedMs)
    }
  }

  clear(range: Pick<KvRange, 'from' | 'to'>): Promise<void> {
    return this.#time('clear', () => this.#kv.clear(range))
  }

  close(): Promise<void> {
    return this.#kv.close()
  }

  async #time<T>(operation: StoreOperation, run: () => Promise<T>): Promise<T> {
    const startedMs = this.#clock.monotonicMs()
    try {
      return await run()
    } finally {
      this.#observe(operation, startedMs)
    }
  }

  #observe(operation: StoreOperation, startedMs: number): void {
    this.#seconds[operation].observe((this.#clock.monotonicMs() - startedMs) / 1000)
  }
}
