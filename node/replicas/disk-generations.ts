/**
 * Increments the generation number of this node's log directories while records are written and on
 * a clean shutdown, and reports it to the controller. A directory restored from an older copy is
 * detected by its lower generation (see kafka/metadata/identity/run-marks.ts).
 *
 * Invariant: a generation is durable in every log directory before it is reported.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import { unlessLate } from '../../base/clock.ts'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { NONE } from '../../base/wire/errors.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { RunMarks } from '../../kafka/metadata/identity/run-marks.ts'
import { noteDiskGeneration } from '../../kafka/metadata/partitions/replica-apis.ts'

/**
 * How often the generation advances. After a crash, a restored copy goes undetected if it lacks
 * only the writes of the last interval.
 */
const INCREMENT_INTERVAL_MS = 5000
/** Limits the final report at shutdown: if all nodes are stopping, there may be no controller. */
const FINAL_REPORT_TIMEOUT_MS = 500

export interface DiskGenerationsDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly marks: Pick<RunMarks, 'advanceGeneration'>
  readonly controller: ControllerPort
  /** This node's broker epoch, or -1 while it is not registered. */
  brokerEpoch(): number
  /** Total bytes written to the logs. */
  appendedBytes(): number
}

export class DiskGenerations {
  readonly #deps: DiskGenerationsDeps
  #timer: Timer | undefined
  #knownBytes = 0
  #isStopping = false
  #isClosed = false
  #writing: Promise<unknown> = Promise.resolve()

  constructor(deps: DiskGenerationsDeps) {
    this.#deps = deps
  }

  start(): void {
    this.#timer = this.#deps.clock.after(INCREMENT_INTERVAL_MS, () => {
      void this.#increment().then(() => {
        if (!this.#isStopping) this.start()
      })
    })
  }

  /** Call after the last write to any log. Resolves when the generation is written too. */
  async close(): Promise<void> {
    if (this.#timer === undefined) return // The node has failed to start.
    this.#isStopping = true
    this.#timer?.cancel()
    await this.#writing
    // Mutation test: stale-disk-generation
    await unlessLate(this.#deps.clock, FINAL_REPORT_TIMEOUT_MS, this.#increment())
    this.#isClosed = true
    await this.#writing
  }

  async #increment(): Promise<void> {
    const { nodeId: brokerId, marks, controller, logger } = this.#deps
    const appendedBytes = this.#deps.appendedBytes()
    const brokerEpoch = this.#deps.brokerEpoch()
    if (appendedBytes === this.#knownBytes || brokerEpoch < 0) return
    try {
      const counted = marks.advanceGeneration()
      this.#writing = counted.catch(() => {})
      const diskGeneration = await counted
      if (this.#isClosed) return
      const report = { brokerId, brokerEpoch, diskGeneration }
      const { errorCode } = await controller.ask(noteDiskGeneration, report)
      if (errorCode === NONE) this.#knownBytes = appendedBytes
    } catch (error) {
      logger.debug('Failed to report the disk generation to the controller', {
        event: 'broker.disk_generation_unreported',
        error: messageOf(error),
      })
    }
  }
}
