/** Finds the delayed jobs and schedules in a queue's partition directory, and adds them again. */

import { isControlAt } from '../../base/wire/batch/batch-layout.ts'
import { ADD, FIND_SCHEDULE, SCHEDULE, sizeOf } from '../../base/wire/messages/1000-queue-jobs.ts'
import { Jobs } from '../../kafka/coordinator/share/queue/jobs.ts'
import { candidatesIn, DELAYED, decodeStep } from '../../kafka/coordinator/share/queue/records.ts'
import {
  BLANK,
  contentsOf,
  type JobCall,
  performAll,
} from '../../libraries/client/admin/job-operations.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'

interface StoredLog {
  batches(): Iterable<Buffer>
}

interface Target {
  readonly topic: string
  readonly partition: number
}

const SEND_BYTES = 512 * 1024

export class StoredTimers {
  readonly #log: StoredLog
  readonly #jobs = new Jobs()

  constructor(log: StoredLog) {
    this.#log = log
    let lastOffset = -1
    for (const { step, offset } of stepsIn(log)) {
      if (offset > lastOffset) this.#jobs.replay(step, offset, 0)
      lastOffset = Math.max(lastOffset, offset)
    }
  }

  get counts(): { readonly delayed: number; readonly schedules: number } {
    return { delayed: this.#jobs.index.delayedCount, schedules: this.#jobs.schedules.size }
  }

  /**
   * Returns how many were left out, because the queue already has their ID or name. `token` must be
   * random, so that leaders can tell a retry from a job that an earlier restore has added.
   */
  async send(
    requests: AdminRequests,
    { topic, partition: home }: Target,
    token: number,
  ): Promise<number> {
    let [calls, bytes, existing]: [JobCall[], number, number] = [[], 0, 0]
    const flush = async () => {
      existing += (await performAll(requests, topic, calls)).filter((one) => one!.existed).length
      calls = []
      bytes = 0
    }
    for (const stored of stepsIn(this.#log)) {
      const step = this.#jobs.current(stored.step, stored.offset)
      if (step === undefined) continue
      const { id, dueMs, cron, timeZone, everyMs } = step
      const terms =
        step.kind === DELAYED
          ? { kind: ADD, token, runAtMs: dueMs }
          : { kind: SCHEDULE, cron, timeZone, everyMs }
      const operation = { ...BLANK, id, home, ...terms, ...contentsOf(step) }
      // A schedule that the application has declared since the copy was made is newer.
      const find = { operation: { ...BLANK, kind: FIND_SCHEDULE, id }, mayExist: true }
      if (terms.kind === SCHEDULE && (await performAll(requests, topic, [find]))[0]!.existed)
        existing++
      else calls.push({ operation, mayExist: true })
      bytes += sizeOf(operation)
      if (bytes >= SEND_BYTES) await flush()
    }
    await flush()
    return existing
  }
}

function* stepsIn(log: StoredLog) {
  for (const batch of log.batches()) {
    for (const record of candidatesIn(batch)) {
      const step = decodeStep(record, isControlAt(batch, 0))
      if (step !== undefined) yield { step, offset: record.offset }
    }
  }
}
