/** A share-partition on a log in memory, whose state is stored by a real `ShareStates`. */

import assert from 'node:assert/strict'
import { NONE } from '../../../../../base/wire/errors.ts'
import { keyIdOf } from '../../../../../base/wire/queue/key-id.ts'
import { Cancellations } from '../../cancellations.ts'
import * as operations from '../../operations.ts'
import { shareStateRecords } from '../../records.ts'
import { ShareStates } from '../../share-states.ts'
import type { Acknowledgement } from '../acknowledgements.ts'
import type { BatchSource, LogBatch } from '../delivery.ts'
import { ShareProbe } from '../probe.ts'
import { roomOf, ScanBudget, type ScanUsage } from '../scan-budget.ts'
import type { DeliverySettings } from '../settings.ts'
import { SharePartition } from '../share-partition.ts'

const KEY = { groupId: 'g', topicId: 'AAAAAAAAAAAAAAAAAAAAAQ', partition: 0 }

const DEFAULTS: DeliverySettings = {
  lockDurationMs: 30_000,
  deliveryLimit: 5,
  keepsRetrying: false,
  groupDeliveryLimit: 0,
  spareDeliveries: 0,
  inFlightMax: 2000,
  isRenewalEnabled: true,
  isolation: 'uncommitted',
  offsetReset: 'earliest',
  retryBackoffMs: 0,
  retryBackoffMaxMs: 300_000,
  deliveryDelayMs: 0,
  isKeyed: false,
  keyConcurrency: 0,
  keyRateLimit: 0,
  keyRateIntervalMs: 1000,
  isPaused: false,
  rateLimit: 0,
  rateIntervalMs: 1000,
  deadLetterTopic: '',
  copiesDeadLetters: false,
}

export const budgetOfMib = (mib: number): ScanBudget => new ScanBudget(() => roomOf(mib * 2 ** 20))

export const ORDERED = { isKeyed: true, keyConcurrency: 1 }

export class Queue implements BatchSource {
  startOffset = 0
  timeMs = 0
  isPending = false
  deferrals = 0
  keepsLocks = false
  /** The number of batches that can be read before the next one is pending. */
  reads = Number.POSITIVE_INFINITY
  /** The key of each record, where '-' stands for none. */
  readonly keys: string[]
  /** The offsets that compaction has removed. */
  readonly removed = new Set<number>()
  readonly cancellations = new Cancellations()
  readonly probe = new ShareProbe()
  scanBudget = budgetOfMib(363)
  partition: SharePartition
  settings: DeliverySettings
  readonly #batchSize: number
  readonly #batches = new Map<string, LogBatch>()
  readonly #states: ShareStates
  #leaderEpoch = -1
  #writeId = 0

  constructor(keys: Iterable<string>, batchSize: number, settings: Partial<DeliverySettings> = {}) {
    this.keys = [...keys]
    this.#batchSize = batchSize
    this.settings = { ...DEFAULTS, ...settings }
    const options = { updatesPerSnapshot: 20, pruneIntervalMs: 1, writeTimeoutMs: 1 }
    const deps = { clock: { nowMs: () => this.timeMs }, options, hasTopic: () => true }
    this.#states = new ShareStates(deps as never, { timers: { set() {} } } as never)
    this.#states.attach({ logEndOffset: 0 } as never)
    this.perform(operations.INITIALIZE, { startOffset: 0 })
    this.partition = this.load()
  }

  /** The records of the operation pass through their stored format. */
  perform(kind: number, fields: Partial<operations.StateOperation> = {}): operations.StateResult {
    const epochs = { stateEpoch: 0, leaderEpoch: this.#leaderEpoch }
    const decision = this.#states.decide(operations.operation(kind, KEY, { ...epochs, ...fields }))
    for (const record of decision.records) {
      const { key, value } = shareStateRecords.encode(record)
      this.#states.replay(shareStateRecords.decode(key, value)!)
    }
    return decision.response
  }

  get stored(): operations.StateResult {
    return this.perform(operations.SUMMARIZE, { wantsBatches: true })
  }

  /** Replaces the leader, whose unwritten changes are lost. */
  load(): SharePartition {
    this.scanBudget.release(this.partition)
    const previousLeaderEpoch = this.stored.leaderEpoch
    this.#leaderEpoch++
    const state = this.perform(operations.READ, {
      previousLeaderEpoch,
      endOffset: this.keys.length,
    })
    const clock = { nowMs: () => this.timeMs, monotonicMs: () => this.timeMs }
    const nextWriteId = () => ++this.#writeId
    const deps = {
      clock,
      probe: this.probe,
      scanBudget: this.scanBudget,
      settings: () => this.settings,
      nextWriteId,
      isCancelled: (offset: number, keyId: number) => this.cancellations.covers(offset, keyId),
    }
    this.partition = new SharePartition(deps, state)
    return this.partition
  }

  store(changes = this.partition.takeChanges()): void {
    assert.equal(this.perform(operations.WRITE, changes).errorCode, NONE)
    this.partition.onStored()
  }

  /** Lowers the limits of the node, and replaces the leader. */
  limit(limits: Partial<ScanUsage>): void {
    const all = { ...roomOf(Number.POSITIVE_INFINITY), ...limits }
    this.scanBudget = new ScanBudget(() => all, all)
    this.load()
  }

  configure(settings: Partial<DeliverySettings>): void {
    this.settings = { ...this.settings, ...settings }
  }

  defer(): void {
    this.deferrals++
    this.isPending = true
  }

  failOver(): void {
    this.store()
    this.load()
  }

  batchAt(offset: number): LogBatch | undefined {
    if (offset >= this.keys.length) return undefined
    if (this.reads-- <= 0) return void this.defer()
    const firstOffset = offset - (offset % this.#batchSize)
    const lastOffset = Math.min(firstOffset + this.#batchSize, this.keys.length) - 1
    const name = `${firstOffset} ${lastOffset} ${this.removed.size} ${this.#leaderEpoch}`
    if (!this.#batches.has(name)) this.#batches.set(name, this.#batchOf(firstOffset, lastOffset))
    return this.#batches.get(name)
  }

  #batchOf(firstOffset: number, lastOffset: number): LogBatch {
    const records = range(firstOffset, lastOffset)
      .filter((one) => !this.removed.has(one))
      .map((one) => ({
        offset: one,
        key: this.keys[one] === '-' ? null : Buffer.from(this.keys[one]!),
        value: null,
        timestampMs: 0,
        headers: [],
      }))
    const bytes = records.length > 0 ? Buffer.alloc(1) : undefined
    const hasHoles = records.length <= lastOffset - firstOffset
    const keys = {
      offsets: records.map((one) => one.offset),
      ids: records.map((one) => keyIdOf(one.key)),
    }
    const contents = { records: () => records, keys: () => keys }
    return { firstOffset, lastOffset, bytes, maxTimestampMs: 0, hasHoles, ...contents }
  }

  take(memberId = 'a', records = 10_000, isStrict = false): number[] {
    const holdsSuspect = () => this.partition.holdsSuspect(memberId)
    const budget = {
      memberId,
      isStrict,
      keepsLocks: this.keepsLocks,
      records,
      bytes: 1e6,
      isUnused: true,
      holdsSuspect,
    }
    const { deferrals } = this
    this.isPending = false
    this.partition.scanKeys(this)
    const { acquired } = this.partition.acquire(this, budget)
    if (acquired.length === 0 && this.deferrals > deferrals && this.reads > 0) {
      return this.take(memberId, records, isStrict)
    }
    return acquired.flatMap(({ firstOffset, lastOffset }) => range(firstOffset, lastOffset))
  }

  /** Reads keys until the end of the log, or a limit. */
  scan(): void {
    do {
      this.isPending = false
      this.partition.scanKeys(this)
    } while (this.isPending)
  }

  /** Accepts up to `count` records, and checks that no two with one key are held together. */
  drain(count = Number.POSITIVE_INFINITY): number[] {
    const accepted: number[] = []
    while (accepted.length < count) {
      const taken = this.take()
      if (taken.length === 0 && this.partition.hasChanges) {
        this.store()
        continue
      }
      if (taken.length === 0) break
      assert.equal(new Set(taken.map((offset) => this.keys[offset])).size, taken.length)
      assert.equal(this.ack('accept', taken), undefined)
      accepted.push(...taken)
    }
    return accepted
  }

  ack(type: Acknowledgement['type'], offsets: readonly number[], memberId = 'a') {
    const all = offsets.map((offset) => ({ firstOffset: offset, lastOffset: offset, type }))
    const failure = this.partition.acknowledge(memberId, all)
    if (this.settings.isKeyed) this.store()
    return failure?.errorCode
  }

  pass(durationMs: number): void {
    this.timeMs += durationMs
    if (this.partition.deadlineMs <= this.timeMs) this.partition.expire()
  }
}

export const range = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, i) => first + i)
