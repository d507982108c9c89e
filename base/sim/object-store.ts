/**
 * A simulated object store that all machines of a world share. It delays requests, loses requests
 * and responses, applies a put after its caller has given up, and corrupts the bytes of a response.
 */
import type { Clock, Timer } from '../clock.ts'
import {
  missingObject,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../object-store.ts'
import type { SimRandom } from './random.ts'

const PAGE_KEYS = 50

export class SimBucket {
  readonly name: string
  readonly objects = new Map<string, Buffer>()
  /** While set, every request fails with this code. */
  outage: 'unavailable' | 'rejected' | undefined
  /** The probability that a request meets one of the faults. */
  faultProbability = 0
  /** A request and its response each take up to this long. */
  latencyMsMax = 2
  /** Requests for these keys are rejected, as for an archived or a locked object. */
  readonly forbidden = new Set<string>()
  /** A request is throttled if this returns true for its key or prefix. */
  throttles: ((key: string) => boolean) | undefined
  /** A put is confirmed without taking effect if this returns true. */
  dropsPut: ((key: string) => boolean) | undefined
  /** Called before an object is deleted. */
  onDelete: ((key: string) => void) | undefined
  readonly #clock: Clock
  readonly #random: SimRandom

  /** `clock` belongs to no process, so a request takes effect even if its sender has died. */
  constructor(name: string, clock: Clock, random: SimRandom) {
    this.name = name
    this.#clock = clock
    this.#random = random
  }

  /** Returns a client whose responses arrive in the process that owns `clock`. */
  connect(clock: Clock): ObjectStore {
    const pending = new Map<Timer, (error: unknown) => void>()
    const send = <T>(key: string, apply: () => T): Promise<T> =>
      new Promise((resolve, reject) => {
        const { delayMs, outcome } = this.#schedule(() => {
          if (this.throttles?.(key)) throw this.#failure('throttled')
          return apply()
        })
        const timer = clock.after(delayMs, () => {
          pending.delete(timer)
          const result = outcome()
          if (result instanceof ObjectStoreError) reject(result)
          else resolve(result)
        })
        pending.set(timer, reject)
      })
    return {
      name: this.name,
      put: (key, bytes) => {
        const copy = Buffer.from(bytes)
        return send(key, () => {
          if (this.dropsPut?.(key) !== true) this.objects.set(key, copy)
        })
      },
      get: (key, { position, sizeBytes } = { position: 0, sizeBytes: Number.MAX_SAFE_INTEGER }) =>
        send(key, () => this.#read(key, position, position + sizeBytes)),
      list: (prefix, token = '') => send(prefix, () => this.#list(prefix, token)),
      delete: (key) =>
        send(key, () => {
          if (this.forbidden.has(key)) throw this.#failure('rejected')
          if (this.objects.has(key)) this.onDelete?.(key)
          this.objects.delete(key)
        }),
      close: () => {
        for (const [timer, reject] of pending) {
          timer.cancel()
          reject(this.#failure('unavailable'))
        }
        pending.clear()
      },
    }
  }

  #schedule<T>(apply: () => T): { delayMs: number; outcome(): T | ObjectStoreError } {
    const random = this.#random
    const fault = random.chance(this.faultProbability) ? random.below(3) : -1
    const [isRequestLost, isResponseLost, isLate] = [fault === 0, fault === 1, fault === 2]
    const arrivalMs = random.unit() * this.latencyMsMax
    const delayMs = arrivalMs + 0.01 + random.unit() * this.latencyMsMax
    let result: T | ObjectStoreError = this.#failure(this.outage ?? 'unavailable')
    if (this.outage === undefined && !isRequestLost) {
      this.#clock.after(isLate ? delayMs + arrivalMs + 1 : arrivalMs, () => {
        try {
          const value = apply()
          if (!isResponseLost && !isLate) result = value
        } catch (error) {
          if (!(error instanceof ObjectStoreError)) throw error
          result = error
        }
      })
    }
    return { delayMs, outcome: () => result }
  }

  #read(key: string, start: number, end: number): Buffer {
    if (this.forbidden.has(key)) throw this.#failure('rejected', `request for ${key}`)
    const stored = this.objects.get(key)
    if (stored === undefined) throw missingObject(this.name, key)
    const bytes = Buffer.from(stored.subarray(start, end))
    if (bytes.length > 0 && this.#random.chance(this.faultProbability)) {
      bytes[this.#random.below(bytes.length)]! ^= 1 << this.#random.below(8)
    }
    return bytes
  }

  #list(prefix: string, after: string): ObjectPage {
    const all = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after)
    const keys = all.sort().slice(0, PAGE_KEYS)
    const sizes = new Map(keys.map((key) => [key, this.objects.get(key)!.length]))
    return { keys, sizes, next: all.length > keys.length ? keys.at(-1) : undefined }
  }

  #failure(code: ObjectStoreError['code'], what = 'request'): ObjectStoreError {
    return new ObjectStoreError(code, `The ${what} at ${this.name} failed: ${code}`)
  }
}
