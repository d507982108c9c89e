/**
 * The state of one shard of the share coordinator: the durable state of its share-partitions.
 *
 * Invariants: a share-partition never has the same state epoch twice, even across a deletion. Once
 * a leader has read the state, no earlier leader can change it.
 */

import type { Clock } from '../../../base/clock.ts'
import {
  FENCED_LEADER_EPOCH,
  FENCED_STATE_EPOCH,
  GROUP_ID_NOT_FOUND,
  INVALID_REQUEST,
  NONE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { type Change, confirm, type Decision, response } from '../decision.ts'
import type { CoordinatorLog } from '../log.ts'
import type { ShardPort, StateMachine } from '../shard.ts'
import { ScheduledTask } from '../timers.ts'
import { KeyPositions, type KeyState, resetKeys, truncateKeys } from './key-positions.ts'
import {
  BORROW,
  DELETE,
  emptyResult,
  INITIALIZE,
  READ,
  RESET,
  type StateOperation,
  type StateResult,
  SUMMARIZE,
  WHOLE_TOPIC,
  WRITE,
} from './operations.ts'
import { RateWindow } from './rate-window.ts'
import { keyText, type ShareKey, type ShareStateRecord, type SnapshotValue } from './records.ts'
import {
  areOrdered,
  finishedCount,
  isFinished,
  isUnfinished,
  mergeInto,
  type StateBatch,
  sizeOf,
  truncateBatches,
} from './state-batches.ts'

export interface ShareStateOptions {
  readonly updatesPerSnapshot: number
  readonly pruneIntervalMs: number
  readonly writeTimeoutMs: number
}

export interface ShareStatesDeps {
  readonly clock: Clock
  readonly options: ShareStateOptions
  hasTopic(topicId: string): boolean
}

/** A state that has its own list of batches, and can therefore be updated in place. */
type OwnValue = Omit<SnapshotValue, 'startOffset' | 'stateBatches' | 'keyStates'> & {
  startOffset: number
  stateBatches: StateBatch[]
  keys: KeyPositions | undefined
}

interface Stored {
  readonly key: ShareKey
  /** The latest snapshot with the later updates merged in. */
  readonly value: OwnValue
  updates: number
}

export interface StoredProgress extends ShareKey {
  readonly startOffset: number
  readonly batches: readonly StateBatch[]
  readonly keyStates: readonly KeyState[]
}

type StateDecision = Decision<StateResult, ShareStateRecord>

/** The heap size of the state of a share-partition that has few records in flight. */
export const SHARE_STATE_BYTES = 700
/** The heap size of a stored batch, and that of a stored key. */
const ENTRY_BYTES = 100
const INT32_MAX = 0x7fffffff
/** A busy shard is pruned early, so that a failover never has to replay many more records. */
const PRUNE_AFTER_RECORDS = 20_000
const PRUNE_AFTER_RECORDS_PER_STATE = 4
/** Snapshots are rarer the more past starts they hold, so that these add little to each write. */
const STARTS_PER_UPDATE = 50
/** All shards may write a portion in the same turn of the event loop. */
const PORTION_RECORDS = 64

export class ShareStates implements StateMachine<ShareStateRecord> {
  readonly #deps: ShareStatesDeps
  readonly #port: ShardPort<ShareStateRecord>
  readonly #stored = new Map<string, Stored>()
  readonly #windows = new Map<string, RateWindow>()
  readonly #pruning = new ScheduledTask(() => this.#prune())
  #log: CoordinatorLog | undefined
  /** Records that the next pruning will delete. */
  #prunable = 0
  #isPruning = false
  #sizeBytes = 0

  constructor(deps: ShareStatesDeps, port: ShardPort<ShareStateRecord>) {
    this.#deps = deps
    this.#port = port
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Must be called before `activate`. */
  attach(log: CoordinatorLog): void {
    this.#log = log
  }

  replay({ type, key, value }: ShareStateRecord): void {
    const text = keyText(key)
    this.#prunable++
    const stored = this.#stored.get(text)
    this.#sizeBytes -= bytesOf(stored)
    if (type === 'snapshot') {
      if (value === null) this.#stored.delete(text)
      else this.#stored.set(text, { key, value: ownOf(value), updates: 0 })
    } else if (stored !== undefined) {
      // An update without a state belongs to a pruned snapshot, and a newer snapshot follows.
      applyUpdate(stored.value, value)
      stored.updates++
    }
    this.#sizeBytes += bytesOf(this.#stored.get(text))
  }

  activate(): void {
    this.#port.timers.set(this.#pruning, this.#deps.options.pruneIntervalMs)
    this.deleteOrphans()
  }

  deactivate(): void {}

  /**
   * Deletes the state of deleted topics. An unknown topic cannot be a new one, because the node
   * that initialized the state knew the topic before this node became the leader.
   */
  deleteOrphans(): void {
    const texts: string[] = []
    for (const [text, { key }] of this.#stored) {
      if (!this.#deps.hasTopic(key.topicId)) texts.push(text)
    }
    this.#port.apply(this.#inPortions(texts, ({ key }) => tombstone(key)))
  }

  /**
   * Writes a record for each of the given states that still exists, and waits for each portion to
   * be replicated. `onEnd` gets true if all of them were, together with all earlier records.
   */
  #inPortions(
    texts: readonly string[],
    recordOf: (stored: Stored) => ShareStateRecord,
    onEnd?: (isReplicated: boolean) => void,
    from = 0,
  ): Change<ShareStateRecord> {
    const records: ShareStateRecord[] = []
    let next = from
    while (next < texts.length && records.length < PORTION_RECORDS) {
      const stored = this.#stored.get(texts[next++]!)
      if (stored !== undefined) records.push(recordOf(stored))
    }
    // The remaining states have been deleted, but their tombstones may not be replicated yet.
    if (records.length === 0) onEnd?.(false)
    const settled = (error: number) => {
      if (error === NONE && next < texts.length)
        return this.#inPortions(texts, recordOf, onEnd, next)
      onEnd?.(error === NONE)
      return undefined
    }
    return { records, response: undefined, settled }
  }

  /** Returns a copy of the progress of every share-partition. */
  positions(): StoredProgress[] {
    return [...this.#stored.values()]
      .filter(({ key }) => key.partition !== WHOLE_TOPIC)
      .map(({ key, value }) => ({
        ...key,
        startOffset: value.startOffset,
        ...detailsOf(value),
      }))
  }

  decide(operation: StateOperation): StateDecision {
    const stored = this.#stored.get(keyText(operation))
    if (operation.kind === BORROW) return this.#borrow(operation, stored)
    if (operation.kind === INITIALIZE && stored === undefined) return this.#create(operation)
    if (stored === undefined) return confirm(emptyResult(GROUP_ID_NOT_FOUND))
    const { kind, stateEpoch, leaderEpoch } = operation
    if (kind === INITIALIZE || kind === SUMMARIZE) {
      const details = operation.wantsBatches && detailsOf(stored.value)
      return confirm({ ...summaryOf(stored.value), ...details })
    }
    if (stateEpoch !== stored.value.stateEpoch) return confirm(emptyResult(FENCED_STATE_EPOCH))
    if (kind === RESET) return this.#create(operation, stored)
    if (kind === DELETE) return { records: [tombstone(stored.key)], response: emptyResult() }
    if (leaderEpoch < stored.value.leaderEpoch) return confirm(emptyResult(FENCED_LEADER_EPOCH))
    if (kind === READ) return this.#read(stored, operation)
    if (kind === WRITE && areOrdered(operation.batches)) return this.#write(stored, operation)
    return response(emptyResult(INVALID_REQUEST))
  }

  #create(operation: StateOperation, replaced?: Stored): StateDecision {
    const { groupId, topicId, partition, startOffset } = operation
    if (!this.#deps.hasTopic(topicId)) return response(emptyResult(UNKNOWN_TOPIC_OR_PARTITION))
    const keys = startOffset >= 0 ? replaced?.value.keys : undefined
    const keyStates = keys ? [resetKeys(keys.state, startOffset)] : []
    const value = { ...this.#newValue(startOffset, replaced), keyStates }
    const records = [this.#snapshot({ groupId, topicId, partition }, value)]
    return { records, response: summaryOf(ownOf(value)) }
  }

  #newValue(startOffset: number, replaced: Stored | undefined): SnapshotValue {
    // The log end offset outlives deleted states, and grows before anyone learns of this epoch.
    const stateEpoch = this.#log!.logEndOffset % INT32_MAX
    const nowMs = this.#deps.clock.nowMs()
    return {
      snapshotEpoch: replaced?.value.snapshotEpoch ?? -1,
      stateEpoch,
      leaderEpoch: -1,
      startOffset,
      deliveryCompleteCount: 0,
      createTimestamp: nowMs,
      writeTimestamp: nowMs,
      stateBatches: [],
      rateWindow: [],
      keyStates: [],
    }
  }

  #borrow(operation: StateOperation, stored: Stored | undefined): StateDecision {
    const { groupId, topicId, partition, permitRequests } = operation
    const [request] = permitRequests
    if (request === undefined || partition !== WHOLE_TOPIC) {
      return response(emptyResult(INVALID_REQUEST))
    }
    const window = this.#windows.get(keyText(operation)) ?? new RateWindow()
    this.#windows.set(keyText(operation), window)
    const loanId = this.#log!.logEndOffset + 1
    const nowMs = this.#deps.clock.nowMs()
    const grant = window.decide(stored?.value.rateWindow ?? [], request, loanId, nowMs)
    const result = { ...emptyResult(), loanId, permits: grant.permits, waitMs: grant.waitMs }
    if (grant.permits === 0 && request.loanId === 0) return response(result)
    this.#pruneIfLong()
    const value = { ...this.#newValue(0, stored), rateWindow: grant.window }
    return { records: [this.#snapshot({ groupId, topicId, partition }, value)], response: result }
  }

  #pruneIfLong(): void {
    const limit = PRUNE_AFTER_RECORDS + PRUNE_AFTER_RECORDS_PER_STATE * this.#stored.size
    if (this.#prunable > limit && !this.#isPruning) this.#port.timers.set(this.#pruning, 0)
  }

  #read({ key, value }: Stored, operation: StateOperation): StateDecision {
    const { leaderEpoch, previousLeaderEpoch, endOffset } = operation
    const resultOf = (read: OwnValue) => {
      const keyStates = read.keys ? [read.keys.state] : []
      return { ...summaryOf(read), batches: [...read.stateBatches], keyStates }
    }
    if (leaderEpoch === value.leaderEpoch) return confirm(resultOf(value))
    if (previousLeaderEpoch !== value.leaderEpoch) return confirm(emptyResult(FENCED_LEADER_EPOCH))
    const next = {
      ...snapshotOf(value),
      leaderEpoch,
      startOffset: Math.min(value.startOffset, endOffset),
      stateBatches: truncateBatches(value.stateBatches, endOffset),
      keyStates: value.keys ? [truncateKeys(value.keys.state, endOffset)] : [],
    }
    return { records: [this.#snapshot(key, next)], response: resultOf(ownOf(next)) }
  }

  #write({ key, value, updates }: Stored, operation: StateOperation): StateDecision {
    const { leaderEpoch, startOffset, batches, keyStates } = operation
    const [written] = keyStates
    const storedId = value.keys?.latest.writeId ?? 0
    if (written?.writeId === storedId) return confirm(emptyResult())
    if ((written?.previousId ?? 0) !== storedId) return confirm(emptyResult(FENCED_STATE_EPOCH))
    if (written === undefined && batches.length === 0 && startOffset <= value.startOffset) {
      return confirm(emptyResult())
    }
    this.#pruneIfLong()
    const update = {
      snapshotEpoch: value.snapshotEpoch,
      leaderEpoch,
      startOffset,
      deliveryCompleteCount: -1,
      stateBatches: batches,
      keyStates,
    }
    const extraUpdates = (value.keys?.pastStarts.size ?? 0) / STARTS_PER_UPDATE
    const record: ShareStateRecord =
      updates < this.#deps.options.updatesPerSnapshot + extraUpdates
        ? { type: 'update', key, value: update }
        : this.#snapshot(key, snapshotOf(applyUpdate(ownOf(snapshotOf(value)), update)))
    return { records: [record], response: emptyResult() }
  }

  #snapshot(key: ShareKey, value: SnapshotValue): ShareStateRecord {
    const fields = {
      snapshotEpoch: (value.snapshotEpoch + 1) % INT32_MAX,
      deliveryCompleteCount: Math.min(finishedCount(value.stateBatches), INT32_MAX),
      writeTimestamp: this.#deps.clock.nowMs(),
    }
    return { type: 'snapshot', key, value: { ...value, ...fields } }
  }

  /** Writes a snapshot of every state, and then deletes the records before those snapshots. */
  #prune(): void {
    this.#port.timers.set(this.#pruning, this.#deps.options.pruneIntervalMs)
    if (this.#prunable === 0 || this.#isPruning) return
    const log = this.#log!
    const offset = log.logEndOffset
    const nowMs = this.#deps.clock.nowMs()
    const isSpent = ({ key, value }: Stored) =>
      !this.#deps.hasTopic(key.topicId) ||
      (key.partition === WHOLE_TOPIC && value.rateWindow.every((one) => one.expiresMs <= nowMs))
    this.#windows.clear()
    this.#isPruning = true
    this.#prunable = 0
    const recordOf = (one: Stored) => {
      this.#prunable-- // The replay counts this record, which must not cause another pruning.
      return isSpent(one) ? tombstone(one.key) : this.#snapshot(one.key, snapshotOf(one.value))
    }
    const onEnd = (isReplicated: boolean) => {
      this.#isPruning = false
      if (isReplicated) log.deleteBefore?.(offset)
      else this.#prunable = Math.max(1, this.#prunable)
    }
    this.#port.apply(this.#inPortions([...this.#stored.keys()], recordOf, onEnd))
  }
}

function bytesOf(stored: Stored | undefined): number {
  if (stored === undefined) return 0
  const { stateBatches, keys } = stored.value
  return SHARE_STATE_BYTES + ENTRY_BYTES * (stateBatches.length + (keys?.keyCount ?? 0))
}

function ownOf({ keyStates: [keys], ...value }: SnapshotValue): OwnValue {
  return { ...value, stateBatches: [...value.stateBatches], keys: keys && new KeyPositions(keys) }
}

function snapshotOf({ keys, ...value }: OwnValue): SnapshotValue {
  return { ...value, keyStates: keys ? [keys.state] : [] }
}

/** Returns a copy of the parts that can be large. */
function detailsOf({ stateBatches, keys }: OwnValue): Pick<StateResult, 'batches' | 'keyStates'> {
  return { batches: [...stateBatches], keyStates: keys ? [keys.progress] : [] }
}

function applyUpdate(
  value: OwnValue,
  update: Pick<SnapshotValue, 'startOffset' | 'stateBatches' | 'keyStates'>,
): OwnValue {
  const [written] = update.keyStates
  if (written !== undefined && value.keys === undefined) {
    value.keys = new KeyPositions(written)
    value.stateBatches = truncateBatches(value.stateBatches.filter(isUnfinished), written.frontier)
  } else if (written !== undefined) value.keys!.merge(written)
  value.startOffset = Math.max(value.startOffset, update.startOffset)
  mergeInto(value.stateBatches, update.stateBatches, value.startOffset, value.keys === undefined)
  return value
}

function summaryOf(value: OwnValue): StateResult {
  const { stateEpoch, leaderEpoch, startOffset } = value
  return { ...emptyResult(), stateEpoch, leaderEpoch, startOffset, ...finishedOf(value) }
}

function finishedOf({ startOffset, stateBatches, keys }: OwnValue) {
  if (keys === undefined) {
    const last = stateBatches.findLast(({ deliveryState }) => isFinished(deliveryState))
    const finishedEnd = last === undefined ? -1 : last.lastOffset + 1
    return { finishedCount: finishedCount(stateBatches), finishedEnd }
  }
  const { countedTo, waitingCount } = keys.latest
  const unfinished = stateBatches.reduce((sum, one) => sum + sizeOf(one), waitingCount)
  const count = Math.max(0, countedTo - startOffset - unfinished)
  return { finishedCount: count, finishedEnd: count > 0 ? countedTo : -1 }
}

function tombstone(key: ShareKey): ShareStateRecord {
  return { type: 'snapshot', key, value: null }
}
