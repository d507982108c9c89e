/**
 * Keeps the tier of one partition up to date during one term of its leader: uploads records,
 * applies retention, and proposes each result to the controller.
 *
 * Invariants: only records below the last stable offset are uploaded. An object is proposed only
 * after it has been read back. The earliest offset can advance without the store.
 */
import type { Clock } from '../../base/clock.ts'
import { isDamage, isObjectError } from '../../base/object-store.ts'
import { Lock, type Slots } from '../log/concurrency.ts'
import { isExpired, isFuture, type RetentionHold, releasedCount } from '../log/retention.ts'
import { NO_APPEND_TIME } from '../log/state/append-times.ts'
import { continues, earliestOffsetOf } from './agreement.ts'
import {
  type Extent,
  emptyRange,
  historyOf,
  parseName,
  retentionTimeOf,
  type Span,
  type StoredRange,
  type TierPointer,
  tierDirectory,
  type Writer,
} from './format.ts'
import type { TierAccess } from './reader.ts'
import { findObjects } from './rebuild.ts'
import { type NewObject, StoredLog } from './stored-log.ts'
import {
  checkCurrent,
  localBytesFrom,
  OBJECT_BYTES,
  Superseded,
  type Term,
  uploadObject,
} from './upload.ts'

export interface TierChange {
  /** The pointer's earliest offset is raised to this value. */
  readonly earliestOffset: number
  /** Replaces the range of the pointer with this version, or of no pointer if it is -1. */
  readonly replacement?: { readonly version: number; readonly range: StoredRange }
}

export interface TieredTerm extends Term {
  pointer(): TierPointer | undefined
  /** Advances the start of the local log on all replicas. */
  deleteLocally(offset: number): void
  /** Resolves once `pointer` shows the change. Rejects with Superseded if it was not accepted. */
  propose(change: TierChange): Promise<void>
}

export interface TieringDeps extends Pick<TierAccess, 'bucket' | 'logger'> {
  namespace(): string
  readonly clock: Clock
  /** Limits the objects that the node builds at the same time. */
  readonly uploads: Slots
  /** The ID of the cluster's last forced recovery, or ''. */
  recoveryId(): string
  /** The time for retention, or undefined while the nodes do not agree on it. */
  expiryTimeMs(): number | undefined
  uploadIntervalMs(): number
  /** Says what retention keeps for a queue's unfinished jobs. */
  holdOf?(topic: string, partition: number): RetentionHold | undefined
  /** Rejects with ObjectStoreError or Superseded unless the cluster may rely on this store. */
  checkStore(): Promise<void>
  maybe(name: string): boolean
}

/** Only the manifest says how many bytes a retention hold keeps, so it is read this often. */
const MEASURE_HOLD_MS = 10_000
/** A rebuild reads the index of every object, so one that has failed is rarely repeated. */
const REBUILD_RETRY_MS = 600_000

export class Tiering {
  readonly term: TieredTerm
  readonly #deps: TieringDeps
  readonly #lock = new Lock()
  /** The monotonic time since which records have been waiting for an upload. */
  #pendingSinceMs: number | undefined
  /** The monotonic time at which the expired objects were last read from the manifest. */
  #measuredAtMs = Number.NEGATIVE_INFINITY
  #failedRebuild:
    | { atMs: number; earliestOffset: number; missingTo: number | undefined }
    | undefined

  constructor(deps: TieringDeps, term: TieredTerm) {
    this.#deps = deps
    this.term = term
  }

  get #directory(): string {
    return tierDirectory(this.#deps.namespace(), this.term.topicId, this.term.index)
  }

  /** After a forced recovery, the store may be ahead of the metadata. */
  get #mustAdopt(): boolean {
    return (this.term.pointer()?.recoveryId ?? '') !== this.#deps.recoveryId()
  }

  /** Does the work that needs no store, so that a disk can be freed during an outage. */
  async retain(): Promise<void> {
    const { term } = this
    const { log } = term
    checkCurrent(term)
    const pointer = term.pointer()
    if (pointer === undefined) {
      if (!this.#mustAdopt) await this.#replace(undefined, emptyRange(log.logStartOffset))
      return
    }
    const earliestOffset = this.#mustAdopt ? 0 : this.#earliestWithoutStore(pointer)
    if (earliestOffset > pointer.earliestOffset) await term.propose({ earliestOffset })
    checkCurrent(term)
    // A hole in records that the tier has needs no repair.
    const holeEnds = log.integrity.doubts.flatMap((one) =>
      one.kind === 'hole' && one.toOffset <= pointer.range.endOffset ? one.toOffset : [],
    )
    term.deleteLocally(Math.max(term.pointer()?.earliestOffset ?? 0, ...holeEnds))
  }

  #earliestWithoutStore({ range, earliestOffset }: TierPointer): number {
    const { log } = this.term
    const nowMs = this.#deps.expiryTimeMs()
    const heldOffset = this.#hold?.offset ?? Number.POSITIVE_INFINITY
    if (!this.#isHeld(range)) this.#hold?.onHeld([])
    let localOffset = 0
    // If the local log has every record, its segments show what has expired.
    if (range.manifest === '' || log.logStartOffset <= earliestOffset) {
      const expired = nowMs === undefined ? 0 : log.retention.expiredOffset(nowMs, 'total')
      const released = Math.min(expired, heldOffset)
      localOffset = Math.min(Math.max(released, log.logStartOffset), this.term.highWatermark())
    }
    if (range.manifest === '') return localOffset
    const expires = this.#retention(range)
    // Without the manifest, only a later append in the local log can date the last object.
    const laterMs = log.appendTimes.latest(range.endOffset - 1, range.endOffset)
    const whole = { ...range, appendedMs: laterMs === NO_APPEND_TIME ? Infinity : laterMs }
    const released = [whole, range.oldest].find(
      (one) => one.endOffset <= heldOffset && expires(one),
    )
    return Math.max(localOffset, released?.endOffset ?? 0)
  }

  /**
   * Returns a function that says whether the first extent of the tier has expired, given that
   * `goneBytes` before it have. A record that is both tiered and local counts once (KAFKA-20732).
   */
  #retention(range: StoredRange): (extent: Extent, goneBytes?: number) => boolean {
    const { log } = this.term
    const nowMs = this.#deps.expiryTimeMs()
    const isLimited = log.config.retentionBytes >= 0
    const totalBytes = range.sizeBytes + (isLimited ? localBytesFrom(log, range.endOffset) : 0)
    return (extent, goneBytes = 0) => {
      if (nowMs === undefined || log.retention.isSuspended) return false
      const ageMs = nowMs - retentionTimeOf(extent)
      return isExpired(log.config, ageMs, totalBytes - goneBytes - extent.sizeBytes) !== undefined
    }
  }

  /** An object that a wrong clock has dated in the future expires with the next one. */
  #isMisdated({ appendedMs = 0, maxTimestampMs }: Span): boolean {
    const nowMs = this.#deps.expiryTimeMs()
    const timeMs = Math.max(appendedMs, maxTimestampMs - this.term.log.config.timestampAfterMaxMs)
    return nowMs !== undefined && isFuture(timeMs, nowMs)
  }

  /** Whether the oldest object has expired, and is kept for unfinished jobs. */
  #isHeld(range: StoredRange): boolean {
    const heldOffset = this.#hold?.offset ?? Number.POSITIVE_INFINITY
    if (range.manifest === '' || range.oldest.endOffset <= heldOffset) return false
    return this.#retention(range)(range.oldest)
  }

  get #hold(): RetentionHold | undefined {
    const { topic, partition } = this.term.log
    return this.#deps.holdOf?.(topic, partition)
  }

  /** Whether `step` has something to do. */
  isDue(): boolean {
    const pointer = this.term.pointer()
    if (this.#mustAdopt) return true
    if (pointer === undefined) return false
    const isStale = this.#deps.clock.monotonicMs() - this.#measuredAtMs > MEASURE_HOLD_MS
    return (
      isTrimDue(pointer) || this.#isUploadDue(pointer) || (isStale && this.#isHeld(pointer.range))
    )
  }

  #isUploadDue({ range: { endOffset } }: TierPointer): boolean {
    const { log } = this.term
    const { clock, expiryTimeMs, uploadIntervalMs } = this.#deps
    const stableOffset = this.term.lastStableOffset()
    const isPending = stableOffset > Math.max(endOffset, log.logStartOffset)
    if (!isPending || log.config.tier?.isCopyDisabled !== false) {
      this.#pendingSinceMs = undefined
      return false
    }
    this.#pendingSinceMs ??= clock.monotonicMs()
    if (clock.monotonicMs() - this.#pendingSinceMs >= uploadIntervalMs()) return true
    if (localBytesFrom(log, endOffset) - localBytesFrom(log, stableOffset) >= OBJECT_BYTES) {
      return true
    }
    // Kafka copies a segment once it is closed, and local retention may be waiting for the copy.
    const nowMs = expiryTimeMs()
    const expired = nowMs === undefined ? 0 : log.retention.expiredOffset(nowMs, 'local')
    return Math.max(expired, log.reader.activeBaseOffset) > endOffset
  }

  /**
   * Uploads at most one object, and drops the expired ones. With `upTo`, which a backup passes, it
   * uploads even if few records are waiting, and removes the deleted batches from the first object.
   * Returns false if nothing changed.
   */
  step(upTo?: number): Promise<boolean> {
    return this.#lock.run(async () => {
      await this.#deps.checkStore()
      checkCurrent(this.term)
      const pointer = this.term.pointer()
      if (this.#mustAdopt) await this.#adopt(pointer)
      else if (pointer === undefined) await this.retain()
      else {
        return this.#advance(pointer, upTo).catch(async (error: unknown) => {
          if (isObjectError(error) && (await this.#rebuild())) return true
          throw error
        })
      }
      return true
    })
  }

  async #advance(pointer: TierPointer, upTo: number | undefined): Promise<boolean> {
    const { term } = this
    const { bucket, maybe } = this.#deps
    const { range } = pointer
    const writer = this.#writer(pointer)
    const stored = new StoredLog(bucket, this.#directory, range.manifest)
    const expires = this.#retention(range)
    const isWanted = upTo === undefined ? this.#isUploadDue(pointer) : range.endOffset < upTo
    let earliestOffset = earliestOffsetOf(pointer, term.log)
    let goneBytes = 0
    const expired: { nextOffset: number; sizeBytes: number }[] = []
    let count = 0
    // This reads the manifest, so nothing is uploaded that could not be added to it.
    for await (const object of stored.objects()) {
      const isGone = object.endOffset <= earliestOffset || expires(object, goneBytes)
      if (!isGone && !this.#isMisdated(object)) break
      expired.push({ nextOffset: object.endOffset, sizeBytes: object.sizeBytes })
      goneBytes += object.sizeBytes
      if (isGone) count = expired.length
    }
    expired.length = count
    this.#measuredAtMs = this.#deps.clock.monotonicMs()
    const hold = this.#hold
    if (hold) count = releasedCount(expired, hold, earliestOffset)
    earliestOffset = Math.max(earliestOffset, expired[count - 1]?.nextOffset ?? 0)
    const object = isWanted ? await this.#upload(writer, range.endOffset) : undefined
    const trimmed = upTo === undefined ? undefined : stored.trimFirst(earliestOffset, writer)
    const first = await trimmed?.catch((error: unknown) => {
      if (!isObjectError(error)) throw error // The backup reports the object.
      return undefined
    })
    if (!object && !first && !isTrimDue({ ...pointer, earliestOffset })) return false
    const added = object === undefined ? [] : [object]
    const pageObjects = maybe('tier.page') ? 2 : undefined
    const next = await stored.rewrite({ writer, earliestOffset, added, first, pageObjects })
    await this.#replace(pointer, next, earliestOffset)
    if (object !== undefined) this.#pendingSinceMs = undefined
    return true
  }

  #upload(writer: Writer, offset: number, endOffset?: number): Promise<NewObject | undefined> {
    const { term } = this
    checkCurrent(term)
    if (term.log.config.tier?.isCopyDisabled !== false) return Promise.resolve(undefined)
    const fromOffset = Math.max(offset, term.log.logStartOffset)
    const upTo = endOffset ?? term.lastStableOffset()
    const nowMs = this.#deps.clock.nowMs()
    const directory = this.#directory
    const upload = { term, directory, writer, fromOffset, upTo, nowMs, expiresAsOne: true }
    return uploadObject(this.#deps.bucket, upload)
  }

  /** If a missing object has prevented a rebuild, the offset from which all others exist. */
  get rebuildableFrom(): number | undefined {
    return this.#failedRebuild?.missingTo
  }

  /** Replaces the manifest if it, or one of its pages, is missing or corrupt. False if not. */
  rebuildManifest(): Promise<boolean> {
    return this.#deps.uploads.run(() => this.#lock.run(() => this.#rebuild()))
  }

  async #rebuild(): Promise<boolean> {
    const { bucket, clock, logger, checkStore } = this.#deps
    const directory = this.#directory
    const pointer = this.term.pointer()
    if (pointer === undefined || this.#mustAdopt) return false
    const { range, earliestOffset } = pointer
    const failed = this.#failedRebuild
    const isRepeated = failed?.earliestOffset === earliestOffset
    if (isRepeated && clock.monotonicMs() - failed.atMs < REBUILD_RETRY_MS) return false
    const stored = new StoredLog(bucket, directory, range.manifest, 'uncached')
    const damage = await stored
      .eachName(() => {})
      .then(
        () => undefined,
        (error: Error) => (isObjectError(error) ? error.message : Promise.reject(error)),
      )
    this.#failedRebuild = undefined
    if (damage === undefined) return false
    await checkStore()
    let spans = await findObjects(bucket, directory, pointer)
    if (typeof spans === 'number' && (await this.#uploadAgain(pointer, spans))) {
      spans = await findObjects(bucket, directory, pointer)
    }
    const fields = { topic: this.term.topic, partition: this.term.index, error: damage }
    if (!Array.isArray(spans)) {
      logger.error('Cannot rebuild a manifest, because other objects are missing or ambiguous', {
        event: 'tier.manifest_rebuild_failed',
        ...fields,
      })
      this.#failedRebuild = { atMs: clock.monotonicMs(), earliestOffset, missingTo: spans }
      return false
    }
    const added = spans.map((span, at) => ({ span, epochs: at === 0 ? range.epochs : [] }))
    const change = { writer: this.#writer(pointer), earliestOffset, added }
    await this.#replace(pointer, await new StoredLog(bucket, directory, '').rewrite(change))
    logger.warn('Rebuilt a missing or corrupt manifest from the objects in the store', {
      event: 'tier.manifest_rebuilt',
      ...fields,
    })
    return true
  }

  /** Uploads the tier's records before `upTo` again. False unless the local log has all of them. */
  async #uploadAgain(pointer: TierPointer, upTo: number): Promise<boolean> {
    const { log } = this.term
    if (log.logStartOffset > pointer.earliestOffset || !continues(log, pointer.range)) return false
    for (let offset = pointer.earliestOffset; offset < upTo;) {
      const object = await this.#upload(this.#writer(pointer), offset, upTo)
      if (object === undefined) return false
      offset = object.span.endOffset
    }
    return true
  }

  #writer({ version, recoveryId }: TierPointer): Writer {
    return { leaderEpoch: this.term.leaderEpoch, version, history: historyOf(recoveryId) }
  }

  #replace(old: TierPointer | undefined, range: StoredRange, earliestOffset = 0): Promise<void> {
    checkCurrent(this.term)
    const replacement = { version: old?.version ?? -1, range }
    return this.term.propose({ earliestOffset, replacement })
  }

  /**
   * Points to the complete manifest that reaches furthest. The controller may never have accepted
   * it, but it lists only committed records.
   */
  async #adopt(pointer: TierPointer | undefined): Promise<void> {
    const { bucket, recoveryId } = this.#deps
    const adoptedId = recoveryId()
    const present = new Set<string>()
    for await (const key of bucket.list(this.#directory)) {
      present.add(key.slice(this.#directory.length))
    }
    const candidates = [...present]
      .filter((name) => name.endsWith('.manifest'))
      .map((name) => ({ ...parseName(name)!, name: name.slice(0, -'.manifest'.length) }))
      .filter(({ history }) => history !== undefined && history !== historyOf(adoptedId))
      .sort((a, b) => b.offset - a.offset || b.leaderEpoch - a.leaderEpoch || b.version - a.version)
    let range = pointer?.range ?? emptyRange(this.term.log.logStartOffset)
    for (const { name } of candidates.filter(({ offset }) => offset >= range.endOffset)) {
      const stored = new StoredLog(bucket, this.#directory, name, 'uncached')
      try {
        let isComplete = true
        await stored.eachName((one) => {
          isComplete &&= present.has(one)
        })
        if (!isComplete) continue
        const found = await stored.range()
        // A partition without a pointer has been open, and must keep what it has acknowledged.
        if (pointer === undefined && !continues(this.term.log, found)) continue
        range = found
        break
      } catch (error) {
        if (!isDamage(error)) throw error
      }
    }
    if (recoveryId() !== adoptedId) throw new Superseded('the cluster was recovered again')
    await this.#replace(pointer, range)
  }
}

const isTrimDue = ({ range, earliestOffset }: TierPointer): boolean =>
  range.manifest !== '' && range.oldest.endOffset <= earliestOffset
