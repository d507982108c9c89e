/**
 * Waits for the outcomes of any number of jobs, with one request for each node.
 *
 * Invariant: every job is asked about again after REFRESH_MS, so a notice that a leader has lost
 * only delays its outcome.
 */
import type { Timer } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { nextTurn } from '../../base/slices.ts'
import {
  AWAIT,
  type JobStatus,
  OPERATIONS_MAX,
  OUTCOME,
  UNFINISHED,
  UNKNOWN,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { BLANK } from '../client/admin/job-operations.ts'
import type { Cluster } from '../client/cluster.ts'
import { check } from '../client/errors.ts'
import { delayMs, isTransient } from '../client/retry.ts'
import { explained } from './error-messages.ts'
import { askLeader } from './leader-requests.ts'

interface Wait extends Question {
  /** The partition that has the job. Undefined if all must be asked. */
  partition: number | undefined
  offset: number
  isAsking: boolean
  /** Set if a leader's notice has arrived while the job was being asked about. */
  isStale: boolean
  /** When the leaders last responded. */
  answeredMs: number
}

interface Question {
  readonly id: string
  resolve(status: JobStatus): void
  reject(error: unknown): void
}

const REFRESH_MS = 2000
const HOMES_MAX = 10_000
/** Older metadata could lack a partition that has the ID. */
const METADATA_AGE_MS = 1000

export class OutcomeWaiter {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #timeoutMs: number
  readonly #name: string
  readonly #waits = new Map<string, Set<Wait>>()
  /** The questions that are not in flight, for each partition that has any that is not settled. */
  readonly #questions = new Map<number, Question[]>()
  /** The partitions of the jobs with generated IDs that were added last. */
  readonly #homes = new Map<string, number>()
  /** The nodes that have an AWAIT in flight. */
  readonly #listening = new Set<number>()
  #refresh: Timer | undefined

  /** A wait fails if its leader has not responded for `timeoutMs`. */
  constructor(cluster: Cluster, topic: string, random: Random, timeoutMs: number) {
    this.#cluster = cluster
    this.#topic = topic
    this.#timeoutMs = timeoutMs
    this.#name = random.bytes(12).toString('base64url')
  }

  /** Notes where a job is, if no other partition can have its ID. */
  onAdded(id: string, partition: number): void {
    if (this.#homes.size >= HOMES_MAX) this.#homes.clear()
    this.#homes.set(id, partition)
  }

  /** Resolves with a status from COMPLETED on. */
  wait(id: string, signal?: AbortSignal): Promise<JobStatus> {
    signal?.throwIfAborted()
    const { clock } = this.#cluster
    const { promise, resolve, reject } = Promise.withResolvers<JobStatus>()
    const job = { id, partition: this.#homes.get(id), offset: -1 }
    const state = { isAsking: false, isStale: false, answeredMs: clock.monotonicMs() }
    const wait: Wait = { ...job, ...state, resolve, reject }
    const abort = () => this.#fail(wait, signal!.reason)
    signal?.addEventListener('abort', abort)
    this.#waits.getOrInsertComputed(id, () => new Set()).add(wait)
    this.#refresh ??= clock.after(REFRESH_MS, () => this.#askAll())
    void this.#ask(wait)
    return promise.finally(() => signal?.removeEventListener('abort', abort))
  }

  /** Fails the waits with `error`. */
  async close(error: unknown): Promise<void> {
    for (const wait of this.#all()) this.#fail(wait, error)
    await this.#cluster.closeLane(this.#lane)
  }

  get #lane(): string {
    return `await ${this.#name}`
  }

  #all(): IteratorObject<Wait> {
    return this.#waits.values().flatMap((waits) => waits.values())
  }

  #askAll(): void {
    this.#refresh = this.#cluster.clock.after(REFRESH_MS, () => this.#askAll())
    for (const wait of this.#all()) if (!wait.isAsking) void this.#ask(wait)
  }

  #isOpen(wait: Wait): boolean {
    return this.#waits.get(wait.id)?.has(wait) === true
  }

  #remove(wait: Wait): void {
    const waits = this.#waits.get(wait.id)
    if (waits?.delete(wait) && waits.size === 0) this.#waits.delete(wait.id)
    if (this.#waits.size > 0) return
    this.#refresh?.cancel()
    this.#refresh = undefined
  }

  #end(wait: Wait, status: JobStatus): void {
    this.#remove(wait)
    wait.resolve(status)
  }

  #fail(wait: Wait, error: unknown): void {
    this.#remove(wait)
    wait.reject(error)
  }

  async #ask(wait: Wait): Promise<void> {
    const cluster = this.#cluster
    wait.isStale = true
    if (wait.isAsking) return
    wait.isAsking = true
    for (let failures = 0; wait.isStale && this.#isOpen(wait);) {
      wait.isStale = false
      try {
        await this.#locate(wait)
        wait.answeredMs = cluster.clock.monotonicMs()
      } catch (error) {
        const isOver = cluster.clock.monotonicMs() > wait.answeredMs + this.#timeoutMs
        if (isOver || cluster.isClosed || !isTransient(error)) {
          this.#fail(wait, explained(error, cluster, this.#topic))
        } else await cluster.pause(delayMs(++failures))
        wait.isStale = true
      }
    }
    wait.isAsking = false
  }

  /** An ID can be used again, also with another key, so the outcome is that of its latest job. */
  async #locate(wait: Wait): Promise<void> {
    const { id } = wait
    const asked = wait.partition === undefined ? await this.#partitions() : [wait.partition]
    const answers = await Promise.allSettled(asked.map((one) => this.#statusIn(one, id)))
    const found = answers.map((one) => (one.status === 'fulfilled' ? one.value : undefined))
    const at = found.findIndex((one) => one?.status === UNFINISHED)
    if (at >= 0) {
      wait.partition = asked[at]!
      wait.offset = found[at]!.offset
      if (this.#isOpen(wait)) void this.#listen(wait.partition)
      return
    }
    for (const answer of answers) if (answer.status === 'rejected') throw answer.reason
    const ended = found.filter((one) => one!.status !== UNKNOWN)
    ended.sort((a, b) => b!.endedMs - a!.endedMs)
    if (ended.length > 0) return this.#end(wait, ended[0]!)
    const text =
      `queue ${this.#topic} has no outcome for the ID ${id}: there is no such job, its outcome ` +
      'has expired, or it was added without a result codec'
    this.#fail(wait, new UserError(text, 1, { code: 'missing' }))
  }

  async #partitions(): Promise<number[]> {
    const cluster = this.#cluster
    const known = cluster.known(this.#topic)
    const isFresh = known && cluster.clock.monotonicMs() - known.learnedMs < METADATA_AGE_MS
    return [...(isFresh ? known : await cluster.refresh(this.#topic)).partitions.keys()]
  }

  #statusIn(partition: number, id: string): Promise<JobStatus> {
    return new Promise((resolve, reject) => {
      const waiting = this.#questions.get(partition)
      if (waiting !== undefined) waiting.push({ id, resolve, reject })
      else void this.#send(partition, [{ id, resolve, reject }])
    })
  }

  async #send(partition: number, waiting: Question[]): Promise<void> {
    const place = { topic: this.#topic, partition }
    this.#questions.set(partition, waiting)
    while (waiting.length > 0) {
      await nextTurn(this.#cluster.clock)
      const questions = waiting.splice(0, OPERATIONS_MAX)
      const operations = questions.map(({ id }) => ({ ...BLANK, kind: OUTCOME, id }))
      try {
        const request = () => ({ operations, watcher: this.#name })
        const response = await askLeader(this.#cluster, place, 'outcomes', request)
        check(response.errorCode, response.errorMessage ?? `${this.#topic}-${partition}`)
        for (const [at, { resolve }] of questions.entries()) resolve(response.outcomes[at]!)
      } catch (error) {
        this.#cluster.suspect(this.#topic)
        for (const { reject } of questions) reject(error)
      }
    }
    this.#questions.delete(partition)
  }

  #leaderOf(partition: number | undefined): number {
    return this.#cluster.known(this.#topic)?.partitions[partition ?? -1]?.leaderId ?? -1
  }

  /** Keeps an AWAIT in flight on the partition's leader, for as long as a job there is awaited. */
  async #listen(first: number): Promise<void> {
    const nodeId = this.#leaderOf(first)
    if (nodeId < 0 || this.#listening.has(nodeId)) return
    this.#listening.add(nodeId)
    const isHere = (wait: Wait) => this.#leaderOf(wait.partition) === nodeId
    const operations = [{ ...BLANK, kind: AWAIT, id: '', delayMs: REFRESH_MS }]
    const request = () => ({ operations, watcher: this.#name })
    let partition: number | undefined = first
    try {
      for (; partition !== undefined; partition = this.#all().find(isHere)?.partition) {
        const place = { topic: this.#topic, partition }
        const response = await askLeader(this.#cluster, place, this.#lane, request, REFRESH_MS)
        check(response.errorCode, response.errorMessage ?? `outcomes of ${this.#topic}`)
        for (const status of response.outcomes) this.#onNotice(status)
      }
    } catch {
      // Asking reports the error if it lasts, and finds the next leader.
      this.#cluster.suspect(this.#topic)
      await this.#cluster.pause(delayMs(1))
      for (const wait of this.#all()) void this.#ask(wait)
    } finally {
      this.#listening.delete(nodeId)
    }
  }

  /** A notice may be about an earlier job with the ID, or only say that the leader has changed. */
  #onNotice(notice: JobStatus): void {
    for (const wait of this.#waits.get(notice.id) ?? []) {
      const isSameJob = wait.partition === notice.partition && wait.offset === notice.offset
      if (isSameJob && notice.status > UNFINISHED) this.#end(wait, notice)
      else void this.#ask(wait)
    }
  }
}
