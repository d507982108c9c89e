/**
 * A task runs one partition of a sub-topology. It processes records in timestamp order and buffers
 * their results until the next commit.
 *
 * Invariant: a record that fails partway leaves no state changes and no output.
 */
import { UserError } from '../../base/errors.ts'
import type { ConsumedRecord } from '../../kafka/client/consumer.ts'
import type { ProducerRecord } from '../../kafka/client/producer.ts'
import { bytesOf, type Output } from '../partition.ts'
import { BadTime } from '../record-error.ts'
import type { Activity } from '../watchdog/activity.ts'
import type { Change } from './cells.ts'
import type { DropReason, Forward, Keeper, LoadedStore, Node, Part, TaskContext } from './graph.ts'
import type { Input } from './input.ts'
import { changelogKey } from './layout.ts'
import type { Store } from './store.ts'
import { formHeaders } from './store-form.ts'
import { UndoLog } from './undo.ts'

const HOUR_MS = 3_600_000
const NO_HEADERS: ConsumedRecord['headers'] = []

export interface TaskDeps {
  readonly activity: Activity
  readonly isEager: boolean
  readonly nowMs: () => number
  readonly monotonicMs: () => number
  readonly onDrop: (node: Node, reason: DropReason) => void
  readonly partitionCount: (topic: string) => number
}

/** A record that failed, with its input partition and the cause. */
export interface Failure {
  readonly input: Input
  readonly record: ConsumedRecord
  readonly cause: unknown
}

export interface Taken {
  readonly store: Store
  readonly changes: readonly Change[]
  /** For a table read from a topic, the offset up to which the store reflects that topic. */
  readonly copiedTo: number | undefined
}

export class Task implements TaskContext {
  readonly partition: number
  readonly inputs: readonly Input[]
  readonly undo = new UndoLog()
  readonly isEager: boolean
  readonly #deps: TaskDeps
  readonly #loaded: ReadonlyMap<string, LoadedStore>
  readonly #storing: readonly Node[]
  readonly #keepers = new Map<Node, Keeper>()
  readonly #entrances = new Map<Node, Forward>()
  readonly #formHeaders: ReadonlyMap<Store, ConsumedRecord['headers']>
  #outputs: Output[] = []
  #hasResumed = false
  /** The monotonic time since which there has been no record to process. */
  #restingSinceMs: number | undefined
  /** The cached wall-clock time, which suffices to validate timestamps that are not ahead of it. */
  #nowMs = Number.NEGATIVE_INFINITY

  constructor(
    part: Part,
    inputs: readonly Input[],
    loaded: ReadonlyMap<string, LoadedStore>,
    deps: TaskDeps,
  ) {
    this.partition = inputs[0]!.index
    this.inputs = inputs
    this.isEager = deps.isEager
    this.#deps = deps
    this.#restingSinceMs = deps.monotonicMs()
    this.#loaded = loaded
    this.#storing = part.stores
    this.#formHeaders = new Map(part.stores.map(({ store }) => [store!, formHeaders(store!)]))
    this.#open(part)
  }

  /** Opens downstream operators first, so that no record is emitted into a closed one. */
  #open({ nodes }: Part): void {
    const open = (node: Node): Forward => {
      const known = this.#entrances.get(node)
      if (known !== undefined) return known
      const forward = node.open(this, (port) => {
        // Merging two `updates()` streams of one table delivers each record twice.
        const takers = nodes.flatMap((taker) => {
          const edges = taker.inputs.filter((edge) => edge.node === node && edge.port === port)
          return edges.map(() => taker)
        })
        return joined(takers.map(open))
      })
      this.#entrances.set(node, forward)
      return forward
    }
    for (const node of nodes) open(node)
  }

  load(store: Store): LoadedStore {
    return this.#loaded.get(store.name)!
  }

  keep(node: Node, keeper: Keeper): void {
    this.#keepers.set(node, keeper)
  }

  keeperOf(node: Node): Keeper {
    return this.#keepers.get(node)!
  }

  drop(node: Node, reason: DropReason): void {
    this.#deps.onDrop(node, reason)
  }

  streamTime(timestampMs: number): number {
    return timestampMs
  }

  send(topic: string, record: ProducerRecord): void {
    this.#outputs.push({ topic, record })
  }

  /** Processes the next record. Returns false if there is none or an earlier one may yet arrive. */
  step(): boolean | Failure {
    if (this.#resume()) return true
    const input = this.#next()
    if (input === undefined) {
      this.#restingSinceMs ??= this.#deps.monotonicMs()
      return false
    }
    this.#restingSinceMs = undefined
    const written = this.#outputs.length
    this.undo.begin()
    this.#deps.activity.enter(input.reader, this.partition, input.offset)
    try {
      this.#process(input)
    } catch (cause) {
      this.undo.undo()
      this.#outputs.length = written
      return { input, record: input.record(), cause }
    } finally {
      this.#deps.activity.leave()
    }
    input.shift()
    return true
  }

  /** Emits more results of closed windows, if any are waiting. Operator errors propagate. */
  #resume(): boolean {
    for (const keeper of this.#keepers.values()) {
      if (keeper.hasBacklog !== true) continue
      this.undo.begin()
      this.#hasResumed = true
      keeper.resume!()
      return true
    }
    return false
  }

  /** Whether there is output that has not been taken yet. */
  get hasOutputs(): boolean {
    return this.#outputs.length > 0 || this.#hasResumed
  }

  /** Advances stream time if the inputs have been idle long enough. Operator errors propagate. */
  passTime(nowMs: number, wallMs: number): void {
    const { idleMs } = this.inputs.find(({ source }) => source.idleMs !== undefined)?.source ?? {}
    if (idleMs === undefined || nowMs - (this.#restingSinceMs ?? nowMs) < idleMs) return
    const isCaughtUp = this.inputs.every(({ hasRecord, readTo, endOffset }) => {
      return !hasRecord && readTo >= endOffset
    })
    if (!isCaughtUp) return
    this.undo.begin()
    for (const node of this.#storing) this.keeperOf(node).pass?.(wallMs - idleMs)
  }

  /** Takes the output and changes since the last call. Errors from flushed operators propagate. */
  take(): { readonly outputs: readonly Output[]; readonly stores: readonly Taken[] } {
    this.undo.begin()
    const stores: Taken[] = []
    // Flush upstream stores first, so that the updates they forward are part of this commit.
    for (const node of this.#storing) {
      const store = node.store!
      const changes = this.keeperOf(node).take()
      if (!store.isCopy) this.#log(store, changes)
      const input = this.inputs.find((one) => store.isCopy && one.topic === store.changelog)
      stores.push({ store, changes, copiedTo: input?.nextOffset })
    }
    const outputs = this.#outputs
    this.#outputs = []
    this.#hasResumed = false
    for (const input of this.inputs) {
      input.doneCount = 0
      input.committedTo = input.nextOffset
    }
    return { outputs, stores }
  }

  onCommitted(): void {
    for (const keeper of this.#keepers.values()) keeper.onCommitted()
  }

  #log(store: Store, changes: readonly Change[]): void {
    let headers = this.#formHeaders.get(store)!
    for (const { storeKey, kept, timestampMs } of changes) {
      this.send(store.changelog, {
        key: bytesOf(changelogKey(store.kind, storeKey)),
        value: kept === null ? null : bytesOf(kept.value),
        partition: this.partition,
        timestampMs,
        headers,
      })
      headers = NO_HEADERS
    }
  }

  /**
   * Picks the input with the earliest record. Picks none while an empty input is lagging.
   */
  #next(): Input | undefined {
    let next: Input | undefined
    let nextMs = Number.POSITIVE_INFINITY
    for (const input of this.inputs) {
      if (!input.hasRecord) {
        if (input.readTo < input.endOffset) return undefined
      } else if (input.timestampMs < nextMs) {
        next = input
        nextMs = input.timestampMs
      }
    }
    return next
  }

  #process(input: Input): void {
    const { node, timestampMs } = input
    const { topic, maxAheadMs } = input.source
    if (!input.rules.isKnown) this.#checkRules(input)
    const key = topic.key === undefined ? null : input.key(topic.key)
    const value = input.value(topic.value)
    if (timestampMs < 0) throw new BadTime('the record has no timestamp')
    if (timestampMs > this.#nowMs + maxAheadMs) {
      this.#nowMs = this.#deps.nowMs()
      const aheadMs = timestampMs - this.#nowMs
      if (aheadMs > maxAheadMs) {
        const hours = Math.floor(aheadMs / HOUR_MS)
        throw new BadTime(`the timestamp is ${hours} h ahead of this machine's clock`)
      }
    }
    this.#entrances.get(node)!(key, value, timestampMs)
  }

  /** Throws UserError if the input topics were written with different partitioners. */
  #checkRules(input: Input): void {
    const key = input.keyBytes
    if (input.source.isOwn || key === null) return
    input.rules.sample(key, this.partition, this.#deps.partitionCount(input.topic))
    const other = this.inputs.find((one) => !one.rules.agreesWith(input.rules))
    if (other === undefined) return
    const [one, two] = [other, input].map(({ topic, rules }) => {
      return `${topic} (${rules.name ?? 'custom'})`
    })
    throw new UserError(
      `topics ${one} and ${two} use different partitioners, so they are not co-partitioned; ` +
        'repartition one with keyBy, or set partitioner=murmur2_random in its producer',
    )
  }
}

function joined(takers: readonly Forward[]): Forward | undefined {
  if (takers.length < 2) return takers[0]
  return (key, value, timestampMs) => {
    for (const take of takers) take(key, value, timestampMs)
  }
}
