/**
 * A job of the controller that clients follow by polling. Jobs exist only in memory. After a
 * failover the client starts its job again, which every kind of job allows.
 */

import type { JobStatus } from '../../base/wire/messages/backup-results.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import type { Unavailable } from '../../kafka/unavailable.ts'
import { type BackupDeps, failureOf } from './calls.ts'

const POLL_MS = 25

export class Job<T = unknown> {
  readonly id: string
  doneBytes = 0
  totalBytes = 0
  obstacle: string | null = null
  /** Never rejects because of an expected error. */
  readonly ended: Promise<void>
  readonly #deps: BackupDeps
  readonly #epoch: number
  #outcome: { readonly result: T } | { readonly failure: Unavailable } | undefined

  constructor(deps: BackupDeps, run: (job: Job<T>) => Promise<T>) {
    this.#deps = deps
    this.id = deps.random.bytes(12).toString('hex')
    this.#epoch = deps.member.quorum.leaderEpoch
    this.ended = run(this).then(
      (result) => {
        this.#outcome = { result }
      },
      (error: unknown) => {
        this.#outcome = { failure: failureOf(error) }
      },
    )
  }

  get isOver(): boolean {
    return this.#outcome !== undefined
  }

  /** False once this node is no longer the controller that started the job. */
  get isWanted(): boolean {
    const { member, tier } = this.#deps
    const isSameTerm = member.controller.leads && member.quorum.leaderEpoch === this.#epoch
    return isSameTerm && !tier.bucket.isClosed
  }

  /** Throws NotLeaderError unless the job is wanted. */
  check(): void {
    if (!this.isWanted) throw new NotLeaderError('this node is no longer the active controller')
  }

  async sleep(delayMs: number): Promise<void> {
    await this.#deps.tier.bucket.sleep(delayMs)
    this.check()
  }

  /** Waits up to `waitMs` for the end of the job. Rejects with its failure. */
  async status(waitMs: number): Promise<JobStatus<T>> {
    for (let leftMs = waitMs; leftMs > 0 && !this.isOver; leftMs -= POLL_MS) {
      await this.sleep(POLL_MS)
    }
    if (this.#outcome !== undefined && 'failure' in this.#outcome) throw this.#outcome.failure
    const { doneBytes, totalBytes, obstacle } = this
    return { doneBytes, totalBytes: Math.max(doneBytes, totalBytes), obstacle, ...this.#outcome }
  }
}
