/**
 * Serializes the controller's decisions. A decision reads the image that results from all earlier
 * decisions and returns records and a response. It changes no state; only replay does.
 *
 * Decisions that queue up while a proposal is in flight are run together afterwards, each against
 * the image that its predecessors would produce, and are proposed as one atomic batch (group
 * commit). A decision therefore never commits without the ones that it depends on.
 */
import { assert } from '../../../base/assert.ts'
import { INVALID_REQUEST } from '../../../base/wire/errors.ts'
import type { Settings } from '../../config/settings.ts'
import { Unavailable } from '../../unavailable.ts'
import { replay } from '../image/apply.ts'
import { requireFinalized } from '../image/features.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import {
  ChangeTooLargeError,
  type MetadataQuorum,
  NotLeaderError,
  ProposalRefusedError,
} from '../quorum/quorum.ts'

/** The state that a decision may read. */
export interface View {
  readonly image: MetadataImage
  /** The offset that the decision's first record will get. */
  readonly nextOffset: number
  readonly settings: Settings
  /** The voters of the quorum, including those that have not registered as brokers yet. */
  readonly voterIds: readonly number[]
}

export interface Decision<T> {
  /** Committed atomically. Empty if nothing changes. */
  readonly records: readonly MetadataRecord[]
  readonly result: T
}

/**
 * Returns undefined if a decision's records may be proposed now. Otherwise they are discarded, and
 * the decision runs again when the returned promise resolves.
 */
export type Postponement = (records: readonly MetadataRecord[]) => Promise<void> | undefined

interface Waiting {
  readonly isUrgent: boolean
  readonly postpone: Postponement | undefined
  decide(view: View): Decision<unknown>
  resolve(result: unknown): void
  reject(error: unknown): void
}

export interface DecisionDeps {
  readonly nodeId: number
  readonly quorum: MetadataQuorum
  settings(): Settings
  /** Transforms each record before it is proposed, so that secrets are encrypted in one place. */
  seal?(record: MetadataRecord): MetadataRecord
  /** Called once for each decision. */
  postponement?(): Postponement | undefined
  /** Called once a batch is committed and applied. `before` is the image it was based on. */
  onCommitted?(records: readonly MetadataRecord[], before: MetadataImage): void
}

/** A batch accepts no more decisions once it has this many records. */
const BATCH_RECORDS = 250

/** Backpressure: beyond this many queued decisions, requests fail with a retriable error. */
const WAITING_MAX = 20_000

export class Decisions {
  readonly #deps: DecisionDeps
  #waiting: Waiting[] = []
  #isRunning = false
  /** Number of decisions to propose individually because their combined batch was too large. */
  #alone = 0

  constructor(deps: DecisionDeps) {
    this.#deps = deps
  }

  get leads(): boolean {
    return this.#deps.quorum.leaderId === this.#deps.nodeId
  }

  /**
   * Resolves with the response once the records are committed and applied on this node. Urgent
   * decisions go to the front of the queue.
   *
   * Rejects with NotLeaderError, a storage error or whatever `decide` throws. Rejects with
   * Unavailable if the records exceed the size limit or need a level that is not finalized.
   */
  add<T>(decide: (view: View) => Decision<T>, isUrgent = false): Promise<T> {
    if (!this.leads) return Promise.reject(notLeading())
    if (this.#waiting.length >= WAITING_MAX && !isUrgent) {
      return Promise.reject(
        new NotLeaderError('the controller has too many queued requests; try again later'),
      )
    }
    return new Promise<T>((resolve, reject) => {
      const postpone = this.#deps.postponement?.()
      this.#enqueue({ isUrgent, postpone, decide, resolve: resolve as Waiting['resolve'], reject })
    })
  }

  #enqueue(waiting: Waiting): void {
    if (waiting.isUrgent) this.#waiting.unshift(waiting)
    else this.#waiting.push(waiting)
    if (!this.#isRunning) void this.#run()
  }

  async #run(): Promise<void> {
    assert(!this.#isRunning, 'only one batch may be in flight')
    this.#isRunning = true
    // Yield, so that decisions added in the same tick share the first batch.
    await undefined
    while (this.#waiting.length > 0) await this.#batch()
    this.#isRunning = false
  }

  #sealed(records: readonly MetadataRecord[]): readonly MetadataRecord[] {
    const { seal } = this.#deps
    return seal === undefined ? records : records.map((record) => seal(record))
  }

  async #batch(): Promise<void> {
    const { quorum } = this.#deps
    if (!this.leads) {
      for (const { reject } of this.#waiting.splice(0)) reject(notLeading())
      return
    }
    const taken: { waiting: Waiting; result: unknown }[] = []
    const records: MetadataRecord[] = []
    const settings = this.#deps.settings()
    const voterIds = quorum.voters.map(({ nodeId }) => nodeId)
    const first = quorum.nextOffset
    const before = quorum.image
    let image = before
    assert(image.offset < first, 'the image must not be ahead of the metadata log')
    const limit = this.#alone > 0 ? 1 : Number.MAX_SAFE_INTEGER
    if (this.#alone > 0) this.#alone--
    while (this.#waiting.length > 0 && records.length < BATCH_RECORDS && taken.length < limit) {
      const waiting = this.#waiting.shift()!
      try {
        const view = { image, nextOffset: first + records.length, settings, voterIds }
        const decision = waiting.decide(view)
        const postponed = waiting.postpone?.(decision.records)
        if (postponed !== undefined) {
          postponed.then(() => this.#enqueue(waiting), waiting.reject)
          continue
        }
        const decided = this.#sealed(decision.records)
        requireFinalized(image, decided)
        taken.push({ waiting, result: decision.result })
        for (const record of decided) records.push(record)
        if (decided.length > 0 && this.#waiting.length > 0) {
          const last = first + records.length - 1
          image = replay(image, decided, last, Math.max(image.epoch, 0)).image
        }
      } catch (error) {
        waiting.reject(error)
      }
    }
    try {
      if (records.length > 0) {
        const last = await quorum.propose(records)
        assert(
          last >= first + records.length - 1,
          'a batch must not be appended before its expected offset',
        )
        assert(
          quorum.image.offset >= last,
          'committed records must be applied before the proposal resolves',
        )
        this.#deps.onCommitted?.(records, before)
      }
      for (const { waiting, result } of taken) waiting.resolve(result)
    } catch (error) {
      // A rejected proposal was never appended, so its decisions can safely run again.
      if (error instanceof ProposalRefusedError && taken.length > 1) {
        this.#alone = taken.length
        this.#waiting.unshift(...taken.map(({ waiting }) => waiting))
      } else if (error instanceof ChangeTooLargeError) {
        taken[0]!.waiting.reject(new Unavailable(INVALID_REQUEST, error.message, { cause: error }))
      } else for (const { waiting } of taken) waiting.reject(error)
    }
  }
}

const notLeading = () => new NotLeaderError('this node is not the active controller')
