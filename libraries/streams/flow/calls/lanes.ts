/** A work queue that runs the jobs of each key in order, for up to `concurrency` keys at a time. */
import type { Clock } from '../../../../base/clock.ts'
import { burstMaxOf, type KeyPace, nextEstimateMs, nextPace } from '../../../client/read-ahead.ts'

/** How long a drain waits for calls that follow each other. */
export const DRAIN_MS_MAX = 27_000
/** This many jobs may wait for each handler however slow it is, so that keys run concurrently. */
const WAITING_MIN = 8

export class Lanes<T> {
  readonly #concurrency: number
  readonly #clock: Clock
  /** Returns undefined if the job completes synchronously. Must never throw or reject. */
  readonly #work: (job: T) => void | Promise<void>
  /** For each key with a running or ready job, the jobs queued after it. */
  readonly #waiting = new Map<string, T[] | undefined>()
  /** How long the jobs of those keys have recently taken, once one has ended. */
  readonly #paces = new Map<string, KeyPace>()
  readonly #ready: { readonly key: string; readonly job: T }[] = []
  /** How long the jobs of all keys have recently taken. */
  #handlerMs: number | undefined
  #running = 0
  #queuedCount = 0
  #isPaused = false

  constructor(concurrency: number, clock: Clock, work: (job: T) => void | Promise<void>) {
    this.#clock = clock
    this.#concurrency = concurrency
    this.#work = work
  }

  get isRunning(): boolean {
    return this.#running > 0
  }

  /**
   * Whether no handler needs more jobs, or a drain could not finish more of this key. `burstLength`
   * is the number of jobs in a row that the key has received from its task.
   */
  isFull(key: string, burstLength: number): boolean {
    const concurrency = this.#concurrency
    if (this.#ready.length >= concurrency) return true
    const isBusy = this.#running + this.#ready.length >= concurrency
    if (isBusy && this.#queuedCount >= concurrency * WAITING_MIN) return true
    const depth = this.#waiting.get(key)?.length ?? 0
    if (depth < WAITING_MIN) return false
    const burst = { depth, burstLength, pace: this.#paces.get(key) }
    return depth >= burstMaxOf(burst, this.#handlerMs, concurrency, DRAIN_MS_MAX)
  }

  add(key: string, job: T): void {
    if (this.#waiting.size > 0 && this.#waiting.has(key)) {
      const waiting = this.#waiting.get(key)
      if (waiting === undefined) this.#waiting.set(key, [job])
      else waiting.push(job)
      this.#queuedCount++
      return
    }
    if (!this.#isPaused && this.#running === 0 && this.#ready.length === 0) {
      this.#startAlone(key, job)
      return
    }
    this.#waiting.set(key, undefined)
    this.#ready.push({ key, job })
    this.#queuedCount++
    this.#start()
  }

  /** Stops starting new jobs. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#start()
  }

  /** Fast path: a job that completes synchronously needs no bookkeeping. */
  #startAlone(key: string, job: T): void {
    const startMs = this.#clock.monotonicMs()
    const done = this.#work(job)
    if (done === undefined) return
    this.#running++
    this.#waiting.set(key, undefined)
    void this.#wait(key, done, startMs)
  }

  #start(): void {
    while (!this.#isPaused && this.#running < this.#concurrency) {
      const next = this.#ready.shift()
      if (next === undefined) return
      this.#queuedCount--
      this.#running++
      const startMs = this.#clock.monotonicMs()
      const done = this.#work(next.job)
      if (done === undefined) this.#end(next.key)
      else void this.#wait(next.key, done, startMs)
    }
  }

  async #wait(key: string, done: Promise<void>, startMs: number): Promise<void> {
    await done
    if (this.#waiting.get(key) !== undefined) {
      const tookMs = this.#clock.monotonicMs() - startMs
      this.#paces.set(key, nextPace(this.#paces.get(key), tookMs))
      this.#handlerMs = nextEstimateMs(this.#handlerMs, tookMs)
    }
    this.#end(key)
    this.#start()
  }

  #end(key: string): void {
    this.#running--
    const job = this.#waiting.get(key)?.shift()
    if (job === undefined) {
      this.#waiting.delete(key)
      this.#paces.delete(key)
    } else this.#ready.push({ key, job })
  }
}
