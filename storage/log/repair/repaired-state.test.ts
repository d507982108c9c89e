/** A log that has been damaged and repaired must know its producers as well as an intact one. */
import assert from 'node:assert/strict'
import { CorruptionError } from '../../../base/errors.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import {
  baseOffsetAt,
  isControlAt,
  isTransactionalAt,
  LEADER_EPOCH_AT,
  MAGIC_AT,
  producerIdAt,
  recordCountAt,
} from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { Cleaner } from '../compaction/cleaner.ts'
import { encodeMarker } from '../producers/transaction-index.ts'
import { DIRECTORY, LogFixture } from '../write/testing/log-fixture.ts'
import { type Donor, intactBatches } from './donors.ts'
import type { RepairResult } from './log-repair.ts'

/** A segment holds about five batches. */
const CONFIG = { segmentBytes: 400, indexIntervalBytes: 100 }
/** Seeds that reach a rare case. */
const KEPT_SEEDS = [
  406, 443, 700, 1459, 5191, 5713, 7671, 1542412899, 1542420900, 810001054, 810001785,
]
const NO_RECORDS = Buffer.alloc(0)
const IDEMPOTENT_IDS = [1, 2]
const TRANSACTIONAL_IDS = [3, 4, 5]

/** The batches of a log that are intact, by offset. */
function storedBatches(fixture: LogFixture): Map<number, Buffer> {
  const files = fixture.files(/\.log$/).map((name) => fixture.disk.peek(`${DIRECTORY}/${name}`))
  return new Map(files.flatMap(intactBatches).map((batch) => [baseOffsetAt(batch, 0), batch]))
}

/**
 * A leader that stays intact and is never compacted, and a follower that is damaged. In a compacted
 * log, the donor is a third replica, and the two are compacted independently. Each batch takes one
 * offset.
 */
class Replicas {
  readonly steps: string[] = []
  readonly #leader: LogFixture
  readonly #follower: LogFixture
  readonly #donor: LogFixture
  readonly #random: SimRandom
  readonly #batches: Buffer[] = []
  readonly #sequences = new Map<number, number>()
  #compactedTo = 0
  #compactions = 0

  constructor([leader, follower, donor]: LogFixture[], random: SimRandom) {
    this.#leader = leader!
    this.#follower = follower!
    this.#donor = donor ?? leader!
    this.#random = random
  }

  async write(count: number): Promise<void> {
    const intact = new Set([this.#leader, this.#donor])
    for (let i = 0; i < count; i++) {
      const batch = this.#nextBatch()
      batch.writeBigInt64BE(BigInt(this.#batches.length))
      batch.writeInt32BE(0, LEADER_EPOCH_AT)
      this.#batches.push(batch)
      for (const { log } of intact) log.appendAsFollower(batch, 0, batch.length)
    }
    for (const one of intact) await one.commit()
    await this.#catchUp()
  }

  #nextBatch(): Buffer {
    const [leader, random] = [this.#leader, this.#random]
    const producerId = random.pick([...IDEMPOTENT_IDS, ...TRANSACTIONAL_IDS])
    const producer = { producerId, producerEpoch: 0 }
    if (leader.log.producers.inTransaction(producerId) && random.chance(0.5)) {
      const marker = { coordinatorEpoch: 0, timestampMs: leader.nowMs, isAbort: random.chance(0.5) }
      return encodeMarker({ ...producer, ...marker })
    }
    const baseSequence = this.#sequences.get(producerId) ?? 0
    this.#sequences.set(producerId, baseSequence + 1)
    const isTransactional = TRANSACTIONAL_IDS.includes(producerId)
    // Compaction keeps the committed records at odd offsets, whose keys are unique.
    const offset = this.#batches.length
    const key = Buffer.from([offset % 2 === 0 ? 0 : offset])
    const record = { timestampMs: leader.nowMs, key, value: Buffer.from('v') }
    return encodeBatch([record], { ...producer, baseSequence, isTransactional })
  }

  /** Each pass is a day later than the one before, so that markers are removed too. */
  async compact(): Promise<void> {
    const fixture = this.#random.pick([this.#follower, this.#follower, this.#donor])
    const { log } = fixture
    if (log.repair.isNeeded) return
    await fixture.checkpoint()
    const isFollower = fixture === this.#follower
    if (isFollower) this.#compactedTo = log.logEndOffset
    this.steps.push(`compact the ${isFollower ? 'follower' : 'donor'}`)
    const checkpoint = { firstDirtyOffset: () => undefined, setFirstDirtyOffset: () => {} }
    const cleaner = new Cleaner({
      clock: fixture.host.world.clock,
      random: new SimRandom(0),
      checkpoint,
    })
    const nowMs = fixture.nowMs + ++this.#compactions * (log.config.deleteRetentionMs + 1)
    await fixture.done(cleaner.clean(log, nowMs)).catch((error: unknown) => {
      if (!(error instanceof CorruptionError)) throw error
    })
  }

  /** Like a replica, reopens the log once its stale state can be derived again. */
  async #reopen(): Promise<void> {
    const follower = this.#follower
    if (!follower.log.repair.needsReopen) return
    await this.#close()
    this.steps.push('reopen')
    await follower.restart()
    this.#checkMarkers()
  }

  async #close(): Promise<void> {
    const follower = this.#follower
    await follower.done(follower.log.upkeep.saveLogStart())
    await follower.done(follower.log.close())
    follower.recoveryPoint = follower.log.logEndOffset
  }

  async #catchUp(): Promise<void> {
    const { log } = this.#follower
    for (const one of this.#batches.slice(log.logEndOffset))
      log.appendAsFollower(one, 0, one.length)
    await this.#follower.commit()
    this.steps.push(`fetch to ${log.logEndOffset}`)
  }

  #checkMarkers(): void {
    const isMarked = this.#follower.files(/stale/).length > 0
    assert.ok(!isMarked || this.#follower.log.integrity.needsRepair, 'a marker ends with its hole')
  }

  async checkpoint(): Promise<void> {
    await this.#follower.done(this.#follower.log.upkeep.saveLogStart())
    await this.#follower.checkpoint()
    this.steps.push(`checkpoint at ${this.#follower.recoveryPoint}`)
  }

  /** Stops or kills the follower, and starts it again after the given number of faults. */
  async restart(faults: number): Promise<void> {
    const follower = this.#follower
    const isClean = this.#random.chance(0.5)
    if (isClean) await this.#close()
    this.steps.push(isClean ? 'stop' : 'kill')
    for (let i = 0; i < faults; i++) this.#damage()
    await follower.restart(isClean && follower.recoveryPoint !== undefined)
    this.#checkMarkers()
    await this.#catchUp()
  }

  #damage(): void {
    const [follower, random] = [this.#follower, this.#random]
    const { disk } = follower
    if (random.chance(0.1)) {
      follower.recoveryPoint = undefined
      this.steps.push('lose the recovery point')
      return
    }
    // Recovery reads the last files, so damage matters most there. The first segment is spared,
    // because only the log's store can tell its loss from retention.
    const names = follower.files(random.chance(0.6) ? /\.log$/ : /\.(snapshot|sums|txnindex)$/)
    const firstBase = Number.parseInt(follower.files(/\.log$/).sort()[0]!, 10)
    const near = names.filter((name) => Number.parseInt(name, 10) > firstBase).sort()
    if (near.length === 0) return
    const path = `${DIRECTORY}/${random.pick(random.chance(0.6) ? near.slice(-3) : near)}`
    const kind = disk.sizeOf(path) === 0 ? 'delete' : random.pick(['delete', 'flip', 'shorten'])
    let position = kind === 'delete' ? 0 : random.below(disk.sizeOf(path))
    if (kind === 'flip' && path.endsWith('.log')) position = this.#withinChecksum(disk.peek(path))
    if (kind === 'delete') disk.replace(path, undefined)
    else if (kind === 'flip') disk.flip(path, position)
    else disk.shorten(path, position)
    this.steps.push(`${kind} ${path} at byte ${position}`)
  }

  /** A batch's CRC does not cover its offset and epoch, which only another replica can check. */
  #withinChecksum(segment: Buffer): number {
    const intact = this.#batches.filter((batch) => segment.includes(batch))
    if (intact.length === 0) return Math.min(MAGIC_AT, segment.length - 1)
    const batch = this.#random.pick(intact)
    return segment.indexOf(batch) + this.#random.between(MAGIC_AT, batch.length - 1)
  }

  async truncate(): Promise<void> {
    const { log } = this.#follower
    const wanted = Math.max(log.logStartOffset, log.logEndOffset - this.#random.between(1, 8))
    const offset = Math.max(log.logStartOffset, log.repair.trustedEnd(wanted))
    if (offset === log.logEndOffset || offset < this.#compactedTo) return
    this.steps.push(`truncate to ${offset}`)
    await this.#follower.done(log.truncateTo(offset))
    await this.#reopen()
    await this.#catchUp()
  }

  /** As after DeleteRecords on the leader, which no longer has a copy of those records. */
  async deleteRecords(): Promise<void> {
    const { log } = this.#follower
    const offset = this.#random.between(log.logStartOffset, log.logEndOffset)
    this.steps.push(`delete records before ${offset}`)
    log.advanceLogStart(offset)
    await this.#follower.done(this.#follower.maintain())
  }

  /** The donor lacks the offsets that `lacks` selects. */
  #repair(lacks: (offset: number) => boolean): Promise<RepairResult> {
    const stored = storedBatches(this.#donor)
    const tombstonesFrom = this.#donor.log.tombstones.from
    const read: Donor['read'] = async (offset) => {
      const copy = { nextOffset: offset + 1, epoch: 0, tombstonesFrom }
      if (offset >= this.#batches.length)
        return { ...copy, state: 'ABSENT', records: NO_RECORDS, nextOffset: -1 }
      if (lacks(offset)) return { ...copy, state: 'CORRUPT', records: NO_RECORDS }
      return { ...copy, state: 'INTACT', records: stored.get(offset) ?? NO_RECORDS }
    }
    const donors = [{ nodeId: 1, isReplica: true, isLeader: true, read }]
    return this.#follower.log.repair.run({ donors, skippable: [] })
  }

  #scrub(): void {
    const { integrity, logEndOffset } = this.#follower.log
    integrity.suspectRange({ fromOffset: 0, toOffset: logEndOffset })
  }

  async repairInPart(): Promise<void> {
    const from = this.#random.below(this.#batches.length)
    const to = from + this.#random.between(1, 15)
    this.steps.push(`repair all but ${from}-${to - 1}`)
    if (this.#random.chance(0.5)) this.#scrub()
    await this.#follower.done(this.#repair((offset) => offset >= from && offset < to))
    await this.#reopen()
  }

  async killDuringRepair(): Promise<void> {
    const afterMs = this.#random.below(150)
    const losesPower = this.#random.chance(0.5)
    this.steps.push(`${losesPower ? 'lose power' : 'kill'} after ${afterMs} ms of a repair`)
    void this.#repair(() => false)
    await this.#follower.world.runFor(afterMs)
    if (losesPower) this.#follower.disk.powerLoss(this.#random)
    await this.#follower.restart()
    this.#checkMarkers()
    await this.#catchUp()
  }

  async repairAll(): Promise<void> {
    const follower = this.#follower
    for (let i = 0; i < 3 || follower.log.repair.isNeeded; i++) {
      assert.ok(i < 10, 'the repair ends')
      this.#scrub()
      const { incompatibleFrom } = await follower.done(this.#repair(() => false))
      if (incompatibleFrom !== undefined) await this.#refetch()
      await this.#reopen()
      await this.checkpoint()
    }
    const stored = storedBatches(follower)
    const { logStartOffset, config } = follower.log
    for (let offset = logStartOffset; offset < this.#batches.length; offset++) {
      const batch = this.#batches[offset]!
      const isLive = offset % 2 === 1 && this.#verdict(this.#leader, offset) !== 'aborted'
      if (config.isCompacted && (!isLive || isControlAt(batch, 0))) continue
      assert.deepEqual(stored.get(offset), batch, `the batch at ${offset} is restored`)
    }
  }

  /** A replica does this if the donor was compacted too differently. */
  async #refetch(): Promise<void> {
    const { log } = this.#follower
    assert.ok(log.config.isCompacted, 'only compaction makes a copy unusable')
    this.steps.push('refetch')
    await this.#follower.done(log.truncateFullyAndStartAt(0))
    await this.#catchUp()
  }

  /** Checks what a consumer would get from one lost record, at every moment of its repair. */
  async readDuringRepair(): Promise<void> {
    const { log, world } = this.#follower
    const { holes } = log.integrity
    if (holes.length !== 1 || log.integrity.damagedSegments.length !== 1) return
    const offset = this.#random.between(holes[0]!.fromOffset, holes[0]!.toOffset - 1)
    this.steps.push(`read ${offset} during a repair`)
    let isDone = false
    void this.#repair(() => false).then(() => {
      isDone = true
    })
    while (!isDone) {
      await world.runFor(1)
      const isServed = !log.integrity.needsRepair && offset < log.lastStableOffset(log.logEndOffset)
      const isStored = isServed && this.#storedOffsets().includes(offset)
      const verdict = isStored ? this.#verdict(this.#follower, offset) : undefined
      if (verdict !== undefined) assert.equal(verdict, this.#verdict(this.#leader, offset))
    }
  }

  /** The offsets of the follower's records, from its log start offset on. */
  #storedOffsets(): number[] {
    const { logStartOffset } = this.#follower.log
    return [...storedBatches(this.#follower)]
      .filter(([offset, batch]) => offset >= logStartOffset && recordCountAt(batch, 0) > 0)
      .map(([offset]) => offset)
  }

  /** What a read_committed consumer learns about a record. Undefined if it has to retry. */
  #verdict({ log }: LogFixture, offset: number): string | undefined {
    const batch = this.#batches[offset]!
    if (!isTransactionalAt(batch, 0) || isControlAt(batch, 0)) return 'plain'
    const producerId = producerIdAt(batch, 0)
    const openFrom = log.producers.inTransaction(producerId)?.transactionStart ?? Infinity
    try {
      const aborted = log.abortedRanges(offset, offset + 1)
      if (aborted.some((one) => one.producerId === producerId)) return 'aborted'
      return offset >= openFrom ? 'open' : 'committed'
    } catch (error) {
      if (error instanceof CorruptionError) return undefined
      throw error
    }
  }

  /** Compares the replicas from the follower's log start offset on. */
  async compare(): Promise<void> {
    const [follower, leader] = [this.#follower, this.#leader]
    if (follower.log.repair.isNeeded) await this.repairAll()
    const start = follower.log.logStartOffset
    for (const offset of this.#storedOffsets()) {
      // Reading a damaged transaction index fails, and starts its rebuild.
      for (let i = 0; i < 10 && this.#verdict(follower, offset) === undefined; i++) {
        await follower.world.runFor(100)
        if (follower.log.repair.isNeeded) await this.repairAll()
      }
      const verdicts = [follower, leader].map((one) => this.#verdict(one, offset))
      assert.equal(verdicts[0], verdicts[1], `the record at ${offset}`)
    }
    for (const id of [...IDEMPOTENT_IDS, ...TRANSACTIONAL_IDS]) {
      const [actual, expected] = [follower, leader].map(({ log }) => log.producers.get(id))
      // A producer whose records are all deleted may be forgotten.
      if ((expected?.last?.lastOffset ?? -1) >= start)
        assert.equal(actual?.lastSequence, expected!.lastSequence, `the sequence of ${id}`)
      if ((expected?.transactionStart ?? -1) < 0)
        assert.equal(actual?.transactionStart ?? -1, -1, `producer ${id} has no open transaction`)
    }
    assert.deepEqual(follower.files(/stale/), [])
  }
}

async function play(seed: number, isCompacted: boolean): Promise<void> {
  const random = new SimRandom(`transaction-state/${seed}`)
  const logs: LogFixture[] = []
  for (const one of isCompacted ? [false, true, true] : [false, false])
    logs.push(await LogFixture.of('', { ...CONFIG, isCompacted: one }))
  const replicas = new Replicas(logs, random)
  const steps = [
    () => replicas.write(random.between(1, 8)),
    () => replicas.write(random.between(1, 8)),
    () => replicas.checkpoint(),
    () => replicas.restart(0),
    () => replicas.restart(random.between(1, 4)),
    () => replicas.restart(random.between(1, 4)),
    () => replicas.truncate(),
    () => replicas.deleteRecords(),
    () => replicas.repairInPart(),
    () => replicas.killDuringRepair(),
    ...(isCompacted ? [() => replicas.compact(), () => replicas.compact()] : []),
  ]
  try {
    await replicas.write(random.between(10, 30))
    await replicas.checkpoint()
    for (let i = isCompacted ? random.below(4) : 0; i > 0; i--) await replicas.compact()
    for (let i = random.between(1, 8); i > 0; i--) await random.pick(steps)()
    if (random.chance(0.5)) await replicas.killDuringRepair()
    else await replicas.readDuringRepair()
    await replicas.repairAll()
    await replicas.compare()
    await replicas.restart(0)
    await replicas.compare()
  } catch (error) {
    if (error instanceof Error) error.message += `\nseed ${seed}: ${replicas.steps.join('; ')}`
    throw error
  }
}

describe('storage/log/repair/repaired-state', () => {
  for (const isCompacted of [false, true]) {
    const log = isCompacted ? 'compacted log' : 'log'
    it(`restores the producers and aborted transactions of a repaired ${log}`, async function () {
      this.timeout(shortOrLong(60_000, 600_000))
      for (const seed of [...KEPT_SEEDS, ...seeds(shortOrLong(40, 2500))])
        await play(seed, isCompacted)
    })
  }
})
