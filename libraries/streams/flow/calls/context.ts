/** What `each` passes to a handler. The signal is costly, so it is created only if it is used. */
import type { Topic } from '../../../client/topics/topic.ts'
import type { Ticket } from '../../graph/call.ts'
import { type Attempt, AttemptTimer } from './attempt.ts'
import type { RecordContext, SendOptions, TimerContext } from './each-types.ts'

type OfTimer = TimerContext<unknown, unknown, unknown>

export class Context implements OfTimer {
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

export class ContextOfRecord extends Context implements RecordContext<unknown, unknown, unknown> {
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
