/** A work queue that runs the jobs of each key in order, for up to `concurrency` keys at a time. */

/** How many jobs a drain can be expected to run one after the other. */
export const DEPTH_MAX = 8

export class Lanes<T> {
  readonly #concurrency: number
  /** Returns undefined if the job completes synchronously. Must never throw or reject. */
  readonly #work: (job: T) => void | Promise<void>
  /** For each key with a running or ready job, the jobs queued after it. */
  readonly #waiting = new Map<string, T[] | undefined>()
  readonly #ready: { readonly key: string; readonly job: T }[] = []
  #running = 0
  #queuedCount = 0
  #isPaused = false

  constructor(concurrency: number, work: (job: T) => void | Promise<void>) {
    this.#concurrency = concurrency
    this.#work = work
  }

  get isRunning(): boolean {
    return this.#running > 0
  }

  /** Whether the queued jobs of this key, or of all keys, are as many as a drain can finish. */
  isFull(key: string): boolean {
    if (this.#ready.length >= this.#concurrency) return true
    if (this.#queuedCount >= this.#concurrency * DEPTH_MAX) return true
    return (this.#waiting.get(key)?.length ?? 0) >= DEPTH_MAX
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
    const done = this.#work(job)
    if (done === undefined) return
    this.#running++
    this.#waiting.set(key, undefined)
    void this.#wait(key, done)
  }

  #start(): void {
    while (!this.#isPaused && this.#running < this.#concurrency) {
      const next = this.#ready.shift()
      if (next === undefined) return
      this.#queuedCount--
      this.#running++
      const done = this.#work(next.job)
      if (done === undefined) this.#end(next.key)
      else void this.#wait(next.key, done)
    }
  }

  async #wait(key: string, done: Promise<void>): Promise<void> {
    await done
    this.#end(key)
    this.#start()
  }

  #end(key: string): void {
    this.#running--
    const job = this.#waiting.get(key)?.shift()
    if (job === undefined) this.#waiting.delete(key)
    else this.#ready.push({ key, job })
  }
}
