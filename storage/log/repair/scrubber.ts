/**
 * The scrubber slowly reads all logs in the background, so that corruption in records that no
 * client reads is found while another replica still has them. Each segment is read after startup,
 * after it is closed, and then once per interval. The active segment is included.
 *
 * One segment is read at a time, throttled to `log.scrub.bytes.per.second`. A long round saves its
 * position, and the first round after a restart continues there.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { Pauses } from '../../../base/pauses.ts'
import { inBackground, walk } from '../../../base/slices.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import type { Verification } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { examine, verifySegment } from '../state/verification.ts'
import type { Housekeeping } from '../write/housekeeping.ts'

export interface ScrubPace {
  /** Whether the segment should be read now. */
  isDue(segment: Segment): boolean
  /** Throttles the scan after `bytes` were read. Returns false to stop it. */
  rest(bytes: number): Promise<boolean>
}

export function needsScrub(segment: Segment, pace: Pick<ScrubPace, 'isDue'>): boolean {
  if (segment.state === 'gone' || (segment.state === 'active' && segment.isEmpty)) return false
  // A corrupt segment is read in every round, in case the fault was transient.
  return segment.holes.length > 0 || pace.isDue(segment)
}

/**
 * Verifies the segments of one log that are due, and reports damaged ones to the log. It reads from
 * the device, because the page cache can hide damage. The active segment is read up to the size
 * that it had when its scan began. A segment with gaps and a sparse index gets a full one.
 * Rejects with StorageError.
 */
export async function scrubSegments(
  state: LogState,
  upkeep: Pick<Housekeeping, 'completeIndex'>,
  pace: ScrubPace,
): Promise<void> {
  for (const segment of state.segmentsFrom(state.offsets.start)) {
    if (!needsScrub(segment, pace)) continue
    const known = segment.holes
    const isIntact = known.length === 0
    const verifying = verifySegment(state, segment, pace.rest.bind(pace), isIntact)
    const verification = await verifying.catch((error: unknown) => {
      if (error instanceof StorageError && !isShortage(error)) state.integrity.suspect(segment)
      throw error
    })
    if (verification === undefined) continue
    if (isIntact && verification.holes.length === 0) {
      // If the segment was closed during the scan, its end has not been read.
      const isRead = verification.isSealed === (segment.state !== 'active')
      if (isRead) segment.scrubbedMs = state.deps.clock.monotonicMs()
      await segment.checkIndexes()
      if (lacksIndexEntries(segment, verification)) await upkeep.completeIndex(segment)
      continue
    }
    state.deps.probe.corruptReads++
    if (isIntact) state.integrity.suspect(segment, true)
    if (JSON.stringify(verification.holes) !== JSON.stringify(known)) await examine(state, segment)
  }
}

/** Whether the segment has gaps, and batches whose base offset no index entry confirms. */
function lacksIndexEntries(segment: Segment, verified: Verification): boolean {
  if (!segment.hasGaps || segment.state === 'gone' || segment.cuts !== verified.cuts) return false
  const verifiedBytes = verified.stretches.at(-1)?.toPosition ?? 0
  return segment.indexes.offsets.floorOfPosition(verifiedBytes - 1) + 1 < verified.batchCount
}

export interface ScrubbingOptions {
  /** The read rate, or 0 to disable scrubbing. Checked after each chunk. */
  bytesPerSecond(): number
  /** If this returns false, the rate is raised as far as is needed to read all logs in a week. */
  isRateFixed?(): boolean
  /** How long to wait before a verified segment is read again. */
  intervalMs(): number
}

/** The part of `PartitionLog` that the scrubber uses. */
export interface ScrubbedLog {
  readonly topic: string
  readonly partition: number
  readonly isFailed: boolean
  readonly isClosed: boolean
  sizeBytes(): number
  readonly repair: {
    needsScrub(pace: Pick<ScrubPace, 'isDue'>): boolean
    scrub(pace: ScrubPace): Promise<void>
  }
}

export interface ScrubbingDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly disk: Disk
  /** The log directory in which the position is saved. */
  readonly directory: string
  logs(): Iterable<ScrubbedLog>
}

/** Pause between rounds. Each round picks up newly closed or corrupt segments. */
const ROUND_MS = 10_000
const WEEK_SECONDS = 7 * 86_400
/** Holds the name of a log and an offset. A wrong position only delays some segments by a round. */
const POSITION_FILE = 'scrub-position'
const SAVE_POSITION_MS = 60_000

const nameOf = ({ topic, partition }: ScrubbedLog): string => `${topic}-${partition}`

export class Scrubber {
  readonly #deps: ScrubbingDeps
  readonly #options: ScrubbingOptions
  readonly #pauses = new Pauses()
  #round: Promise<void> | undefined
  #endedMs: number
  #isStopped = false
  #isFirstRound = true
  /** The size of all logs when the round began. */
  #totalBytes = 0
  #position = ''
  #savedMs = 0

  constructor(deps: ScrubbingDeps, options: ScrubbingOptions) {
    this.#deps = deps
    this.#options = options
    this.#endedMs = deps.clock.monotonicMs()
  }

  /** Starts a round if one is due and none is running. Called by the store's maintenance. */
  look(): void {
    const { clock } = this.#deps
    if (this.#isStopped || this.#round !== undefined) return
    if (clock.monotonicMs() - this.#endedMs < ROUND_MS) return
    this.#round = this.run().finally(() => {
      this.#round = undefined
      this.#endedMs = clock.monotonicMs()
    })
  }

  /** Stops scrubbing and resolves when no read is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#pauses.wakeAll()
    await this.#round
  }

  /** Runs one round over all logs. Storage errors are logged instead of thrown. */
  async run(): Promise<void> {
    if (this.#options.bytesPerSecond() === 0) return
    const { clock } = this.#deps
    const dueToMs = clock.monotonicMs() - this.#options.intervalMs()
    const pace = { isDue: ({ scrubbedMs }: Segment) => scrubbedMs <= dueToMs }
    const logs: { log: ScrubbedLog; name: string }[] = []
    this.#totalBytes = 0
    const selection = walk(this.#deps.logs(), (log) => {
      this.#totalBytes += log.sizeBytes()
      if (log.repair.needsScrub(pace)) logs.push({ log, name: nameOf(log) })
    })
    await inBackground(clock, selection)
    logs.sort((a, b) => (a.name < b.name ? -1 : 1))
    this.#savedMs = clock.monotonicMs()
    const [firstName = '', firstOffset] = this.#isFirstRound ? this.#savedPosition() : []
    this.#isFirstRound = false
    for (const { log, name } of logs) {
      if (this.#isStopped) return
      if (log.isFailed || log.isClosed || name < firstName) continue
      const fromOffset = name === firstName ? Number(firstOffset) : 0
      try {
        await log.repair.scrub({
          isDue: (segment) => segment.nextOffset > fromOffset && this.#begins(name, segment),
          rest: (bytes) => this.#rest(bytes),
        })
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        if (log.isClosed) continue
        const { topic, partition } = log
        this.#deps.logger.warn('The scrubber failed to read a log', {
          event: 'log.scrub_failed',
          topic,
          partition,
          error: error.message,
        })
      }
    }
  }

  get #positionPath(): string {
    return `${this.#deps.directory}/${POSITION_FILE}`
  }

  #savedPosition(): string[] {
    try {
      return readOrGarbage(this.#deps.disk, this.#positionPath)?.toString().split(' ') ?? []
    } catch (error) {
      ignoreStorageError(error)
      return []
    }
  }

  /** Moves the position to a segment and returns true, if the segment is due. */
  #begins(name: string, { baseOffset, scrubbedMs }: Segment): boolean {
    if (this.#deps.clock.monotonicMs() - scrubbedMs < this.#options.intervalMs()) return false
    if (this.#bytesPerSecond === 0) return false
    this.#position = `${name} ${baseOffset}\n`
    return true
  }

  get #bytesPerSecond(): number {
    if (this.#isStopped) return 0
    const least = this.#options.isRateFixed?.() === false ? this.#totalBytes / WEEK_SECONDS : 0
    return Math.max(this.#options.bytesPerSecond(), least)
  }

  /** See `ScrubPace.rest`. */
  async #rest(bytes: number): Promise<boolean> {
    const { clock, disk } = this.#deps
    if (clock.monotonicMs() - this.#savedMs >= SAVE_POSITION_MS) {
      this.#savedMs = clock.monotonicMs()
      await disk
        .replaceFile(this.#positionPath, Buffer.from(this.#position))
        .catch(ignoreStorageError)
    }
    const bytesPerSecond = this.#bytesPerSecond
    if (bytesPerSecond === 0) return false
    await this.#pauses.sleep(clock, (bytes * 1000) / bytesPerSecond)
    return !this.#isStopped
  }
}
