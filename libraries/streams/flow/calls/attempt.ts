/** One call of a handler. Its output and its changes are kept only if it succeeds. */

import { checkOptionNames, type OptionNames } from '../../../../base/option-names.ts'
import type { RecordHeader } from '../../../../base/wire/batch/records.ts'
import { durationMs } from '../../../client/options/duration.ts'
import type { Codec } from '../../../client/topics/codec.ts'
import { inheritDigits } from '../../../client/topics/decimals.ts'
import type { Topic } from '../../../client/topics/topic.ts'
import { unrounded } from '../../migrations/rounded-values.ts'
import type { Output } from '../../partition.ts'
import { decoded } from '../../stores/store-cache.ts'
import type { Moment } from '../../time/stamp.ts'
import type { Keys } from './each.ts'
import type { KeyTimer, SendOptions, State } from './each-types.ts'

const SEND_OPTIONS: OptionNames<SendOptions> = { headers: true, timestampMs: true }

export class Attempt {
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

export class AttemptTimer implements KeyTimer {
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
