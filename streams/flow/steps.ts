/**
 * Runs the atomic steps of a task. A step is one input record, or one result that an operator emits
 * later: when a window closes, at a commit, or when an asynchronous call returns.
 *
 * Invariant: a step that fails leaves no state changes and no output, and only the record or result
 * that failed is dead-lettered.
 */
import { UserError } from '../../base/errors.ts'
import type { Log } from '../../client/observe/log.ts'
import type { ProducerRecord } from '../../client/producer.ts'
import { sizeOf } from '../../client/producer.ts'
import type { RecordHeader } from '../../wire/batch/records.ts'
import type { CallContext, Ticket } from '../calls/call.ts'
import type { Calls, Owner } from '../calls/calls.ts'
import type { Output } from '../partition.ts'
import {
  deadLetter,
  type Failed,
  failedResult,
  logDeadLetter,
  RecordError,
  TooLarge,
  UnreadableState,
  withAdvice,
} from '../record-error.ts'
import type { DropReason, Forward, Node } from './graph.ts'
import type { Input } from './input.ts'
import { CallOrder } from './order/call-order.ts'
import { ORDER_HEADER_BYTES } from './order/order-time.ts'
import { isCausedByRecord, type Plan } from './plan.ts'
import { NO_HEADERS, Results, type Unit } from './results.ts'
import { UndoLog } from './undo.ts'

export interface StepsDeps {
  readonly app: string
  readonly calls: Calls
  readonly log: Log
  /** Returns the largest size of a record's key, value and headers that a topic accepts. */
  readonly maxBytes: (topic: string) => number
  readonly onDrop: (node: Node, reason: DropReason) => void
}

/** The task on whose behalf the steps run. */
export interface StepsOwner extends Owner {
  readonly inputs: readonly Input[]
  /** Called when asynchronous work has finished. */
  onProgress(): void
  /** Stops the application. If `isConsistent`, the results so far can still be committed. */
  stop(error: Error, isConsistent: boolean): void
}

/** Thrown through an operator when a step fails downstream of a result that time has caused. */
class ResultFailed {
  readonly node: Node
  readonly failed: Failed
  readonly cause: unknown

  constructor(node: Node, failed: Failed, cause: unknown) {
    this.node = node
    this.failed = failed
    this.cause = cause
  }
}

/** Records up to this size are not compared with the limit of their topic. */
const ALWAYS_FITS_BYTES = 256

export class Steps {
  readonly undo = new UndoLog()
  readonly results = new Results()
  readonly callOrder: CallOrder | undefined
  readonly #plan: Plan
  readonly #owner: StepsOwner
  readonly #deps: StepsDeps
  readonly #flushes: (() => void)[] = []
  /** 'careful' makes each result that time has caused a step of its own, after the current one. */
  #mode: 'outside' | 'inline' | 'careful' = 'outside'
  /** The actions that run once the current step has succeeded, and the next one to run. */
  readonly #after: (() => void)[] = []
  #afterAt = 0
  #isFinishing = false
  /** The drops of the current step, which are counted once it has succeeded. */
  readonly #drops: (readonly [Node, DropReason])[] = []
  #unit: Unit | undefined
  /** The input whose current record the step belongs to, or else the step's headers. */
  #input: Input | undefined
  #headers = NO_HEADERS

  constructor(plan: Plan, owner: StepsOwner, deps: StepsDeps) {
    this.#plan = plan
    this.#owner = owner
    this.#deps = deps
    this.callOrder = plan.callsBeforeLookups && new CallOrder(plan.callsBeforeLookups)
  }

  get input(): Input | undefined {
    return this.#input
  }

  get headers(): readonly RecordHeader[] {
    return this.#input?.headers ?? this.#headers
  }

  /** The order time of the record that has caused the current step, if any has. */
  get orderMs(): number | undefined {
    return this.#unit?.orderMs ?? this.#input?.reachingMs
  }

  get #outputs(): Output[] {
    return this.#unit?.outputs ?? this.results.released
  }

  /** `orderMs` is given for a record of a sorted topic, which may get a header at the commit. */
  send(topic: string, record: ProducerRecord, orderMs?: number): void {
    const output = orderMs === undefined ? { topic, record } : { topic, record, orderMs }
    this.checkSize(output)
    this.#outputs.push(output)
  }

  checkSize({ topic, record, orderMs }: Output): void {
    const sizeBytes = sizeOf(record) + (orderMs === undefined ? 0 : ORDER_HEADER_BYTES)
    if (sizeBytes <= ALWAYS_FITS_BYTES || sizeBytes <= this.#deps.maxBytes(topic)) return
    throw new TooLarge(topic, sizeBytes)
  }

  drop(node: Node, reason: DropReason): void {
    if (this.#mode === 'outside') this.#deps.onDrop(node, reason)
    else this.#drops.push([node, reason])
  }

  /** Begins the steps of an input's current record, or steps that have no record. */
  open(input: Input | undefined): void {
    this.#input = input
    if (!this.#plan.hasCalls) return
    this.#unit = this.results.begin(input)
    this.#unit.turn = this.callOrder?.turnOf(input)
  }

  /** Runs what the steps since `open` have deferred. */
  close(): void {
    const unit = this.#unit
    this.#input = undefined
    this.#unit = undefined
    this.#finish()
    if (unit !== undefined) this.results.end(unit)
  }

  /** Runs a step. If it throws, undoes its changes and discards its output and its calls. */
  #attemptOnce(mode: 'inline' | 'careful', run: () => void): { cause: unknown } | undefined {
    const outputs = this.#outputs
    const { length } = outputs
    const afterCount = this.#after.length
    this.#mode = mode
    this.undo.begin()
    try {
      run()
    } catch (cause) {
      this.undo.undo()
      outputs.length = length
      this.#after.length = afterCount
      this.#drops.length = 0
      return { cause }
    } finally {
      this.#mode = 'outside'
    }
    if (this.#drops.length === 0) return undefined
    for (const [node, reason] of this.#drops.splice(0)) this.#deps.onDrop(node, reason)
    return undefined
  }

  /** Runs one step. If it fails, returns the cause after undoing its effects. */
  attempt(run: () => void): { readonly cause: unknown } | undefined {
    const failure = this.#attemptOnce('inline', run)
    if (!(failure?.cause instanceof ResultFailed)) return failure
    const { node, cause } = failure.cause
    if (cause instanceof UserError || this.#deadLetterOf(node) === undefined) return failure
    // The step itself is not at fault, so repeat it with the results separated from it.
    return this.#attemptOnce('careful', run)
  }

  /** Dead-letters what failed. Returns the error that must stop the application otherwise. */
  giveUp(node: Node, failed: Failed, cause: unknown, attempts = 1): Error | undefined {
    if (cause instanceof ResultFailed) return this.giveUp(cause.node, cause.failed, cause.cause)
    const { app, log, maxBytes, onDrop } = this.#deps
    if (cause instanceof UnreadableState) return cause
    if (cause instanceof UserError && node.calls === undefined) {
      return new UserError(`${app}: ${cause.message}`, 1, { cause })
    }
    const error = new RecordError(failed, attempts, cause)
    const topic = this.#deadLetterOf(node)
    if (topic === undefined) {
      return withAdvice(error, failed.position?.topic ?? this.#owner.inputs[0]!.topic)
    }
    logDeadLetter(log, topic, error)
    onDrop(node, 'skipped')
    this.#outputs.push(deadLetter(topic, error, maxBytes(topic)))
    return undefined
  }

  #deadLetterOf(node: Node): string | undefined {
    // A sink usually fails because its service is down, which is no fault of the stream's records.
    if (node.kind === 'sink') return node.calls!.deadLetter
    return node.calls?.deadLetter ?? this.#plan.deadLetters.get(node)
  }

  /** Wraps an output of a stateful or asynchronous operator, so that its results fail alone. */
  isolated(node: Node, port: string, forward: Forward): Forward {
    const isOwn = isCausedByRecord(port)
    return (key, value, timestampMs) => {
      if (this.#mode === 'outside') return this.#emit(node, forward, key, value, timestampMs)
      if (isOwn) return forward(key, value, timestampMs)
      if (this.#mode === 'careful') {
        const unit = this.#unit
        this.#after.push(() => {
          this.#within(unit, NO_HEADERS, () => this.#emit(node, forward, key, value, timestampMs))
        })
        return
      }
      const [input, headers] = [this.#input, this.#headers]
      this.#input = undefined
      this.#headers = NO_HEADERS
      try {
        forward(key, value, timestampMs)
      } catch (cause) {
        if (cause instanceof ResultFailed) throw cause
        const row = { key, value, timestampMs }
        throw new ResultFailed(node, failedResult(node.name!, row, NO_HEADERS), cause)
      } finally {
        this.#input = input
        this.#headers = headers
      }
    }
  }

  #emit(node: Node, forward: Forward, key: unknown, value: unknown, timestampMs: number): void {
    const input = this.#input
    this.#input = undefined
    const failure = this.attempt(() => forward(key, value, timestampMs))
    this.#input = input
    if (failure === undefined) return
    const failed = failedResult(node.name!, { key, value, timestampMs }, this.#headers)
    const { cause } = failure
    const error =
      cause instanceof UserError && !(cause instanceof UnreadableState)
        ? new UserError(`${this.#deps.app}: ${cause.message}`, 1, { cause })
        : this.giveUp(node, failed, cause)
    // The operator has already moved past this result, so its state must not be committed.
    if (error !== undefined) this.#owner.stop(error, false)
  }

  /** Runs `run` as part of another unit than the current one. */
  #within<T>(unit: Unit | undefined, headers: readonly RecordHeader[], run: () => T): T {
    const before = [this.#unit, this.#input, this.#headers] as const
    this.#unit = unit
    this.#input = undefined
    this.#headers = headers
    try {
      return run()
    } finally {
      ;[this.#unit, this.#input, this.#headers] = before
    }
  }

  /** Runs the deferred actions, which may defer more. */
  #finish(): void {
    if (this.#isFinishing || this.#after.length === 0) return
    this.#isFinishing = true
    try {
      while (this.#afterAt < this.#after.length) this.#after[this.#afterAt++]!()
    } finally {
      this.#after.length = 0
      this.#afterAt = 0
      this.#isFinishing = false
    }
  }

  /** Starts the calls that operators are holding back for a batch. */
  flush(): void {
    for (const flush of this.#flushes) flush()
  }

  callsOf(node: Node): CallContext {
    return {
      defer: (start) => {
        const [unit, { headers }] = [this.#unit!, this]
        this.#after.push(() => start(this.#ticket(node, unit, headers)))
      },
      begin: (start) => {
        this.#after.push(() => {
          const unit = this.results.begin(undefined)
          start(this.#ticket(node, unit, NO_HEADERS))
          this.#end(unit)
        })
      },
      onFlush: (flush) => this.#flushes.push(flush),
      checkSize: (output) => this.checkSize(output),
    }
  }

  #ticket(node: Node, unit: Unit, headers: readonly RecordHeader[]): Ticket {
    const { topic, index: partition } = unit.input ?? this.#owner.inputs[0]!
    unit.left++
    const turn = this.#plan.callsBeforeLookups?.nodes.has(node) ? unit.turn : undefined
    if (turn !== undefined) this.callOrder!.begin(turn)
    const ticket: Ticket = {
      topic,
      partition,
      offset: unit.offset,
      headers,
      call: (job) => this.#deps.calls.add(job, node.calls!, this.#owner, ticket),
      resume: (forward) => {
        // Keep the unit open until the calls that the result causes downstream have started.
        unit.left++
        this.#within(unit, headers, forward)
        this.#after.push(() => this.#end(unit))
        this.#finish()
      },
      send: (output) => unit.outputs.push(output),
      onFinished: (apply) => unit.effects.push(apply),
      fail: (failed, cause, attempts) => {
        const error = this.#within(unit, headers, () => this.giveUp(node, failed, cause, attempts))
        if (error !== undefined) this.#owner.stop(error, true)
        return error === undefined
      },
      done: () => {
        this.#finish()
        this.#end(unit)
        if (turn !== undefined && this.callOrder!.end(turn)) this.#owner.onProgress()
      },
    }
    return ticket
  }

  #end(unit: Unit): void {
    if (this.results.end(unit)) this.#owner.onProgress()
  }
}
