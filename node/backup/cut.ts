/**
 * One node's part in a backup. The controller takes all nodes through each step before the next:
 *
 * 1. `holdCommits` delays new commits, and waits for the markers of those that are decided. It also
 *    notes the start of each partition that this node leads, and pins its records from there on.
 * 2. `savePositions` notes the positions of the groups that this node coordinates.
 * 3. `saveEnds` notes the high watermark of each of those partitions.
 * 4. `copy` lets commits continue, uploads the records up to those ends, and stores a report.
 *
 * The result is a consistent cut: it has all of a transaction or none of it, and whatever a
 * consumer produced before it committed an offset. The starts precede the positions, so it also has
 * the records that an application deletes after its next commit. Only the last step uses the store.
 */

import type { Timer } from '../../base/clock.ts'
import { isObjectError } from '../../base/object-store.ts'
import { Slices } from '../../base/slices.ts'
import type { GroupPosition } from '../../kafka/coordinator/group/offsets.ts'
import { OFFSETS_TOPIC } from '../../kafka/coordinator/group/records.ts'
import { SHARE_STATE_TOPIC } from '../../kafka/coordinator/share/records.ts'
import type { StoredProgress } from '../../kafka/coordinator/share/share-states.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import type { Unavailable } from '../../kafka/unavailable.ts'
import type { Partition } from '../../replication/partition.ts'
import { allOf, Slots } from '../../storage/log/concurrency.ts'
import type { BackupPin } from '../../storage/log/partition-log.ts'
import { canExtend, copyPartition } from '../../storage/tier/backup/copy.ts'
import type { StoredRange } from '../../storage/tier/format.ts'
import { uploadAgain } from '../../storage/tier/repair.ts'
import type { Tiering } from '../../storage/tier/tiering.ts'
import { localBytesFrom, Superseded } from '../../storage/tier/upload.ts'
import type { LedPartition } from '../tier/led-partition.ts'
import {
  type BackupDeps,
  type CopyRequest,
  type CopyStatus,
  failed,
  failureOf,
  partitionKey,
} from './calls.ts'
import { catalogDirectory, lossWarning, readCatalog, type SavedPartition } from './catalog.ts'

/** The longest that a backup delays a commit. */
export const HOLD_MS_MAX = 2000
/** A copy ends if the controller has not asked about it for this long. */
const IDLE_MS_MAX = 30_000
const POLL_MS = 5
/** The heap that a committed offset takes while a node builds or reads the catalog. */
const SAVED_OFFSET_BYTES = 450
const CONCURRENT_COPIES = 16
/** A node reads about this many blocks of up to 1 MiB that a backup shares with earlier ones. */
const SAMPLED_BLOCKS = 128

/** The state in these topics is saved as positions, or not at all. */
export const COORDINATOR_TOPICS: readonly string[] = [
  OFFSETS_TOPIC.name,
  SHARE_STATE_TOPIC.name,
  TRANSACTIONS_TOPIC.name,
]

export interface NodeReport {
  /** By `partitionKey`. */
  readonly partitions: [string, SavedPartition][]
  readonly offsets: GroupPosition[]
  readonly shares: StoredProgress[]
  readonly openTransactions: { producerId: number; partition: string }[]
  readonly transactionalIds: [producerId: number, transactionalId: string][]
  /** The records that the copies lack. */
  readonly warnings: string[]
}

export const reportKey = (namespace: string, cutId: string, nodeId: number): string =>
  `${catalogDirectory(namespace)}${cutId}.${nodeId}`

interface Start {
  readonly key: string
  readonly partition: Partition
  readonly led: LedPartition
  readonly tiering: Tiering
  readonly earliestOffset: number
  readonly tierAtCut: StoredRange | undefined
  readonly pin: BackupPin
}

interface End extends Start {
  readonly endOffset: number
}

/** What the earlier attempts of one backup have stored, by `partitionKey`. */
export interface Stored {
  readonly backupId: string
  readonly ranges: Map<string, StoredRange>
}

export class Cut {
  readonly id: string
  readonly #deps: BackupDeps
  readonly #releaseCommits: () => void
  readonly #starts: Start[] = []
  readonly #ends: End[] = []
  readonly #covered: string[] = []
  /** The partitions of the transaction coordinator, with their epochs, when commits had drained. */
  #coordinated: (readonly [Partition, number])[] = []
  #report: NodeReport = {
    partitions: [],
    offsets: [],
    shares: [],
    openTransactions: [],
    transactionalIds: [],
    warnings: [],
  }
  #phase: 'holding' | 'copying' | 'stored' | 'closed' = 'holding'
  #failure: Unavailable | undefined
  #progress = { doneBytes: 0, totalBytes: 0 }
  #timer: Timer

  constructor(deps: BackupDeps, id: string) {
    this.#deps = deps
    this.id = id
    this.#releaseCommits = deps.coordinators.transactions.holdCommits()
    this.#timer = deps.clock.after(HOLD_MS_MAX, () => this.close())
    for (const partition of deps.partitions.all()) this.#saveStart(partition)
  }

  #saveStart(partition: Partition): void {
    const { topic, topicId, index, log, earliestOffset, tier } = partition
    if (!isCurrentLeader(partition) || COORDINATOR_TOPICS.includes(topic)) return
    const led = tier.rejectsClients ? undefined : this.#deps.tier.ledOf(partition)
    if (led === undefined) return
    const tierAtCut = tier.pointer?.range.manifest ? tier.pointer.range : undefined
    const pin = log.retention.pinForBackup(Math.max(log.logStartOffset, tierAtCut?.endOffset ?? 0))
    const key = partitionKey(topicId, index)
    this.#starts.push({
      key,
      partition,
      led,
      tiering: led.tiering,
      earliestOffset,
      tierAtCut,
      pin,
    })
  }

  close(): void {
    this.#phase = 'closed'
    this.#timer.cancel()
    this.#releaseCommits()
    for (const { pin } of this.#starts.splice(0)) pin.release()
  }

  async drainCommits(): Promise<void> {
    const { coordinators, tier } = this.#deps
    for (;;) {
      const all = [...coordinators.transactions.unfinished()]
      const [committing] = all.find(([, { state }]) => state === 'PrepareCommit') ?? []
      if (committing === undefined) {
        const open = all.filter(([, { state }]) => state === 'Ongoing')
        for (const [id, one] of open) this.#report.transactionalIds.push([one.producerId, id])
        break
      }
      if (this.#phase !== 'holding') throw failed(`Transaction ${committing} is still committing`)
      await tier.bucket.sleep(POLL_MS)
    }
    this.#coordinated = this.#led(TRANSACTIONS_TOPIC.name)
      .filter(({ topic, index }) => coordinators.phase(topic, index) === 'active')
      .map((partition) => [partition, partition.leaderEpoch])
  }

  async savePositions(): Promise<void> {
    const { groups, shares, heapShortage } = this.#deps.coordinators
    const offsetCount = groups.estimateOffsets()
    if (heapShortage(offsetCount * SAVED_OFFSET_BYTES) !== undefined) {
      throw failed(
        `A backup of about ${offsetCount} committed offsets does not fit in the heap. Delete ` +
          'unused groups, or give the nodes more memory',
      )
    }
    const read = async <T>(topic: string, of: { positions(at: number): Promise<T[] | number> }) => {
      const found = this.#led(topic).map(async ({ topicId, index }) => {
        const positions = await of.positions(index)
        if (typeof positions === 'number') return []
        this.#covered.push(partitionKey(topicId, index))
        return positions
      })
      return (await Promise.all(found)).flat()
    }
    const [offsets, states] = await Promise.all([
      read(OFFSETS_TOPIC.name, groups),
      read(SHARE_STATE_TOPIC.name, shares.coordinator),
    ])
    this.#report = { ...this.#report, offsets, shares: states }
  }

  saveEnds(): string[] {
    this.#checkHeld()
    for (const start of this.#starts) {
      const { key, partition, led } = start
      const { topic, index, log, highWatermark: endOffset } = partition
      if (!isCurrentLeader(partition) || !led.term.isCurrent()) continue
      this.#ends.push({ ...start, endOffset })
      this.#covered.push(key)
      const producers = partition.lastStableOffset < endOffset ? log.producers.describeOpen() : []
      for (const { producerId, currentTransactionStartOffset: offset } of producers) {
        if (offset >= endOffset) continue
        this.#report.openTransactions.push({ producerId, partition: `${topic}-${index}` })
      }
    }
    const coordinated = this.#coordinated.map(([one]) => partitionKey(one.topicId, one.index))
    return [...this.#covered, ...coordinated]
  }

  /** The first call starts the copy. Each call returns its status. */
  copy(request: CopyRequest, stored: Stored): CopyStatus {
    if (this.#failure !== undefined) throw this.#failure
    if (this.#phase === 'holding' || this.#phase === 'closed') {
      this.#checkHeld()
      this.#phase = 'copying'
      this.#releaseCommits()
      this.#copyAll(request, stored).catch((error: unknown) => {
        this.#failure = failureOf(error)
        this.close()
      })
    }
    this.#timer.cancel()
    this.#timer = this.#deps.clock.after(IDLE_MS_MAX, () => this.close())
    return { ...this.#progress, isDone: this.#phase === 'stored' }
  }

  #checkHeld(): void {
    if (this.#phase !== 'holding') {
      throw failed(`The nodes did not agree on a point in time within ${HOLD_MS_MAX} ms`)
    }
    if (
      this.#coordinated.some(([one, epoch]) => !isCurrentLeader(one) || one.leaderEpoch > epoch)
    ) {
      throw failed('A transaction coordinator has moved')
    }
  }

  #led(name: string): Partition[] {
    const { partitions } = this.#deps
    const indexes = partitions.image.topics.get(name)?.partitions ?? []
    return indexes
      .flatMap(({ index }) => partitions.find(name, index) ?? [])
      .filter(isCurrentLeader)
  }

  async #copyAll(request: CopyRequest, { ranges }: Stored): Promise<void> {
    const { tier, member } = this.#deps
    const { bucket, namespace } = tier
    await tier.checkStore()
    await this.#loadPrevious(request.previousId, ranges)
    // Compaction waits for the copy, so compacted partitions go first.
    const rank = (end: End) => Number(!end.tiering.term.log.config.isCompacted)
    const ends = this.#ends.toSorted((one, other) => rank(one) - rank(other))
    await new Slices(tier.clock).each(ends, (end) => {
      this.#progress.totalBytes += pendingBytes(end, ranges.get(end.key), request.isFull)
    })
    const slots = new Slots(CONCURRENT_COPIES)
    // The other copies continue after a failure, so that the next attempt has less to do.
    await allOf(ends.map((end) => slots.run(() => this.#copyOne(end, request, ranges))))
    await bucket.putDocument(reportKey(namespace, this.id, member.self.nodeId), this.#report)
    if (this.#phase === 'copying') this.#phase = 'stored'
  }

  async #loadPrevious(backupId: string | null, ranges: Stored['ranges']): Promise<void> {
    const { bucket, namespace: clusterId } = this.#deps.tier
    if (backupId === null) return
    const catalog = await readCatalog(bucket, { clusterId, backupId }).catch((error: unknown) => {
      if (!isObjectError(error)) throw error
    })
    for (const { id, partitions } of catalog?.topics ?? []) {
      for (const [index, { own }] of partitions.entries()) {
        if (!ranges.has(partitionKey(id, index))) ranges.set(partitionKey(id, index), own)
      }
    }
  }

  async #copyOne(end: End, { isFull }: CopyRequest, ranges: Stored['ranges']): Promise<void> {
    const { tier } = this.#deps
    const { namespace, bucket, uploads, logger, clock } = tier
    const { key, led } = end
    const { term } = led
    const name = `${term.topic}-${term.index}`
    const deps = { bucket, uploads, logger, checkStore: () => tier.checkStore() }
    const onProgress = (sizeBytes: number) => {
      this.#progress.doneBytes += sizeBytes
      if (this.#phase !== 'copying') throw new Superseded('the backup was abandoned')
    }
    try {
      const tiered = term.scrubber()
      if (isFull && tiered)
        await uploadAgain(deps, term, tiered.storedLog(), () => true, onProgress)
      const damages = [tiered, led.copy].flatMap((scrubber) => scrubber?.damages ?? [])
      const copy = await copyPartition({
        ...end,
        ...deps,
        namespace,
        previous: ranges.get(key),
        nowMs: clock.nowMs(),
        sampledBlocks: Math.floor(SAMPLED_BLOCKS / this.#ends.length + bucket.random.unit()),
        suspectOffsets: damages.map(({ offset }) => offset),
        onStored: (range) => ranges.set(key, range),
        onProgress,
        onLoss: (loss) => this.#report.warnings.push(lossWarning(name, loss)),
      })
      this.#report.partitions.push([key, { copy, own: ranges.get(key)! }])
    } catch (error) {
      throw failed(`Cannot copy partition ${name}: ${failureOf(error).message}`)
    } finally {
      end.pin.release()
    }
  }
}

/** Whether no other leader can have committed records past the replica's high watermark. */
const isCurrentLeader = (partition: Partition): boolean =>
  partition.state === 'leading' && partition.lease.isHeld && partition.reads.isWatermarkKnown

function pendingBytes(end: End, previous: StoredRange | undefined, isFull: boolean): number {
  const { term } = end.tiering
  if (!term.isCurrent()) return 0
  const tiered = isFull ? undefined : term.pointer()?.range
  const base = tiered ?? (canExtend({ ...end, previous }) ? previous : undefined)
  const from = (offset: number) => localBytesFrom(term.log, offset)
  return Math.max(0, from(base?.endOffset ?? 0) - from(end.endOffset))
}
