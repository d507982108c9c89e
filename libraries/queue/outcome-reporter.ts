/** Reports the outcomes of a worker's jobs to their leaders, in one request for each partition. */
import { nextTurn } from '../../base/slices.ts'
import { UNKNOWN_TOPIC_ID } from '../../base/wire/errors.ts'
import { FINISH } from '../../base/wire/messages/1000-queue-jobs.ts'
import {
  BLANK,
  contentsOf,
  type JobCall,
  outcomesOf,
  roundSize,
} from '../client/admin/job-operations.ts'
import type { Cluster } from '../client/cluster.ts'
import { hasCode } from '../client/errors.ts'
import { delayMs, isTransient } from '../client/retry.ts'
import type { Delivery } from '../client/share/locks.ts'
import { askLeader } from './leader-requests.ts'
import type { GroupPlan } from './options.ts'

/** A job is `lost` if its lock was, and it may then have the outcome or not. */
export type Reported = 'stored' | 'cancelled' | 'lost'

interface Report extends JobCall {
  readonly lock: Delivery['lock']
  resolve(reported: Reported): void
  reject(error: unknown): void
}

export class OutcomeReporter {
  readonly #cluster: Cluster
  readonly #plan: GroupPlan
  /** The reports that are not in flight, for each partition that has any that is not settled. */
  readonly #waiting = new Map<string, Report[]>()

  constructor(cluster: Cluster, plan: GroupPlan) {
    this.#cluster = cluster
    this.#plan = plan
  }

  /** Retries for as long as the lock is held. Rejects with an error that retrying cannot fix. */
  report(
    { record, topicId, lock }: Delivery,
    id: string,
    status: number,
    value: Uint8Array | null,
  ) {
    const { partition, offset } = record
    const operation = { ...BLANK, kind: FINISH, id, offset, status, ...contentsOf({ value }) }
    return new Promise<Reported>((resolve, reject) => {
      const waiting = this.#waiting.get(`${topicId}/${partition}`)
      const report = { operation, mayExist: true, lock, resolve, reject }
      if (waiting !== undefined) waiting.push(report)
      else void this.#run(topicId, partition, [report])
    })
  }

  async #run(topicId: string, partition: number, waiting: Report[]): Promise<void> {
    const cluster = this.#cluster
    const key = `${topicId}/${partition}`
    this.#waiting.set(key, waiting)
    for (let failures = 0; waiting.length > 0;) {
      await (failures > 0 ? cluster.pause(delayMs(failures)) : nextTurn(cluster.clock))
      const reports = waiting.splice(0, roundSize(waiting)).filter(({ lock, resolve }) => {
        if (lock.isLost || cluster.isClosed) resolve('lost')
        return !lock.isLost && !cluster.isClosed
      })
      try {
        if (reports.length > 0) await this.#send(topicId, partition, reports)
        failures = 0
      } catch (error) {
        failures++
        cluster.suspect(this.#plan.topic)
        if (hasCode(error, [UNKNOWN_TOPIC_ID])) for (const { resolve } of reports) resolve('lost')
        else if (isTransient(error) || cluster.isClosed) waiting.unshift(...reports)
        else for (const { reject } of reports) reject(error)
      }
    }
    this.#waiting.delete(key)
  }

  async #send(topicId: string, partition: number, reports: readonly Report[]): Promise<void> {
    const { topic, group: workerGroup } = this.#plan
    const place = { topic, partition }
    const operations = reports.map(({ operation }) => operation)
    const request = () => ({ operations, workerGroup, topicId })
    const response = await askLeader(this.#cluster, place, 'results', request)
    for (const [at, result] of outcomesOf(place, operations, response).entries()) {
      if (result instanceof Error) reports[at]!.reject(result)
      else reports[at]!.resolve(result.existed ? 'cancelled' : 'stored')
    }
  }
}
