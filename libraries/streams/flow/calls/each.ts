/**
 * The `each` operator: calls a handler for each record, with per-key state, timers and expiry.
 *
 * Invariant: a key's records, its timer and its expiry are handled one at a time, and whatever is
 * due by the time of a record comes before that record.
 */

import { bytesOf, textOf } from '../../../../base/byte-text.ts'
import { checkOptionNames, type OptionNames } from '../../../../base/option-names.ts'
import type { RecordHeader } from '../../../../base/wire/batch/records.ts'
import type { ConsumedRecord } from '../../../client/fetched-batches.ts'
import { durationMs } from '../../../client/options/duration.ts'
import type { Codec } from '../../../client/topics/codec.ts'
import { inheritDigits } from '../../../client/topics/decimals.ts'
import { ownKeyOf } from '../../../client/topics/own-key.ts'
import type { Topic } from '../../../client/topics/topic.ts'
import type { CallPolicy, Job, Ticket } from '../../graph/call.ts'
import type { Edge, Forward, Keeper, Node, TaskContext } from '../../graph/graph.ts'
import { unrounded } from '../../migrations/rounded-values.ts'
import type { Output } from '../../partition.ts'
import { decodedPart, type Failed, failedRecord, failedResult } from '../../record-error.ts'
import { dueText } from '../../state/layout.ts'
import type { Spellings } from '../../stores/spellings.ts'
import type { Store } from '../../stores/store.ts'
import { type Change, decoded } from '../../stores/store-cache.ts'
import { GAP_MS_MAX, isAheadOfClock } from '../../time/partition-clock.ts'
import { isBefore, type Moment } from '../../time/stamp.ts'
import { RESULTS_PER_STEP } from '../windows/window-clock.ts'
import { Checks } from './checks.ts'
import type { EachFunction, KeyTimer, SendOptions, State, TimerContext } from './each-types.ts'
import { HandlerStore } from './handler-store.ts'

export interface EachSpec {
  readonly policy: CallPolicy
  readonly key: Codec<unknown> | undefined
  readonly state: Store | undefined
  readonly timers: Node | undefined
  readonly ttlMs: number | undefined
  /** Whether the handler may emit values. */
  readonly hasStream: boolean
  /** Whether the inputs are topics, whose records arrive as `Undecoded`, rather than a stream. */
  readonly isUndecoded: boolean
  readonly onTimer: ((context: TimerContext<unknown, unknown, unknown>) => unknown) | undefined
  readonly run: EachFunction<unknown, unknown, unknown, unknown>
}

/** A record that is decoded again for each attempt, because a handler may modify its value. */
export interface Undecoded {
  readonly record: ConsumedRecord
  readonly topic: Topic<unknown, unknown>
  /** The name of the topic, if the handler reads several. */
  readonly from: string | undefined
}

interface Arrival {
  readonly key: unknown
  readonly value: unknown
  readonly timestampMs: number
}

/** A timer that is behind fires this often before it fails, so that a finite series completes. */
const REPEATS_MAX = 1000

/** A timer is too far behind if the gap is this long, and it would fire this often in it. */
const LONG_GAP_MS = 30 * 86_400_000
const GAP_REPEATS_MAX = 1_000_000

/** The state and timers of one handler in one task. */
class Keys implements Keeper {
  readonly name: string
  /** See `LoadedStore.rounded`. */
  readonly rounded: readonly number[] | undefined
  readonly spec: EachSpec
  readonly isTimed: boolean
  readonly #task: TaskContext
  readonly #state: HandlerStore | undefined
  readonly #timers: HandlerStore | undefined
  /** When to check each key next, which is no later than its timer or its expiry. */
  readonly #checks = new Checks()
  /** The stamps of the timers that were already due when they were set. */
  readonly #overdue = new Map<string, Moment>()
  /** How often each timer has fired in a row while it was behind. */
  readonly #repeats = new Map<string, number>()
  readonly #forward: Forward | undefined
  readonly #spellings: Spellings | undefined
  timeMs = -1

  constructor(spec: EachSpec, task: TaskContext, forward: Forward | undefined) {
    this.#forward = forward
    const { state, timers } = spec
    this.name = spec.policy.name
    this.isTimed = (timers ?? spec.ttlMs) !== undefined
    this.spec = spec
    this.#task = task
    const store = state ?? timers?.store
    this.#spellings = store && task.load(store).spellings
    this.rounded = state && task.load(state).rounded
    this.#state = state && this.#open(state)
    this.#timers = timers && this.#open(timers.store!)
    task.keep(this)
    if (timers !== undefined) task.keep(this.#timers!, timers)
  }

  #open(store: Store): HandlerStore {
    const { committed, index, spellings } = this.#task.load(store)
    if (index !== undefined) this.#checks.moveFrom(index, (key) => spellings?.idOf(key) ?? key)
    return new HandlerStore(committed, spellings, (id) => this.#respell(id, undefined))
  }

  /** Sets or removes the spelling of a key, unless one of the stores uses the current one. */
  #respell(id: string, stored: string | undefined): void {
    if (this.#spellings === undefined || this.#state?.uses(id) || this.#timers?.uses(id)) return
    this.#spellings.set(id, stored)
  }

  get uncommittedBytes(): number {
    return this.#state?.uncommittedBytes ?? 0
  }

  take(): readonly Change[] {
    return this.#state?.take() ?? []
  }

  onCommitted(): void {
    this.#state?.onCommitted()
  }

  /** Returns the ID of a record's key, which is the same for all its encodings. */
  idOf({ record: { key, headers }, topic }: Undecoded): string | undefined {
    if (key === null) return undefined
    const id = textOf(topic.key === undefined ? key : ownKeyOf(topic.key, key, headers))
    if (!this.#spellings?.hasDuplicates) return id
    const written = textOf(key)
    if (written === this.#spellings.storedKeyOf(id)) return id
    return (this.stateOf(written) ?? this.dueMsOf(written)) === undefined ? id : written
  }

  /** Stores a new key as it was written if others are, so that a former codec still finds it. */
  keepSpelling(id: string, { record, from }: Undecoded, { change, dueMs }: Attempt): void {
    if (this.#spellings === undefined || from !== undefined) return
    if ((change ?? dueMs ?? null) !== null) this.#respell(id, textOf(record.key!))
  }

  stateOf(id: string): string | undefined {
    return this.#state?.find(id)?.value
  }

  /** Throws NotReadyError here, where the handler cannot catch it. */
  prepareState(id: string): void {
    const framing = this.spec.state?.value.framing
    const text = framing && this.stateOf(id)
    if (text !== undefined) framing!.prepare(bytesOf(text), [])
  }

  dueMsOf(id: string): number | undefined {
    const kept = this.#timers?.find(id)
    return kept === undefined ? undefined : Number(kept.value)
  }

  expiryMsOf(id: string): number | undefined {
    const { ttlMs } = this.spec
    const kept = ttlMs === undefined ? undefined : this.#state!.find(id)
    return kept === undefined ? undefined : kept.timestampMs + ttlMs!
  }

  checkState(id: string, value: Uint8Array): void {
    const record = { key: bytesOf(id), value }
    this.#task.calls.checkSize({ topic: this.spec.state!.changelog, record })
  }

  /** Returns a record as it will be written. Throws if it is too large. */
  prepare({ topic, record }: Output, cause: Moment): Output {
    const output = { topic, record: this.#task.stamped(topic, record, cause) }
    this.#task.calls.checkSize(output)
    return output
  }

  /** Returns the stamp at which a key's timer fires. */
  momentOf(id: string, dueMs: number): Moment {
    return this.#overdue.get(id) ?? this.#task.momentOf(dueMs).of(dueText(dueMs) + id)
  }

  /** Keeps the output and the changes of a successful attempt. */
  keep(id: string, key: unknown, attempt: Attempt, ticket: Ticket): void {
    const { outputs, emitted, change, dueMs, timestampMs, headers = [] } = attempt
    for (const output of outputs) ticket.send(output)
    for (const [value, moment] of emitted) {
      ticket.resume(() => this.#forward?.(key, value, timestampMs), { headers, moment })
    }
    if (change !== undefined) {
      // A record that is out of order must not bring the expiry forward, unless an outlier set it.
      const setMs = (this.expiryMsOf(id) ?? -1) - (this.spec.ttlMs ?? 0)
      const beforeMs = isAheadOfClock(setMs, attempt.moment.ms) ? -1 : setMs
      const value = change === null ? null : textOf(change)
      this.#state!.set(id, value, Math.max(timestampMs, beforeMs), ticket)
    }
    if (dueMs === undefined || (dueMs === null && this.dueMsOf(id) === undefined)) return
    this.#timers!.set(id, dueMs === null ? null : String(dueMs), timestampMs, ticket)
    this.#overdue.delete(id)
    if (dueMs === null || isBefore(attempt.moment, this.momentOf(id, dueMs))) return
    this.#overdue.set(id, attempt.moment.deferred())
  }

  /** Counts the firings of a repeating timer that is too far behind to catch up. */
  countRepeat(id: string, { dueMs, timestampMs: firedMs }: Attempt, timeMs: number): void {
    const firedCount = (this.#repeats.get(id) ?? 0) + 1
    this.#repeats.delete(id)
    if (typeof dueMs !== 'number') return
    const periodMs = dueMs - firedMs
    const gapMsMax = Math.min(GAP_MS_MAX, Math.max(LONG_GAP_MS, GAP_REPEATS_MAX * periodMs))
    const gapMs = Math.max(timeMs, this.#task.horizonMs()) - dueMs
    // Mutation test: streams-repeat-timer
    if (gapMs > gapMsMax) this.#repeats.set(id, firedCount)
  }

  /** Throws if a timer would fire for each period since a wrong timestamp. */
  checkRepeats(id: string, dueMs: number): void {
    if ((this.#repeats.get(id) ?? 0) < REPEATS_MAX) return
    throw new Error(
      `it repeats at ${new Date(dueMs).toISOString()}, too far behind the clock to catch up, ` +
        'so onTimer must set it to the present or let it end',
    )
  }

  /** Schedules the next check of a key, after a job that may have changed its timer or state. */
  schedule(id: string): void {
    const dueMs = Math.min(this.dueMsOf(id) ?? Infinity, this.expiryMsOf(id) ?? Infinity)
    this.#checks.add(id, dueMs)
  }

  dueMs(): number {
    return this.#checks.firstMs
  }

  pass(toMs: number): void {
    this.timeMs = Math.max(this.timeMs, toMs)
    for (let count = 0; count < RESULTS_PER_STEP && this.#checks.firstMs <= toMs; count++) {
      this.#check(this.#checks.shift())
    }
  }

  #check(id: string): void {
    const { timeMs } = this
    this.#task.calls.begin((ticket) => ticket.call(new KeyJob(this, id, timeMs, undefined, ticket)))
  }
}

const SEND_OPTIONS: OptionNames<SendOptions> = { headers: true, timestampMs: true }

/** One call of a handler. Its output and its changes are kept only if it succeeds. */
class Attempt {
  readonly outputs: Output[] = []
  /** The values that the handler has emitted, each with its stamp. */
  readonly emitted: (readonly [value: unknown, moment: Moment])[] = []
  readonly timestampMs: number
  readonly moment: Moment
  /** The encoded state that the handler set, or null if it deleted the state. */
  change: Uint8Array | null | undefined
  /** The time to which the handler set the timer, or null if the timer is to be removed. */
  dueMs: number | null | undefined
  readonly #handler: Keys
  readonly #id: string
  /** Undefined when a timer is firing. */
  readonly headers: readonly RecordHeader[] | undefined
  /** The value of the record that is being handled. */
  value: unknown
  #isOver = false
  /** The state that the handler has read, whose long decimals a copy keeps. */
  #state: unknown

  constructor(
    handler: Keys,
    id: string,
    timestampMs: number,
    headers: readonly RecordHeader[] | undefined,
    moment: Moment,
  ) {
    this.moment = moment
    this.#handler = handler
    this.#id = id
    this.timestampMs = timestampMs
    this.headers = headers
    if (this.isTimer) this.dueMs = null
  }

  get isTimer(): boolean {
    return this.headers === undefined
  }

  /** Ends the attempt. Any later use of the context by the handler is rejected. */
  end(): void {
    this.#isOver = true
  }

  state(): State<unknown> {
    return {
      get: () => {
        const codec = this.#codec()
        if (this.change === null) return undefined
        this.#state = this.change ? codec.decode(Buffer.from(this.change)) : this.#stored(codec)
        return this.#state
      },
      set: (value) => {
        const bytes = this.#codec().encode(inheritDigits(value, this.value, this.#state))
        this.#handler.checkState(this.#id, bytes)
        this.change = bytes
      },
      delete: () => {
        this.#codec()
        this.change = null
      },
    }
  }

  currentDueMs(): number | undefined {
    return this.dueMs === undefined ? this.#handler.dueMsOf(this.#id) : (this.dueMs ?? undefined)
  }

  setTimer(dueMs: number | null): void {
    const { name, spec } = this.#handler
    this.#expectRunning('timer')
    if (!spec.timers) throw new Error(`${name} has no timers; add the option onTimer`)
    if (dueMs !== null && !(Number.isFinite(dueMs) && dueMs >= 0)) {
      throw new RangeError(`a timer needs a time in milliseconds since 1970, not ${dueMs}`)
    }
    if (dueMs !== null && this.isTimer && dueMs <= this.timestampMs) {
      throw new RangeError('onTimer must set the timer to a later time than the one that fired')
    }
    this.dueMs = dueMs === null ? null : Math.ceil(dueMs)
  }

  send(to: Topic<unknown, unknown>, key: unknown, value: unknown, options?: SendOptions): void {
    this.#expectRunning('send')
    if (options !== undefined) checkOptionNames('send()', options, SEND_OPTIONS)
    const record = {
      key: to.key === undefined || key === null ? null : to.key.encode(key),
      value: value === null ? null : to.value.encode(inheritDigits(value, this.value, this.#state)),
      timestampMs: options?.timestampMs ?? this.timestampMs,
      headers: options?.headers ?? this.headers ?? [],
    }
    if (!Number.isSafeInteger(record.timestampMs) || record.timestampMs < -1) {
      throw new RangeError(`timestampMs must be a whole number, not ${record.timestampMs}`)
    }
    this.outputs.push(this.#handler.prepare({ topic: to.name, record }, this.moment))
  }

  emit(value: unknown): void {
    const { name, spec } = this.#handler
    this.#expectRunning('emit')
    if (!spec.hasStream)
      throw new Error(`${name} has no stream; add an option such as { emits: json() }`)
    this.emitted.push([inheritDigits(value, this.value, this.#state), this.moment.deferred()])
  }

  #stored(codec: Codec<unknown>): unknown {
    const { name, rounded } = this.#handler
    const text = this.#handler.stateOf(this.#id)
    if (text === undefined) return undefined
    return unrounded(rounded, decoded({ name, value: codec }, text), this.value)
  }

  #codec(): Codec<unknown> {
    const { name, spec } = this.#handler
    this.#expectRunning('state')
    if (spec.state !== undefined) return spec.state.value
    throw new Error(`${name} has no state store; add an option such as { state: json<number>() }`)
  }

  #expectRunning(what: string): void {
    if (!this.#isOver) return
    throw new Error(
      `${what} was used after the handler ${this.#handler.name} returned; ` +
        'await all asynchronous work before returning',
    )
  }
}

class AttemptTimer implements KeyTimer {
  readonly #attempt: Attempt

  constructor(attempt: Attempt) {
    this.#attempt = attempt
  }

  get dueMs(): number | undefined {
    return this.#attempt.currentDueMs()
  }

  in(delay: Parameters<KeyTimer['in']>[0]): void {
    this.#attempt.setTimer(this.#attempt.timestampMs + durationMs(delay))
  }

  at(timestampMs: number): void {
    this.#attempt.setTimer(timestampMs)
  }

  cancel(): void {
    this.#attempt.setTimer(null)
  }
}

type OfTimer = TimerContext<unknown, unknown, unknown>

/** What a handler receives. The signal is costly, so it is created only if it is used. */
class Context implements OfTimer {
  readonly key: unknown
  readonly timestampMs: number
  readonly state: OfTimer['state']
  readonly timer: OfTimer['timer']
  readonly send: OfTimer['send']
  readonly emit: OfTimer['emit']
  readonly #signal: () => AbortSignal

  constructor(key: unknown, attempt: Attempt, signal: () => AbortSignal) {
    this.key = key
    this.timestampMs = attempt.timestampMs
    this.state = attempt.state()
    this.timer = new AttemptTimer(attempt)
    this.send = (to: unknown, sentKey: unknown, value: unknown, options?: SendOptions) =>
      attempt.send(to as Topic<unknown, unknown>, sentKey, value, options)
    this.emit = (value) => attempt.emit(value)
    this.#signal = signal
  }

  get signal(): AbortSignal {
    return this.#signal()
  }
}

class ContextOfRecord extends Context {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly headers: Ticket['headers']

  constructor(key: unknown, attempt: Attempt, signal: () => AbortSignal, ticket: Ticket) {
    super(key, attempt, signal)
    this.topic = ticket.topic
    this.partition = ticket.partition
    this.offset = ticket.offset
    this.headers = ticket.headers
  }
}

/**
 * Handles whatever is due for a key by `timeMs`, and then the record. Without a record, it handles
 * only the first thing that is due, so that the task can commit while a repeating timer catches up.
 */
class KeyJob implements Job {
  readonly lane: string | undefined
  readonly #keys: Keys
  readonly #id: string
  readonly #timeMs: number
  readonly #arrival: Arrival | undefined
  readonly #ticket: Ticket
  #attempt: Attempt | undefined
  /** The decoded key, once a function has been called with it. */
  #key: unknown
  /** Whether the current attempt is for the record, and whether the record is done. */
  #isForRecord = false
  #isHandled = false

  constructor(
    keys: Keys,
    id: string | undefined,
    timeMs: number,
    arrival: Arrival | undefined,
    ticket: Ticket,
  ) {
    this.lane = id
    this.#keys = keys
    this.#id = id ?? ''
    this.#timeMs = timeMs
    this.#arrival = arrival
    this.#ticket = ticket
  }

  run(signal: () => AbortSignal): unknown {
    this.#attempt = undefined
    this.#keys.prepareState(this.#id)
    if (this.#keys.isTimed) {
      const dueMs = this.#keys.dueMsOf(this.#id) ?? Infinity
      const expiryMs = this.#keys.expiryMsOf(this.#id) ?? Infinity
      if (dueMs <= Math.min(expiryMs, this.#timeMs)) return this.#fire(dueMs, signal)
      if (expiryMs <= this.#timeMs) {
        this.#attempt = new Attempt(this.#keys, this.#id, expiryMs, [], this.#ticket.moment)
        this.#attempt.change = null
        return undefined
      }
    }
    return this.#arrival === undefined || this.#isHandled
      ? undefined
      : this.#handle(this.#arrival, signal)
  }

  end(): void {
    this.#attempt?.end()
  }

  onSuccess(): boolean {
    const attempt = this.#attempt
    if (attempt !== undefined) {
      if (attempt.isTimer) this.#keys.countRepeat(this.#id, attempt, this.#timeMs)
      else if (this.#isForRecord && this.#keys.spec.isUndecoded) {
        this.#keys.keepSpelling(this.#id, this.#arrival!.value as Undecoded, attempt)
      }
      this.#keys.keep(this.#id, this.#key, attempt, this.#ticket)
    }
    return this.#goOn()
  }

  onFailure(cause: unknown, attempts: number): boolean {
    if (!this.#ticket.fail(this.#failed(), cause, attempts)) return false
    if (!this.#isForRecord) {
      // Remove the timer, and nothing else.
      const { timestampMs, moment } = this.#attempt!
      const empty = new Attempt(this.#keys, this.#id, timestampMs, undefined, moment)
      this.#keys.countRepeat(this.#id, empty, this.#timeMs)
      this.#keys.keep(this.#id, this.#key, empty, this.#ticket)
    }
    return this.#goOn()
  }

  #goOn(): boolean {
    this.#isHandled ||= this.#isForRecord
    this.#isForRecord = false
    if (this.#arrival !== undefined) {
      // The stamp of a timer in the past is not stored, so no commit may come before it has fired.
      const isOverdue = (this.#keys.dueMsOf(this.#id) ?? Infinity) <= this.#timeMs
      if (!this.#isHandled || isOverdue) return true
    }
    if (this.#keys.isTimed) this.#keys.schedule(this.#id)
    this.#ticket.done()
    return false
  }

  #failed(): Failed {
    const { name, spec } = this.#keys
    if (!this.#isForRecord) {
      const state = this.#keys.stateOf(this.#id)
      const [key, value] = [bytesOf(this.#id), state === undefined ? null : bytesOf(state)]
      const record = { key, value, timestampMs: this.#attempt?.timestampMs ?? -1, headers: [] }
      return { operator: name, what: `the timer of key ${key.toString()}`, record }
    }
    if (spec.isUndecoded) return failedRecord(name, (this.#arrival!.value as Undecoded).record)
    return failedResult(name, this.#arrival!, this.#ticket.headers, this.#ticket)
  }

  #fire(timestampMs: number, signal: () => AbortSignal): unknown {
    const moment = this.#keys.momentOf(this.#id, timestampMs)
    const attempt = new Attempt(this.#keys, this.#id, timestampMs, undefined, moment)
    this.#attempt = attempt
    this.#keys.checkRepeats(this.#id, timestampMs)
    this.#key = decodedPart(bytesOf(this.#id), this.#keys.spec.key!, 'key')
    return this.#keys.spec.onTimer!(new Context(this.#key, attempt, signal))
  }

  #handle(arrival: Arrival, signal: () => AbortSignal): unknown {
    const { headers, moment } = this.#ticket
    const { timestampMs } = arrival
    const attempt = new Attempt(this.#keys, this.#id, timestampMs, headers, moment)
    this.#isForRecord = true
    this.#attempt = attempt
    const { spec } = this.#keys
    const { key, value } = spec.isUndecoded ? decodedRecord(arrival.value as Undecoded) : arrival
    this.#key = key
    attempt.value = value
    return spec.run(value, new ContextOfRecord(key, attempt, signal, this.#ticket))
  }
}

function decodedRecord({ record, topic, from }: Undecoded): { key: unknown; value: unknown } {
  const key =
    topic.key === undefined ? null : decodedPart(record.key, topic.key, 'key', record.headers)
  const value = decodedPart(record.value, topic.value, 'value', record.headers)
  return { key, value: from === undefined ? value : { from, value } }
}

export function each(inputs: readonly Edge[], spec: EachSpec): Node {
  const { policy, state, timers, ttlMs } = spec
  return {
    kind: 'each',
    name: policy.name,
    inputs,
    calls: policy,
    ...((timers ?? ttlMs) !== undefined && {
      timing: { outputs: timers === undefined ? {} : { results: (eventMs) => eventMs } },
    }),
    ...(state !== undefined && { store: state }),
    ...(timers !== undefined && { reads: [timers] }),
    open(task, out): Forward {
      const keys = new Keys(spec, task, out('results'))
      return (key, value, timestampMs) => {
        const record = spec.isUndecoded ? (value as Undecoded).record : undefined
        if ((record === undefined ? value : record.value) === null) {
          return task.drop('null_value')
        }
        const id = record ? keys.idOf(value as Undecoded) : spec.key && textOf(spec.key.encode(key))
        const timeMs = keys.isTimed ? Math.max(keys.timeMs, task.eventMs()) : -1
        const arrival = { key, value, timestampMs }
        task.calls.defer((ticket) => ticket.call(new KeyJob(keys, id, timeMs, arrival, ticket)))
      }
    },
  }
}
