/** Runs work on worker threads, which start on demand and end when they are idle. */
import { Worker } from 'node:worker_threads'
import { messageOf } from '../errors.ts'
import type { Logger } from '../logger.ts'
import type { Work, Workers } from '../workers.ts'
import { usableCores } from './cores.ts'
import { systemText } from './system-text.ts'

interface Job {
  readonly source: Buffer
  readonly name: string
  readonly input: unknown
  done(result?: unknown): void
  readonly costBytes: number
  /** Fair queueing: a small job passes larger ones, but none waits forever. */
  readonly rank: number
}

interface Thread {
  readonly worker: Worker
  readonly jobs: Job[]
  readonly idle: NodeJS.Timeout
}

const IDLE_MS = 30_000
/** A thread would only delay a job that costs less, unless other jobs can run meanwhile. */
const LONE_BYTES = 128 * 1024
/** A job that costs less is done sooner than a thread starts. */
const START_BYTES = 1024 * 1024
/** A thread gets further jobs up to this cost, so that it does not wait for the event loop. */
const AHEAD_BYTES = 512 * 1024
/** Under a memory limit, there is one thread for this much of it. */
const MEMORY_PER_THREAD_BYTES = 256 * 1024 * 1024
const THREAD_ADDRESS_BYTES = 2 * 1024 ** 3
/** What the zstd decoder of each thread reserves, if it can. */
const WEBASSEMBLY_ADDRESS_BYTES = 10 * 1024 ** 3

export class ThreadPool implements Workers {
  readonly worthBytes = 24 * 1024
  readonly #logger: Logger
  readonly #script: URL
  readonly #idleMs: number
  readonly #threads = new Set<Thread>()
  /** In the order of their ranks. */
  readonly #queue: Job[] = []
  #startedRank = 0
  #threadsMax = () => 1
  #affordable: number | undefined
  #failedMs = Number.NEGATIVE_INFINITY

  constructor(logger: Logger, script: URL, idleMs = IDLE_MS) {
    this.#logger = logger
    this.#script = script
    this.#idleMs = idleMs
  }

  get threadCount(): number {
    return this.#threads.size
  }

  limit(threadsMax: () => number): void {
    this.#threadsMax = threadsMax
  }

  run<I, O>(work: Work<I, O>, source: Buffer, input: I, done: (result?: O) => void): void {
    const costBytes = work.costOf(source, input)
    const rank = this.#startedRank + costBytes
    const at = this.#queue.findLastIndex((job) => job.rank <= rank) + 1
    const job = { source, name: work.name, input, done, costBytes, rank }
    const isIdle = this.#queue.length === 0 && [...this.#threads].every((one) => !one.jobs.length)
    const isLone = isIdle && costBytes < LONE_BYTES
    if (!isLone && this.#threads.size === 0) {
      this.#start()
      if (costBytes < START_BYTES || this.#threads.size === 0) {
        setImmediate(() => done())
        return
      }
    }
    this.#queue.splice(at, 0, job)
    if (isLone) setImmediate(() => this.#giveBack(job))
    else this.#dispatch()
  }

  #giveBack(job: Job): void {
    const at = this.#queue.indexOf(job)
    if (at >= 0) this.#queue.splice(at, 1)[0]!.done()
  }

  #dispatch(): void {
    while (this.#queue.length > 0) {
      const thread = this.#choose()
      if (thread === undefined) return
      const job = this.#queue.shift()!
      const copy = Buffer.allocUnsafeSlow(job.source.length)
      job.source.copy(copy)
      this.#startedRank = job.rank
      thread.jobs.push(job)
      thread.worker.postMessage({ name: job.name, bytes: copy.buffer, input: job.input }, [
        copy.buffer,
      ])
    }
  }

  /** Prefers the older threads, so that the others can end. */
  #choose(): Thread | undefined {
    const usable = [...this.#threads].slice(0, this.#countMax())
    const loads = usable.map(({ jobs }) => jobs.reduce((sum, job) => sum + job.costBytes, 0))
    const least = Math.min(...loads)
    if (least > 0) this.#start()
    return least < AHEAD_BYTES ? usable[loads.indexOf(least)] : undefined
  }

  #countMax(): number {
    this.#affordable ??= Math.min(usableCores(), affordableThreads())
    return Math.min(this.#threadsMax(), this.#affordable)
  }

  #start(): void {
    if (this.#threads.size >= this.#countMax()) return
    if (performance.now() - this.#failedMs < this.#idleMs) return
    try {
      const worker = new Worker(this.#script, { execArgv: [] })
      const idle = setTimeout(() => thread.jobs.length === 0 && this.#end(thread), this.#idleMs)
      const thread: Thread = { worker, jobs: [], idle: idle.unref() }
      this.#threads.add(thread)
      worker.on('message', (result: unknown) => {
        const job = thread.jobs.shift()
        idle.refresh()
        this.#dispatch()
        job?.done(result)
      })
      worker.on('error', (error) => this.#onFailure(error))
      worker.on('exit', () => this.#end(thread))
      worker.unref()
    } catch (error) {
      this.#onFailure(error)
    }
  }

  /** The callers of unfinished jobs do the work themselves. */
  #end(thread: Thread): void {
    if (!this.#threads.delete(thread)) return
    clearTimeout(thread.idle)
    void thread.worker.terminate()
    const orphans = thread.jobs
      .splice(0)
      .concat(this.#threads.size > 0 ? [] : this.#queue.splice(0))
    this.#dispatch()
    for (const { done } of orphans) done()
  }

  #onFailure(error: unknown): void {
    this.#failedMs = performance.now()
    this.#logger.warn('A worker thread failed, so the event loop does its work', {
      event: 'node.worker_failed',
      error: messageOf(error),
    })
  }
}

/** The number of threads that the limits on memory and on address space allow. */
export function affordableThreads(): number {
  const byMemory = Math.floor((process.constrainedMemory() || Infinity) / MEMORY_PER_THREAD_BYTES)
  return Math.min(Math.max(1, byMemory), addressableThreads(textOf))
}

/** V8 aborts the process if a thread finds no address space, which `ulimit -v` limits. */
export function addressableThreads(read: (path: string) => string): number {
  const limit = /^Max address space +(\d+)/m.exec(read('/proc/self/limits'))?.[1]
  const limitBytes = Number(limit ?? Infinity)
  const decoderBytes = limitBytes > WEBASSEMBLY_ADDRESS_BYTES ? WEBASSEMBLY_ADDRESS_BYTES : 0
  // The event loop needs as much as a thread.
  return Math.max(0, Math.floor(limitBytes / (THREAD_ADDRESS_BYTES + decoderBytes)) - 1)
}

const textOf = (path: string) => systemText(path) ?? ''
