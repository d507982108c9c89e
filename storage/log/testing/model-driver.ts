/**
 * Drives one log on a simulated disk through a random history, and compares it with the model. A
 * history has appends of all kinds, fsyncs, rolls, truncations, retention, compaction, full disks
 * and failed fsyncs, with crashes and power losses between any two disk operations.
 *
 * The seed determines everything.
 */
import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { Cleaner } from '../compaction/cleaner.ts'
import { ModelAppends } from './model-appends.ts'
import { Ended, ModelBench } from './model-bench.ts'
import { ModelComparisons } from './model-comparisons.ts'

type Step = readonly [weight: number, run: () => Promise<void> | void]

export class ModelDriver {
  readonly #bench: ModelBench
  readonly #comparisons: ModelComparisons
  readonly #appends: ModelAppends
  readonly #steps: readonly Step[]
  /** Disk operations left until the crash, or undefined if none is planned. */
  #countdown: number | undefined = undefined
  #isPowerLoss = false
  #hasEnded = false
  /** The target of a truncation in progress, which a crash may or may not have completed. */
  #truncatingTo: number | undefined = undefined

  /** See `SharedOptions.snapshotBytes`. By default, no segment is large enough for a snapshot. */
  constructor(seed: number, snapshotBytes = Number.MAX_SAFE_INTEGER) {
    const bench = new ModelBench(seed, snapshotBytes)
    bench.disk.fault = () => this.#atOperation()
    this.#bench = bench
    this.#comparisons = new ModelComparisons(bench)
    this.#appends = new ModelAppends(bench, this.#comparisons)
    this.#steps = this.#stepsOf(bench.config.isCompacted)
  }

  get trace(): readonly string[] {
    return this.#bench.trace
  }

  #stepsOf(isCompacted: boolean): readonly Step[] {
    const appends: Step[] = this.#bench.isFollower
      ? [[40, () => this.#appends.follow()]]
      : [
          [22, () => this.#appends.appendPlain()],
          [14, () => this.#appends.appendIdempotent()],
          [8, () => this.#appends.appendTransactional()],
          [4, () => this.#appends.endTransaction()],
          [4, () => this.#appends.repeat()],
          [3, () => this.#appends.skipSequence()],
        ]
    return [
      ...appends,
      [8, () => this.#appends.write()],
      [10, () => this.#sync()],
      [6, () => this.#checkpoint()],
      [8, () => this.#comparisons.compare()],
      [4, () => this.#comparisons.compareTimes()],
      [3, () => this.#comparisons.compareTransactions()],
      [2, () => this.#comparisons.compareEpochs()],
      [3, () => this.#truncate()],
      [0.3, () => this.#truncateFully()],
      [2, () => this.#advanceStart()],
      [4, () => this.#maintain()],
      [isCompacted ? 6 : 0, () => this.#clean()],
      [isCompacted ? 3 : 0, () => this.#cutWhileCleaning()],
      [2, () => this.#closeAndOpen()],
      [2, () => this.#end(true)],
      [2, () => this.#end(false)],
      [1, () => this.#fillDisk()],
      [0.5, () => this.#failSync()],
      [3, () => this.#newEpoch()],
    ]
  }

  async run(steps: number): Promise<void> {
    await this.#bench.disk.syncDirectory('')
    await this.#survive(() => this.#bench.open(false))
    const total = this.#steps.reduce((sum, [weight]) => sum + weight, 0)
    for (let i = 0; i < steps; i++) {
      this.#bench.nowMs += this.#bench.random.below(3000)
      let at = this.#bench.random.unit() * total
      const step = this.#steps.find(([weight]) => {
        at -= weight
        return at < 0
      })
      if (this.#bench.random.chance(0.12)) {
        this.#countdown = this.#bench.random.below(this.#bench.random.pick([3, 12, 40]))
        this.#isPowerLoss = this.#bench.random.chance(0.7)
      }
      this.#bench.note(`- ${i}`)
      await this.#survive(async () => {
        await step![1]()
        await settle()
        this.#countdown = undefined
      })
    }
    await this.#survive(() => this.#appends.write())
    await this.#survive(() => this.#comparisons.compare())
  }

  #atOperation(): undefined {
    if (this.#hasEnded) throw new Ended()
    if (this.#countdown === undefined || this.#countdown-- > 0) return undefined
    this.#countdown = undefined
    this.#hasEnded = true
    throw new Ended()
  }

  /** Runs an operation, and recovers the log each time a crash interrupts it. */
  async #survive(run: () => Promise<void> | void): Promise<void> {
    try {
      await run()
    } catch (error) {
      // Errors in a process that has already crashed do not matter.
      if (!this.#hasEnded) throw error
    }
    if (!this.#hasEnded) return
    if (this.#bench.random.chance(0.2)) this.#countdown = this.#bench.random.below(20)
    await this.#survive(() => this.#afterEnd(this.#isPowerLoss))
  }

  async #afterEnd(isPowerLoss: boolean): Promise<void> {
    this.#bench.note(isPowerLoss ? 'POWER LOSS' : 'process end')
    await settle()
    this.#hasEnded = false
    if (isPowerLoss) {
      this.#bench.disk.powerLoss()
      this.#bench.model.acceptedOffset = this.#bench.model.durableOffset
    } else this.#bench.disk.killProcess()
    this.#bench.log?.abandon()
    this.#bench.shared.files.forgetAll()
    await this.#bench.open(false)
    this.#reconcile()
    await this.#comparisons.compare()
  }

  /**
   * Checks that after a crash the log is a prefix of what was appended, and that no durable record
   * is missing.
   */
  #reconcile(): void {
    const { model } = this.#bench
    const log = this.#bench.log
    this.#bench.note(`opened ${log.logStartOffset}..${log.logEndOffset}`)
    assert.deepEqual(log.integrity.holes, [])
    const cut = this.#truncatingTo
    if (cut === -1 && log.logStartOffset === log.logEndOffset) {
      this.#truncatingTo = undefined
      model.clear(log.logEndOffset)
      this.#appends.restoreSenders()
      return
    }
    for (const batch of this.#appends.ghostsInLog()) model.add(batch)
    this.#appends.forgetGhosts()
    const least = cut === undefined ? model.acceptedOffset : Math.min(model.acceptedOffset, cut)
    // A log that was truncated inside a gap ends after its last batch when it is reopened.
    const floor = Math.max(model.endOfBatches(least), Math.min(least, this.#bench.savedStart))
    const isLost = log.logEndOffset < Math.max(floor, 0)
    // Compaction may already have removed the last batches before a truncation.
    const isCompactedCut = cut !== undefined && cut < model.outdatedBelow
    assert.ok(!isLost || isCompactedCut, `ends at ${log.logEndOffset}, ${floor} had to last`)
    assert.ok(log.logEndOffset <= model.endOffset, 'no record comes from nowhere')
    assert.ok(model.isBoundary(log.logEndOffset), `it ends between batches: ${model.tail()}`)
    assert.ok(log.logStartOffset <= model.startOffset, 'the start does not jump')
    assert.ok(
      log.logStartOffset >= this.#bench.savedStart,
      'the start does not go back behind its checkpoint',
    )
    if (isCompactedCut) this.#keepBeginning()
    this.#truncatingTo = undefined // Reset only now, because the process may crash while reading.
    model.truncate(log.logEndOffset)
    model.startOffset = log.logStartOffset
    model.acceptedOffset = model.durableOffset = log.syncedOffset
    assert.equal(log.syncedOffset, log.logEndOffset, 'an open log is durable')
    this.#bench.firstDirty = Math.min(this.#bench.firstDirty, model.endOffset)
    this.#appends.restoreSenders()
  }

  /**
   * Compaction removed superseded records, and their successors were lost when the log was emptied.
   */
  #keepBeginning(): void {
    const { model } = this.#bench
    const { logStartOffset: from, logEndOffset: to, tombstones } = this.#bench.log
    const tombstonesFrom = tombstones.from
    const read = this.#comparisons.read(from, to, 100_000)
    assert.equal(model.mismatch(read, { from, to, tombstonesFrom }), undefined)
    model.keep(read, from, to)
    this.#appends.forgetSenders()
  }

  #newEpoch(): void {
    this.#bench.epoch++
  }

  async #sync(): Promise<void> {
    this.#appends.write()
    if (this.#bench.log.isFailed) return
    const synced = await this.#bench.log.sync()
    assert.ok(synced >= this.#bench.model.durableOffset, 'syncs go forward')
    assert.equal(synced, this.#bench.log.acceptedOffset)
    this.#bench.model.durableOffset = synced
    this.#bench.note(`sync ${synced}`)
  }

  async #checkpoint(): Promise<void> {
    await this.#bench.log.upkeep.checkpoint()
    this.#bench.recoveryPoint = this.#bench.log.upkeep.recoveryPoint
    this.#bench.log.offsets.recoveryPointSaved(this.#bench.recoveryPoint)
    this.#bench.savedStart = this.#bench.log.logStartOffset
    this.#bench.note(`checkpoint ${this.#bench.recoveryPoint} start ${this.#bench.savedStart}`)
    assert.ok(this.#bench.recoveryPoint <= this.#bench.model.durableOffset)
  }

  async #truncate(): Promise<void> {
    const { startOffset, endOffset } = this.#bench.model
    const least = this.#bench.random.chance(0.6)
      ? Math.max(startOffset, endOffset - 10)
      : startOffset
    const offset = this.#bench.random.between(least, endOffset)
    this.#appends.write()
    if (this.#bench.log.isFailed || this.#bench.log.logEndOffset <= offset) return
    await this.#truncateTo(offset)
  }

  async #truncateTo(offset: number): Promise<void> {
    const expected = this.#bench.model.endOfBatches(this.#bench.model.baseOf(offset))
    this.#bench.note(`truncate to ${offset} -> ${expected}`)
    // Compacted records below the log start offset cannot be compared if a crash brings them back.
    if (this.#bench.config.isCompacted) await this.#bench.log.upkeep.saveLogStart()
    this.#truncatingTo = expected
    await this.#bench.log.truncateTo(offset)
    const end = this.#bench.log.logEndOffset
    const least = expected < this.#bench.model.compactedTo ? 0 : expected
    assert.ok(end <= offset && end >= least, `cut at ${end}`)
    assert.ok(this.#bench.model.isBoundary(end))
    if (end < this.#bench.model.outdatedBelow) this.#keepBeginning()
    this.#truncatingTo = undefined
    this.#bench.model.truncate(end)
    this.#bench.model.startOffset = this.#bench.log.logStartOffset
    this.#bench.firstDirty = Math.min(this.#bench.firstDirty, this.#bench.model.endOffset)
    this.#appends.restoreSenders()
    this.#bench.epoch++
  }

  async #truncateFully(): Promise<void> {
    this.#appends.write()
    if (this.#bench.log.isFailed) return
    const offset = this.#bench.random.below(1000)
    this.#bench.note(`truncate fully to ${offset}`)
    this.#truncatingTo = -1
    await this.#bench.log.truncateFullyAndStartAt(offset)
    this.#truncatingTo = undefined
    this.#bench.model.clear(offset)
    this.#bench.firstDirty = 0
    this.#appends.restoreSenders()
    this.#bench.epoch++
  }

  async #advanceStart(): Promise<void> {
    const offset = this.#bench.random.between(
      this.#bench.model.startOffset,
      this.#bench.log.syncedOffset,
    )
    this.#bench.log.advanceLogStart(offset)
    this.#bench.model.startOffset = Math.max(offset, this.#bench.model.startOffset)
    this.#bench.note(`start ${offset}`)
    const { log, random } = this.#bench
    if (random.chance(0.5)) await log.upkeep.saveLogStart()
    assert.ok(log.savedLogStart <= this.#bench.savedStart, 'what is said to be saved is saved')
  }

  async #maintain(): Promise<void> {
    this.#appends.write()
    if (this.#bench.log.isFailed) return
    const highWatermark = this.#bench.model.durableOffset
    // The log start offset may advance during the crash.
    const before = this.#bench.model.startOffset
    try {
      await this.#bench.log.upkeep.maintain(this.#bench.nowMs, highWatermark)
    } finally {
      this.#bench.model.startOffset = Math.max(before, this.#bench.log.logStartOffset)
    }
    assert.ok(
      this.#bench.model.startOffset <= highWatermark || this.#bench.model.startOffset === before,
    )
    this.#bench.model.durableOffset = Math.max(
      this.#bench.model.durableOffset,
      this.#bench.log.syncedOffset,
    )
    this.#bench.note(`maintain: start ${this.#bench.model.startOffset}`)
  }

  async #clean(): Promise<void> {
    const { end } = await this.#startCleaning()
    await end
    this.#comparisons.compare()
  }

  /**
   * Truncates as a follower does when its log diverges, and then refills the segments with fetched
   * batches.
   */
  async #cutWhileCleaning(): Promise<void> {
    const { random, log } = this.#bench
    const { end: cleaned } = await this.#startCleaning()
    for (let i = random.below(200); i > 0; i--) await undefined
    const { startOffset, endOffset } = this.#bench.model
    await this.#truncateTo(random.between(startOffset, endOffset))
    for (let i = random.below(12); i > 0 && !log.isFailed; i--) {
      if (this.#bench.isFollower) this.#appends.follow()
      else this.#appends.appendPlain()
      if (random.chance(0.3)) await this.#sync()
      if (random.chance(0.3)) await this.#checkpoint()
    }
    await cleaned
    this.#comparisons.compare()
  }

  /** Resolves once a compaction pass has begun, with a promise for its completion. */
  async #startCleaning(): Promise<{ readonly end: Promise<unknown> }> {
    await this.#sync()
    await this.#maintain()
    await this.#checkpoint()
    const cleaner = new Cleaner({
      clock: this.#bench.clock,
      random: this.#bench.random.split('cleaner'),
      areAllInSync: () => this.#bench.random.chance(0.8),
      checkpoint: {
        firstDirtyOffset: () => this.#bench.firstDirty,
        setFirstDirtyOffset: (_topic, _partition, offset) => {
          this.#bench.firstDirty = offset
        },
      },
    })
    const need = cleaner.need(this.#bench.log, this.#bench.nowMs)
    this.#bench.note(`clean ${need.firstDirtyOffset}..${need.endOffset}`)
    const { model } = this.#bench
    model.compactedTo = Math.max(model.compactedTo, need.endOffset)
    model.outdatedBelow = Math.max(model.outdatedBelow, model.durableOffset)
    const end = cleaner.clean(this.#bench.log, this.#bench.nowMs)
    end.catch(() => {}) // The process may crash before this is awaited.
    return { end }
  }

  async #closeAndOpen(): Promise<void> {
    if (this.#bench.log.isFailed) return
    this.#appends.write()
    await this.#bench.log.close()
    this.#bench.model.durableOffset = this.#bench.model.acceptedOffset = this.#bench.model.endOffset
    this.#bench.recoveryPoint = this.#bench.model.endOffset
    this.#bench.savedStart = this.#bench.model.startOffset
    this.#bench.note('closed')
    if (this.#bench.random.chance(0.3)) this.#bench.disk.powerLoss()
    await this.#bench.open(true)
    this.#reconcile()
    this.#comparisons.compare()
  }

  async #end(isPowerLoss: boolean): Promise<void> {
    await this.#afterEnd(isPowerLoss)
  }

  /** Fills the disk for a while. Nothing may be lost, and appends must resume afterwards. */
  async #fillDisk(): Promise<void> {
    this.#bench.note('disk full')
    const { fault } = this.#bench.disk
    this.#bench.disk.fault = (operation) => {
      this.#atOperation()
      return operation === 'write' && this.#bench.random.chance(0.7) ? 'ENOSPC' : undefined
    }
    try {
      for (let i = 0; i < 4; i++) {
        if (this.#bench.isFollower) this.#appends.follow()
        else if (this.#bench.random.chance(0.5)) this.#appends.appendPlain()
        else this.#appends.appendIdempotent()
        if (this.#bench.random.chance(0.5)) this.#appends.write()
        await settle()
      }
    } finally {
      this.#bench.disk.fault = fault
    }
    this.#appends.write()
    assert.equal(this.#bench.log.work.failure, undefined, 'a full disk passes')
    await settle()
    await this.#sync()
    this.#comparisons.compare()
  }

  async #failSync(): Promise<void> {
    this.#appends.write()
    if (this.#bench.log.syncedOffset === this.#bench.log.acceptedOffset) return
    const { fault } = this.#bench.disk
    this.#bench.disk.fault = (operation) => (operation === 'sync' ? 'EIO' : fault(operation, ''))
    try {
      await assert.rejects(this.#bench.log.sync(), StorageError)
    } finally {
      this.#bench.disk.fault = fault
    }
    assert.ok(this.#bench.log.isFailed)
    if (!this.#bench.isFollower) {
      this.#appends.appendBytes(
        Buffer.concat([Buffer.alloc(7), encodeBatch(this.#appends.records(1, 0))]),
        'client',
      )
      assert.equal(this.#bench.outcome.error, 56, 'a failed log takes nothing')
    }
    this.#bench.note('sync failed')
    // The dirty pages may be lost, so only the records that were synced earlier must survive.
    this.#bench.model.acceptedOffset = this.#bench.model.durableOffset
    await this.#afterEnd(true)
  }
}

/** Lets pending disk operations complete. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
