/** Logs the failed reads and rejected appends of a replica, at a limited rate. */

import { isShortage, type StorageError, shortageOf } from '../base/errors.ts'
import { RepeatedLine } from '../base/repeated-line.ts'
import type { Replica, ReplicaDeps } from './role.ts'

type Kind = 'read' | 'full' | 'descriptors'

export class StorageWarnings {
  readonly #replica: Replica
  readonly #deps: ReplicaDeps
  #lines: Partial<Record<Kind, RepeatedLine>> | undefined

  constructor(replica: Replica, deps: ReplicaDeps) {
    this.#replica = replica
    this.#deps = deps
  }

  #line(kind: Kind): RepeatedLine {
    this.#lines ??= {}
    this.#lines[kind] ??= new RepeatedLine()
    return this.#lines[kind]
  }

  logReadError(error: Error): void {
    const { logger, clock } = this.#deps
    const { topic, index: partition } = this.#replica
    this.#line('read').write(clock, (leftOut) => {
      const fields = { topic, partition, error: error.message, leftOut }
      if (isShortage(error)) {
        const message = `Failed to read records because the node is out of ${shortageOf(error)}`
        return logger.warn(message, { event: 'replica.read_failed', ...fields })
      }
      logger.error('Failed to serve a read', { event: 'replica.read_failed', ...fields })
    })
  }

  logShortage(cause: StorageError | undefined): void {
    const { logger, clock } = this.#deps
    const { topic, index: partition } = this.#replica
    const line = this.#line(cause?.code === 'EMFILE' ? 'descriptors' : 'full')
    line.write(clock, (leftOut) => {
      const lacking = cause === undefined ? 'disk space' : shortageOf(cause)
      logger.warn(`Rejected records because the node is out of ${lacking}`, {
        event: 'replica.append_rejected',
        topic,
        partition,
        code: cause?.code,
        error: cause?.message,
        leftOut,
      })
    })
  }
}
