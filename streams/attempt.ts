/**
 * One call of a handler for one record. Its output and state change are kept only if it succeeds.
 */
import { type Codec, decodeAt } from './codec.ts'
import { decoded as decodedState } from './flow/cells.ts'
import { type Entry, type Output, textOf } from './partition.ts'
import { Unreadable } from './record-error.ts'
import type { WorkingStore } from './state/working-store.ts'
import type { RecordContext, State, Step } from './step.ts'
import type { Topic } from './topic.ts'

export class Attempt {
  readonly #changelog: string
  readonly #step: Step
  readonly #entry: Entry
  readonly #outputs: Output[] = []
  /** The encoded state that the handler set, or null if it deleted the state. */
  #change: Uint8Array | null | undefined
  #isOver = false

  constructor(changelog: string, step: Step, entry: Entry) {
    this.#changelog = changelog
    this.#step = step
    this.#entry = entry
  }

  /** Calls the handler and propagates its errors. Throws Unreadable if decoding fails. */
  run(): void | Promise<void> {
    const { record } = this.#entry
    const { from } = this.#step
    const key = from.key === undefined ? null : decoded(record.key, from.key, 'key')
    const value = decoded(record.value, from.value, 'value')
    const context: RecordContext<unknown, unknown> = {
      key,
      topic: record.topic,
      partition: record.partition,
      offset: record.offset,
      timestampMs: record.timestampMs,
      headers: record.headers,
      state: this.#state(),
      send: (to, toKey, toValue) => this.#send(to as Topic<unknown, unknown>, toKey, toValue),
    }
    return this.#step.run(value, context)
  }

  /** Ends the attempt. Any later use of the context by the handler is rejected. */
  end(): void {
    this.#isOver = true
  }

  /** Keeps the output and state change after the handler has returned successfully. */
  keep(): void {
    const { outputs, changes, home, record, key } = this.#entry
    outputs.push(...this.#outputs)
    if (this.#change === undefined) return
    const { timestampMs } = record
    const kept = this.#change === null ? null : { value: textOf(this.#change), timestampMs }
    this.#store().set(key, kept)
    changes.push({ step: this.#step.name, key, kept })
    outputs.push({
      topic: this.#changelog,
      record: {
        key: record.key,
        value: this.#change,
        partition: home.index,
        timestampMs,
      },
    })
  }

  #store(): WorkingStore {
    return this.#entry.home.stores.get(this.#step.name)!
  }

  #state(): State<unknown> {
    const { state: codec, name } = this.#step
    const codecOrError = () => {
      this.#expectRunning('state')
      if (codec !== undefined) return codec
      throw new Error(`${name} has no state store; add an option such as { state: json<number>() }`)
    }
    return {
      get: () => {
        const codec = codecOrError()
        if (this.#change === null) return undefined
        if (this.#change !== undefined) return codec.decode(Buffer.from(this.#change))
        const kept = this.#store().get(this.#entry.key)
        return kept === undefined ? undefined : decodedState({ name, value: codec }, kept.value)
      },
      set: (value) => {
        this.#change = codecOrError().encode(value)
      },
      delete: () => {
        codecOrError()
        this.#change = null
      },
    }
  }

  #send(to: Topic<unknown, unknown>, key: unknown, value: unknown): void {
    this.#expectRunning('send')
    this.#outputs.push({
      topic: to.name,
      record: {
        key: to.key === undefined ? null : to.key.encode(key),
        value: to.value.encode(value),
        timestampMs: this.#entry.record.timestampMs,
      },
    })
  }

  #expectRunning(what: string): void {
    if (!this.#isOver) return
    throw new Error(
      `${what} was used after the handler ${this.#step.name} returned; ` +
        'await all asynchronous work before returning',
    )
  }
}

/** Decodes a key or value. Throws Unreadable if it is missing or invalid. */
function decoded(bytes: Buffer | null, codec: Codec<unknown>, what: string): unknown {
  if (bytes === null) throw unreadable(what)
  try {
    return decodeAt(codec, bytes, 0, bytes.length)
  } catch (error) {
    throw unreadable(what, codec.name, error)
  }
}

/** Creates the error for a key or value that is missing or was written with another codec. */
export function unreadable(what: string, codec?: string, error?: unknown): Unreadable {
  if (codec === undefined) return new Unreadable(`the record has no ${what}`)
  const reason = error instanceof Error ? error.message : String(error)
  return new Unreadable(`the ${what} is not valid ${codec} (${reason})`, { cause: error })
}
