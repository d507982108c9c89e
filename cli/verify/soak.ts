/** Keeps writing, consuming, committing and completing transactions while nodes fail. */
import { within } from '../../base/clock.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { Traffic } from '../traffic/traffic.ts'
import type { NodeProbe } from './node-probe.ts'
import { type Problem, problemIn, type TrafficReport } from './report.ts'

/** Records per second in each partition. */
const RATE = 20
const DELIVERY_TIMEOUT_MS = 30_000
/** The time for the last operations, and again for reading the topic, unless it is interrupted. */
const FINISH_WITHIN_MS = 30_000
const LEAVE_WITHIN_MS = 1000
const REPEAT_MS = 200
const TICK_MS = 50
const PROGRESS_MS = 10_000
/** Every record of a period is remembered until its audit, so this bounds the memory. */
export const PERIOD_MS = 3_600_000

export interface SoakOptions {
  /** The name of both the topic and the consumer group. */
  readonly name: string
  readonly partitions: number
  readonly probes: readonly NodeProbe[]
  readonly durationMs: number
  readonly signal: AbortSignal
  readonly onProgress: (report: TrafficReport) => void
}

/** An operation that is being repeated. */
interface Repetition {
  readonly probe: NodeProbe
  readonly step: 'commit' | 'transaction'
  /** When the first attempt since the last success began. */
  waitingSinceMs?: number | undefined
  lastError?: unknown
}

/** Runs one period after another, and ends early after one that has problems. */
export async function soak(
  cluster: Cluster,
  options: SoakOptions,
  periodMs = PERIOD_MS,
): Promise<{ traffic: TrafficReport; problems: Problem[] }> {
  for (let total: TrafficReport | undefined; ;) {
    const { traffic, problems } = await new Period(cluster, {
      ...options,
      durationMs: Math.min(periodMs, options.durationMs - (total?.durationMs ?? 0)),
      onProgress: (report) => options.onProgress(added(total, report)),
    }).run()
    total = added(total, traffic)
    const isOver = options.signal.aborted || total.durationMs >= options.durationMs
    if (isOver || problems.length > 0) return { traffic: total, problems }
  }
}

/** The earlier periods have passed, so their other counts are 0. */
function added(earlier: TrafficReport | undefined, last: TrafficReport): TrafficReport {
  if (earlier === undefined) return last
  const longest = (step: keyof TrafficReport['longestPausesMs']) =>
    Math.max(earlier.longestPausesMs[step], last.longestPausesMs[step])
  return {
    ...last,
    durationMs: earlier.durationMs + last.durationMs,
    acknowledged: earlier.acknowledged + last.acknowledged,
    longestPausesMs: {
      write: longest('write'),
      commit: longest('commit'),
      transaction: longest('transaction'),
    },
  }
}

class Period {
  readonly #cluster: Cluster
  readonly #options: SoakOptions
  readonly #traffic: Traffic
  readonly #repetitions: readonly Repetition[]
  readonly #problems: Problem[] = []
  readonly #pausesMs = { write: 0, commit: 0, transaction: 0 }
  #durationMs = 0
  #state: 'running' | 'finishing' | 'closed' = 'running'

  constructor(cluster: Cluster, options: SoakOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#traffic = new Traffic(cluster.sibling(), {
      topic: options.name,
      partitions: options.partitions,
      rate: RATE,
      sendsMax: RATE,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      recordOf: (number) => ({ value: Buffer.from(String(number)) }),
    })
    this.#repetitions = options.probes.flatMap((probe): Repetition[] => [
      { probe, step: 'commit' },
      { probe, step: 'transaction' },
    ])
  }

  async run(): Promise<{ traffic: TrafficReport; problems: Problem[] }> {
    const { name, durationMs, signal, onProgress } = this.#options
    const startedMs = this.#nowMs
    this.#traffic.consume(name)
    this.#traffic.produce(() => this.#state === 'running')
    for (const repetition of this.#repetitions) void this.#repeat(repetition)
    for (let dueMs = PROGRESS_MS; this.#durationMs < durationMs && !signal.aborted;) {
      if (this.#durationMs >= dueMs) {
        onProgress(this.#report(this.#traffic.tally.lag))
        dueMs += PROGRESS_MS
      }
      await this.#cluster.pause(TICK_MS)
      this.#durationMs = this.#nowMs - startedMs
      this.#notePause('write', this.#traffic.takePauseMs())
    }
    await this.#finish()
    const traffic = await this.#audit()
    await within(this.#cluster.clock, LEAVE_WITHIN_MS, this.#traffic.close())
    return { traffic, problems: this.#problems }
  }

  async #repeat(repetition: Repetition): Promise<void> {
    const { probe, step } = repetition
    const isDue = () =>
      repetition.waitingSinceMs === undefined ? this.#state === 'running' : this.#state !== 'closed'
    for (; isDue(); await this.#cluster.pause(REPEAT_MS)) {
      repetition.waitingSinceMs ??= this.#nowMs
      try {
        await probe[step]()
        this.#notePause(step, this.#nowMs - repetition.waitingSinceMs)
        repetition.waitingSinceMs = undefined
      } catch (error) {
        repetition.lastError = error
        // Leaders have moved by now, so the problem is not attributed to the probe's node.
        const problem = problemIn(step, null, error)
        // A later success makes up for an outage, but not for a wrong result.
        if (error instanceof ClientError && error.code === 'malformed') this.#problems.push(problem)
      }
    }
  }

  /** Waits for the operations in flight, and reports those that do not complete. */
  async #finish(): Promise<void> {
    const traffic = this.#traffic
    const waiting = () => this.#repetitions.filter((one) => one.waitingSinceMs !== undefined)
    const isBusy = () => traffic.isSending || traffic.tally.lag > 0 || waiting().length > 0
    this.#state = 'finishing'
    for (const sinceMs = this.#nowMs; isBusy() && this.#nowMs - sinceMs < this.#limitMs;) {
      if (traffic.isSending) this.#notePause('write', traffic.takePauseMs())
      await this.#cluster.pause(TICK_MS)
    }
    this.#state = 'closed'
    for (const { step, waitingSinceMs, lastError } of waiting()) {
      this.#notePause(step, this.#nowMs - waitingSinceMs!)
      const error = lastError ?? new ClientError('timeout', 'the last attempt did not complete')
      if (!this.#problems.some((one) => one.step === step))
        this.#problems.push(problemIn(step, null, error))
    }
  }

  /** Reads the topic again, which reveals records that were lost after the group consumed them. */
  async #audit(): Promise<TrafficReport> {
    const traffic = this.#traffic
    const { tally, lanes } = traffic
    const { acked } = tally
    await Promise.all(lanes.map((_, partition) => traffic.audit(partition, this.#limitMs)))
    const found = [...tally.audits.values()].reduce((sum, audit) => sum + audit.found, 0)
    const report = this.#report(
      Math.max(acked - found, this.#options.signal.aborted ? 0 : tally.lag),
    )
    const counts = [
      [report.lost, 'acknowledged records were lost'],
      [report.duplicated, 'records were duplicated'],
      [report.unread, 'acknowledged records could not be read back'],
      [
        report.unacknowledged,
        `records were not acknowledged: ${traffic.firstFailure ?? 'timed out'}`,
      ],
    ] as const
    for (const [count, text] of counts) {
      if (count === 0) continue
      this.#problems.push({
        node: null,
        step: 'traffic',
        isDenied: false,
        message: `${count} ${text}`,
      })
    }
    return report
  }

  #report(missing: number): TrafficReport {
    const { acked, lost, duplicated } = this.#traffic.tally
    return {
      durationMs: Math.round(this.#durationMs),
      acknowledged: acked,
      unacknowledged: this.#traffic.sent - acked,
      lost,
      duplicated,
      unread: Math.max(0, missing - lost),
      longestPausesMs: { ...this.#pausesMs },
    }
  }

  #notePause(step: keyof TrafficReport['longestPausesMs'], pauseMs: number): void {
    this.#pausesMs[step] = Math.max(this.#pausesMs[step], Math.round(pauseMs))
  }

  get #limitMs(): number {
    return this.#options.signal.aborted ? this.#cluster.options.timeoutMs : FINISH_WITHIN_MS
  }

  get #nowMs(): number {
    return this.#cluster.clock.monotonicMs()
  }
}
