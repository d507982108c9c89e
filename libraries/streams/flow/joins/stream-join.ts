/**
 * A windowed join of two streams. Each side buffers its records in a store. A new record is joined
 * with the buffered records of the other side that have the same key and are close enough in time.
 *
 * A record is unmatched if the other side has no partner for it when its window closes (KIP-633).
 * That follows from the two buffers, so a match does not have to be recorded.
 */

import { bytesOf } from '../../../../base/byte-text.ts'
import { type Codec, encodeText } from '../../../client/topics/codec.ts'
import type { Edge, Forward, Keeper, Node, Outputs, TaskContext } from '../../graph/graph.ts'
import type { CommittedStore } from '../../state/committed-store.ts'
import {
  indexedTimeMs,
  indexPrefix,
  TIME_BYTES,
  timeAt,
  timeText,
  uint32Text,
} from '../../state/layout.ts'
import { KeyIndex } from '../../stores/key-index.ts'
import type { Store } from '../../stores/store.ts'
import { type Change, decoded, keyTextOf } from '../../stores/store-cache.ts'
import { dropExpired, RESULTS_PER_STEP, WindowClock } from '../windows/window-clock.ts'
import type { JoinBounds, Span } from '../windows/windows.ts'
import { ADDRESS_BYTES, JoinBlocks } from './join-blocks.ts'

export type Side = 'left' | 'right'
export type JoinKind = 'join' | 'leftJoin' | 'outerJoin'

/** The value of a join's outputs. A side is undefined if the other record is unmatched. */
export type Pair = readonly [left: unknown, right: unknown]

/** The output with the matches and the unmatched records of the outer sides. */
export const WITH_OUTER = 'outer'
/** Returns the output with the values of one side's unmatched records. */
export const unmatchedPort = (side: Side): string => `unmatched ${side}`

/** Expired records are deleted in steps of this fraction of the retention period. */
const DROP_STEP = 1 / 4
const DROP_STEP_MS_MIN = 1000

/** Returns the properties of one side's store that follow from the join window. */
export function bufferSpanOf({ beforeMs, afterMs, graceMs }: JoinBounds, side: Side): Span {
  const lagMs = (side === 'left' ? afterMs : beforeMs) + graceMs
  return { kind: 'join', sizeMs: 0, lagMs, reachMs: 0, retentionMs: beforeMs + afterMs + graceMs }
}

/** The records of one side. Its clock watches `time key address`, while they have no match. */
class JoinBuffer {
  readonly store: Store
  readonly clock: WindowClock
  /** A record at time `t` matches the other side's records in [t - backMs, t + aheadMs]. */
  readonly backMs: number
  readonly aheadMs: number
  readonly #blocks: JoinBlocks
  /** Holds `length key time address` for each record. */
  readonly #index: KeyIndex
  readonly #committed: CommittedStore
  #keptFromMs: number

  constructor(task: TaskContext, store: Store, backMs: number, aheadMs: number) {
    const { committed, windows, index } = task.load(store)
    const { clock, due } = windows!
    this.store = store
    this.#blocks = new JoinBlocks(committed, task.undo, clock.nextSequence)
    this.clock = new WindowClock(task.undo, store, clock, due)
    this.backMs = backMs
    this.aheadMs = aheadMs
    this.#index = new KeyIndex(task.undo, index!)
    this.#keptFromMs = clock.keptFromMs ?? 0
    this.#committed = committed
  }

  get uncommittedBytes(): number {
    return this.#blocks.uncommittedBytes
  }

  /** Earlier records match no more. As in Kafka Streams, only this side's records expire them. */
  get retainedFromMs(): number {
    const { nowMs, latestMs } = this.clock
    return Math.max(this.#keptFromMs, Math.min(nowMs, latestMs) - this.store.retentionMs!)
  }

  /** Buffers a record and returns its address, or undefined if it has already expired. */
  put(prefix: string, keyText: string, value: unknown, timestampMs: number): string | undefined {
    if (timestampMs < this.retainedFromMs) return undefined
    const address = this.#blocks.append(keyText, encodeText(this.store.value, value), timestampMs)
    this.#index.add(prefix + timeText(timestampMs) + address)
    return address
  }

  /** Returns the index keys of a key's records in [fromMs, toMs], in time order. */
  between(prefix: string, fromMs: number, toMs: number, limit?: number): string[] {
    return this.#index.keys.between(prefix + timeText(fromMs), prefix + timeText(toMs + 1), limit)
  }

  /** Returns the value of the record whose address is at the end of `key`. */
  read(key: string, timestampMs: number): unknown {
    return decoded(this.store, this.#blocks.read(key, timestampMs))
  }

  /** Records are kept until `other` no longer needs them to tell whether its own are unmatched. */
  take(other: JoinBuffer): Change[] {
    const neededMs = Math.min(this.clock.emittedToMs, other.clock.emittedToMs - other.backMs)
    this.#keptFromMs = Math.max(this.#keptFromMs, Math.min(this.retainedFromMs, neededMs))
    const { nextSequence } = this.#blocks
    return this.clock.take(this.#blocks.take(), { keptFromMs: this.#keptFromMs, nextSequence })
  }

  onCommitted(): void {
    const fromMs = this.#keptFromMs
    this.#blocks.onCommitted()
    const stepMs = Math.max(DROP_STEP_MS_MIN, this.store.retentionMs! * DROP_STEP)
    dropExpired(this.#committed, fromMs, stepMs)
    this.#index.sweep((key) => indexedTimeMs(key) >= fromMs)
  }
}

/** One side of a join, with the receivers of its unmatched records. */
interface Half {
  readonly buffer: JoinBuffer
  readonly outer: Forward | undefined
  readonly unmatched: Forward | undefined
}

export interface JoinSpec {
  readonly kind: JoinKind
  readonly name: string
  readonly bounds: JoinBounds
  readonly inputs: Readonly<Record<Side, Edge>>
  readonly stores: Readonly<Record<Side, Store>>
  /** Each throws if a value cannot be stored. */
  readonly checks: Readonly<Record<Side, (value: unknown, key: unknown) => unknown>>
}

class Join implements Keeper {
  readonly left: Half
  readonly right: Half
  readonly #task: TaskContext
  readonly #matched: Forward | undefined
  readonly #withOuter: Forward | undefined
  /** The ID of the last unmatched record, and how many before it had the same one. */
  #lastId = ''
  #repeats = 0

  constructor(task: TaskContext, { kind, bounds, stores }: JoinSpec, out: Outputs) {
    const { beforeMs, afterMs } = bounds
    this.#task = task
    this.#matched = out('results')
    this.#withOuter = out(WITH_OUTER)
    this.left = {
      buffer: new JoinBuffer(task, stores.left, beforeMs, afterMs),
      outer: kind === 'join' ? undefined : this.#withOuter,
      unmatched: out(unmatchedPort('left')),
    }
    this.right = {
      buffer: new JoinBuffer(task, stores.right, afterMs, beforeMs),
      outer: kind === 'outerJoin' ? this.#withOuter : undefined,
      unmatched: out(unmatchedPort('right')),
    }
  }

  add(own: Half, key: unknown, value: unknown, timestampMs: number): void {
    const { buffer } = own
    const other = this.#otherOf(own).buffer
    const keyText = keyTextOf(buffer.store.key, key)
    const prefix = indexPrefix(keyText)
    const eventMs = this.#task.eventMs()
    // A record whose window has closed may have been reported as unmatched, so it matches no more.
    const openMs = other.clock.closedAt(eventMs)
    const earliestMs = timestampMs - buffer.backMs
    if (this.#hasUnreported(other, prefix, earliestMs, openMs)) {
      do this.pass(eventMs)
      while (this.#nextToClose() !== undefined)
    }
    buffer.clock.onRecord(timestampMs)
    const fromMs = Math.max(earliestMs, openMs)
    const partners = other.between(prefix, fromMs, timestampMs + buffer.aheadMs)
    const hasMissed =
      earliestMs < openMs &&
      other.between(prefix, earliestMs, Math.min(openMs - 1, timestampMs + buffer.aheadMs), 1)
        .length > 0
    const isLate = hasMissed || timestampMs < buffer.clock.closedAt(eventMs)
    // The buffers tell which records have matched, so they cannot hold a late one that has not.
    const isKept = !isLate || partners.length > 0
    const address = isKept ? buffer.put(prefix, keyText, value, timestampMs) : undefined
    for (const indexKey of partners) {
      const partnerMs = timeAt(indexKey, prefix.length)
      const partner = other.read(indexKey, partnerMs)
      const pair: Pair = own === this.left ? [value, partner] : [partner, value]
      const latestMs = Math.max(timestampMs, partnerMs)
      other.clock.unwatch(timeText(partnerMs) + keyText + indexKey.slice(-ADDRESS_BYTES))
      this.#matched?.(key, pair, latestMs)
      this.#withOuter?.(key, pair, latestMs)
    }
    if (partners.length > 0) return
    const isOpen = address !== undefined && !isLate
    if (isOpen) buffer.clock.watch(timeText(timestampMs) + keyText + address)
    else if (isHeard(own)) this.#emitUnmatched(own, key, value, timestampMs)
    else this.#task.drop('late')
  }

  /**
   * Whether the other side has a record that closed before the current one came, and that would
   * count as matched if the current one were buffered before it is reported.
   */
  #hasUnreported(other: JoinBuffer, prefix: string, fromMs: number, openMs: number): boolean {
    if (fromMs >= openMs) return false
    return (
      other.between(prefix, Math.max(fromMs, other.clock.emittedToMs), openMs - 1, 1).length > 0
    )
  }

  dueMs(byMs: number): number {
    return Math.min(this.left.buffer.clock.dueMs(byMs), this.right.buffer.clock.dueMs(byMs))
  }

  pass(toMs: number): void {
    this.left.buffer.clock.advance(toMs)
    this.right.buffer.clock.advance(toMs)
    for (let count = 0; count < RESULTS_PER_STEP; count++) {
      const own = this.#nextToClose()
      if (own === undefined) return
      this.#close(own, own.buffer.clock.nextClosed()!)
    }
  }

  get uncommittedBytes(): number {
    return this.left.buffer.uncommittedBytes + this.right.buffer.uncommittedBytes
  }

  take(): readonly Change[] {
    return this.right.buffer.take(this.left.buffer)
  }

  onCommitted(): void {
    this.right.buffer.onCommitted()
  }

  #otherOf(half: Half): Half {
    return half === this.left ? this.right : this.left
  }

  /** Returns the side with the earliest closed window. As in Kafka Streams, the right wins ties. */
  #nextToClose(): Half | undefined {
    const left = this.left.buffer.clock.nextClosed()
    const right = this.right.buffer.clock.nextClosed()
    if (right === undefined) return left === undefined ? undefined : this.left
    return left !== undefined && timeAt(left, 0) < timeAt(right, 0) ? this.left : this.right
  }

  #close(own: Half, dueKey: string): void {
    const { buffer } = own
    buffer.clock.unwatch(dueKey)
    const atMs = timeAt(dueKey, 0)
    const keyText = dueKey.slice(TIME_BYTES, -ADDRESS_BYTES)
    // After a restart, matched records are watched too.
    const other = this.#otherOf(own).buffer
    const prefix = indexPrefix(keyText)
    if (other.between(prefix, atMs - buffer.backMs, atMs + buffer.aheadMs, 1).length > 0) return
    if (isHeard(own)) {
      const key = buffer.store.key.decode(bytesOf(keyText))
      // Addresses depend on when commits happen, so records that differ in nothing else are
      // counted.
      const id = timeText(atMs) + (own === this.right ? '\0' : '\x01') + keyText
      this.#repeats = id === this.#lastId ? this.#repeats + 1 : 0
      this.#lastId = id
      const value = buffer.read(dueKey, atMs)
      this.#emitUnmatched(own, key, value, atMs, `${id}\0${uint32Text(this.#repeats)}`)
    } else {
      this.#task.drop('unmatched')
    }
  }

  #emitUnmatched(own: Half, key: unknown, value: unknown, timestampMs: number, id?: string): void {
    const pair: Pair = own === this.left ? [value, undefined] : [undefined, value]
    own.outer?.(key, pair, timestampMs, id)
    own.unmatched?.(key, value, timestampMs, id && `${id}\0`)
  }
}

/** Whether any operator receives the unmatched records of a side. */
const isHeard = ({ outer, unmatched }: Half): boolean => (outer ?? unmatched) !== undefined

/** Tells a left value apart from a right one, since a node has a single entrance. */
class FromLeft {
  readonly value: unknown

  constructor(value: unknown) {
    this.value = value
  }
}

function fromLeftCodec(codec: Codec<unknown>): Codec<FromLeft> {
  return {
    name: codec.name,
    encode: ({ value }) => codec.encode(value),
    decode: (bytes) => new FromLeft(codec.decode(bytes)),
  }
}

/** Creates a join. A node has one store, so the left buffer gets a node in front of the join. */
export function streamJoin(spec: JoinSpec): readonly [leftBuffer: Node, join: Node] {
  const { kind, name, inputs, stores, checks } = spec
  const outerLagMs = Math.max(stores.left.lagMs, kind === 'outerJoin' ? stores.right.lagMs : 0)
  const leftBuffer: Node = {
    kind: 'buffer',
    name: stores.left.name,
    inputs: [inputs.left],
    store: stores.left,
    open(_, out) {
      const forward = out('results')!
      return (key, value, timestampMs) =>
        forward(key, (value ?? null) === null ? null : new FromLeft(value), timestampMs)
    },
  }
  const node: Node = {
    kind,
    name,
    inputs: [
      {
        node: leftBuffer,
        port: 'results',
        key: stores.left.key,
        value: fromLeftCodec(stores.left.value),
      },
      inputs.right,
    ],
    store: stores.right,
    timing: {
      graceMs: spec.bounds.graceMs,
      mixedPort: WITH_OUTER,
      outputs: {
        [WITH_OUTER]: (eventMs) => eventMs - outerLagMs,
        [unmatchedPort('left')]: (eventMs) => eventMs - stores.left.lagMs,
        [unmatchedPort('right')]: (eventMs) => eventMs - stores.right.lagMs,
      },
    },
    open(task, out) {
      const join = new Join(task, spec, out)
      const { left, right } = join
      task.keep(join)
      const take = () => left.buffer.take(right.buffer)
      task.keep({ take, onCommitted: () => left.buffer.onCommitted() }, leftBuffer)
      return (key, given, timestampMs) => {
        const isLeft = given instanceof FromLeft
        const value = isLeft ? given.value : given
        if (value === null || value === undefined) return task.drop('null_value')
        checks[isLeft ? 'left' : 'right'](value, key)
        join.add(isLeft ? left : right, key, value, timestampMs)
      }
    },
  }
  return [leftBuffer, node]
}
