/**
 * Runs the atomic steps of a task. A step is one input record, or one result that an operator emits
 * later: when a window closes, at a commit, or when an asynchronous call returns.
 *
 * Invariant: a step that fails leaves no state changes and no output, and only the record or result
 * that failed is dead-lettered.
 */
import { messageOf, UserError } from '../../../base/errors.ts'
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import { deadLettersOf } from '../../client/dead-letters.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import type { Log } from '../../client/observe/log.ts'
import { type ProducerRecord, sizeOf } from '../../client/producer-record.ts'
import type { Calls, Owner } from '../flow/calls/calls.ts'
import type { CallContext, Ticket } from '../graph/call.ts'
import type { DropReason, Forward, Node } from '../graph/graph.ts'
import type { TopicFacts } from '../graph/topics.ts'
import type { Output } from '../partition.ts'
import {
  type Failed,
  failedRecord,
  failedResult,
  logDeadLetter,
  MisplacedKey,
  TooLarge,
  UnreadableState,
  withAdvice,
} from '../record-error.ts'
import type { Entry } from '../stores/pending.ts'
import { notReadyIn } from '../stores/schema-codecs.ts'
import { UndoLog } from '../stores/undo.ts'
import { Moment } from '../time/stamp.ts'
import type { OperatorClock } from './clock.ts'
import type { Input } from './input.ts'
import type { Stage } from './lane.ts'
import type { Plan } from './plan.ts'
import { NO_HEADERS, type Origin, Results, type Unit } from './results.ts'

export interface StepsDeps {
  readonly app: string
  readonly calls: Calls
  readonly log: Log
  readonly topics: TopicFacts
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

type Delivered = Omit<Entry, 'seenMs'>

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

/** Wraps the input of a join, so that a failure for a change of a table stops the application. */
export function irrevocable(table: Node, join: Node, forward: Forward): Forward {
  return (key, change, timestampMs) => {
    try {
      forward(key, change, timestampMs)
    } catch (cause) {
      const isOther = cause instanceof ResultFailed || cause instanceof UserError
      if (isOther || notReadyIn(cause) !== undefined) throw cause
      throw new UserError(
        `${join.name}, or an operator after it, failed for a change of ${table.name} that cannot ` +
          `be undone: ${messageOf(cause)}. Fix the function that failed, or reject such rows ` +
          'before the join',
        1,
        { code: 'conflict', cause },
      )
    }
  }
}

/** Records up to this size are not compared with the limit of their topic. */
const ALWAYS_FITS_BYTES = 256

export class Steps {
  readonly undo = new UndoLog()
  readonly results = new Results()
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
  #moment: Moment | undefined
  /** The moment of the updates that commits emit. They reach no operator that depends on order. */
  readonly #atCommit = new Moment(0, '', -1)
  /** What to try if the last step is dead-lettered. */
  #recoveries: readonly (() => void)[] | undefined

  constructor(plan: Plan, owner: StepsOwner, deps: StepsDeps) {
    this.#plan = plan
    this.#owner = owner
    this.#deps = deps
  }

  get input(): Input | undefined {
    return this.#input
  }

  get headers(): readonly RecordHeader[] {
    return this.#input?.record.headers ?? this.#headers
  }

  /** The stamp of the current step. */
  get moment(): Moment {
    return this.#moment ?? this.#atCommit
  }

  /** The input record that has caused the current step, if the task makes calls. */
  get origin(): Origin | undefined {
    return this.#unit?.origin
  }

  get #outputs(): Output[] {
    return this.#unit?.outputs ?? this.results.released
  }

  send(topic: string, record: ProducerRecord): void {
    const output = { topic, record }
    this.checkSize(output)
    this.#outputs.push(output)
  }

  checkSize({ topic, record }: Output): void {
    const sizeBytes = sizeOf(record)
    if (sizeBytes <= ALWAYS_FITS_BYTES || sizeBytes <= this.#deps.topics.maxBytes(topic)) return
    throw new TooLarge(topic, sizeBytes)
  }

  drop(node: Node, reason: DropReason): void {
    if (this.#mode === 'outside') this.#deps.onDrop(node, reason)
    else this.#drops.push([node, reason])
  }

  /** Begins the steps of an input's current record, or steps that have no record. */
  open(input: Input | undefined, moment: Moment | undefined): void {
    this.#input = input
    this.#moment = moment
    if (this.#plan.hasCalls) this.#unit = this.results.begin(input)
  }

  /** Runs an action once the current step has succeeded. */
  onSuccess(action: () => void): void {
    this.#after.push(action)
  }

  ifFailed(recoveries: readonly (() => void)[]): void {
    this.#recoveries = recoveries
  }

  /** Passes on a record that has waited for its stage, as a step of its own. */
  deliver(from: Node, forward: Forward, row: Delivered, origin: Origin | undefined): void {
    if (this.#unit !== undefined) this.#unit.origin = origin
    this.#within(this.#unit, row.headers, this.#moment, () => {
      this.#emit(from, forward, row.key, row.value, row.timestampMs)
    })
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
    this.#recoveries = undefined
    this.undo.begin()
    try {
      run()
    } catch (cause) {
      // Mutation test: streams-keep-failed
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
    const { app, log, topics, onDrop } = this.#deps
    if (cause instanceof UnreadableState) return cause
    const notReady = notReadyIn(cause)
    if (notReady !== undefined) return notReady
    if (cause instanceof UserError && node.calls === undefined) {
      return new UserError(`${app}: ${cause.message}`, 1, { code: cause.code, cause })
    }
    const failure = { ...failed, attempts, cause }
    // An inferred partitioner may be the wrong one, which is no fault of the record.
    const isInferred = cause instanceof MisplacedKey && !cause.isDeclared
    const topic = isInferred ? undefined : this.#deadLetterOf(node)
    if (topic === undefined) {
      return withAdvice(failure, failed.position?.topic ?? this.#owner.inputs[0]!.topic)
    }
    logDeadLetter(log, topic, failure)
    onDrop(node, 'skipped')
    const { record } = failed
    const about = { group: app, deliveryCount: attempts, thrown: cause }
    const letters = deadLettersOf({ ...failed, ...about })
    const letter = letters.find((one) => sizeOf(one) <= topics.maxBytes(topic)) ?? letters.at(-1)!
    this.#outputs.push({ topic, record: { ...letter, timestampMs: record.timestampMs } })
    this.#recoveries?.some((recover) => this.attempt(recover) === undefined)
    return undefined
  }

  #deadLetterOf(node: Node): string | undefined {
    // A sink usually fails because its service is down, which is no fault of the stream's records.
    if (node.kind === 'sink') return node.calls!.deadLetter
    return node.calls?.deadLetter ?? this.#plan.deadLetters.get(node)
  }

  /** Wraps an output of a stateful or asynchronous operator, so that its results fail alone. */
  isolated(node: Node, port: string, forward: Forward, clock: OperatorClock | undefined): Forward {
    const isOwn = node.isIsolated !== true && node.timing?.outputs[port] === undefined
    const alone = this.alone(node, forward, undefined, clock)
    if (!isOwn) return alone
    return (key, value, timestampMs, id) => {
      if (this.#mode === 'outside') alone(key, value, timestampMs, id)
      else forward(key, value, timestampMs)
    }
  }

  /** Makes each result of a node fail alone. `recover` receives those that are dead-lettered. */
  alone(node: Node, forward: Forward, recover?: Forward, clock?: OperatorClock): Forward {
    return (key, value, timestampMs, id) => {
      const isOutside = this.#mode === 'outside'
      const isTimed = id !== undefined && isOutside
      const moment = isTimed ? clock!.instant.of(id) : this.#moment
      const headers = id === undefined ? this.headers : NO_HEADERS
      const unit = this.#unit
      const emit = () => {
        this.#within(unit, headers, moment, () =>
          this.#emit(node, forward, key, value, timestampMs, recover),
        )
      }
      if (isOutside) return emit()
      if (this.#mode === 'careful') return this.onSuccess(emit)
      try {
        this.#within(unit, headers, moment, () => forward(key, value, timestampMs))
      } catch (cause) {
        if (cause instanceof ResultFailed) throw cause
        const row = { key, value, timestampMs }
        throw new ResultFailed(node, failedResult(node.name!, row, headers), cause)
      }
    }
  }

  #emit(
    node: Node,
    forward: Forward,
    key: unknown,
    value: unknown,
    timestampMs: number,
    recover?: Forward,
  ): void {
    const failure = this.attempt(() => forward(key, value, timestampMs))
    if (failure === undefined) return
    if (recover !== undefined) this.#recoveries = [() => recover(key, value, timestampMs)]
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
  #within<T>(
    unit: Unit | undefined,
    headers: readonly RecordHeader[],
    moment: Moment | undefined,
    run: () => T,
  ): T {
    const before = [this.#unit, this.#input, this.#headers, this.#moment] as const
    this.#unit = unit
    this.#input = undefined
    this.#headers = headers
    this.#moment = moment
    try {
      return run()
    } finally {
      ;[this.#unit, this.#input, this.#headers, this.#moment] = before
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

  /** `stage` is given if later work has to wait for the results of the calls. */
  callsOf(node: Node, stage: Stage | undefined, clock: OperatorClock | undefined): CallContext {
    const isWhole = this.#deadLetterOf(node) !== undefined && isOnlyUse(node, this.#plan.part.nodes)
    return {
      defer: (start) => {
        const [unit, { headers }, moment] = [this.#unit!, this, this.moment.deferred()]
        const record = isWhole ? this.#input?.record.consumed() : undefined
        this.#after.push(() => start(this.#ticket(node, unit, headers, moment, stage, record)))
      },
      begin: (start) => {
        const moment = clock!.instant
        this.#after.push(() => {
          const unit = this.results.begin(undefined)
          start(this.#ticket(node, unit, NO_HEADERS, moment, stage))
          this.#end(unit)
        })
      },
      onFlush: (flush) => this.#flushes.push(flush),
      checkSize: (output) => this.checkSize(output),
    }
  }

  #ticket(
    node: Node,
    unit: Unit,
    headers: readonly RecordHeader[],
    moment: Moment,
    stage: Stage | undefined,
    record?: ConsumedRecord,
  ): Ticket {
    const { topic, partition } = this.#owner.inputs[0]!
    const hold = stage?.hold(moment)
    unit.left++
    const ticket: Ticket = {
      topic: unit.origin?.topic ?? topic,
      partition,
      offset: unit.origin?.offset ?? -1,
      headers,
      moment,
      call: (job) => this.#deps.calls.add(job, node.calls!, this.#owner, ticket),
      resume: (forward, result = ticket) => {
        // Keep the unit open until the calls that the result causes downstream have started.
        unit.left++
        this.#within(unit, result.headers, result.moment, forward)
        this.#after.push(() => this.#end(unit))
        this.#finish()
      },
      send: (output) => unit.outputs.push(output),
      onFinished: (apply) => unit.effects.push(apply),
      fail: (failed, cause, attempts) => {
        this.#recoveries = undefined
        const whole = record && failed.position && failedRecord(failed.operator, record)
        const giveUp = () => this.giveUp(node, whole ?? failed, cause, attempts)
        const error = this.#within(unit, headers, moment, giveUp)
        if (error !== undefined) this.#owner.stop(error, true)
        return error === undefined
      },
      done: () => {
        this.#finish()
        if (hold !== undefined) hold.isReleased = true
        if (this.results.end(unit) || hold !== undefined) this.#owner.onProgress()
      },
    }
    return ticket
  }

  #end(unit: Unit): void {
    if (this.results.end(unit)) this.#owner.onProgress()
  }
}

/** The operators that have no state, and pass on at most one value for each record. */
const PASSING = ['filter', 'map', 'split', 'merge', 'lookup', 'leftLookup']

/** Whether a record that reaches `node` has no other effect, so that a replay repeats nothing. */
function isOnlyUse(node: Node, nodes: readonly Node[]): boolean {
  const edges = nodes.flatMap(({ inputs }) => inputs)
  return node.inputs.every(({ node: from, port }) => {
    if (edges.filter((edge) => edge.node === from && edge.port === port).length > 1) return false
    if (from.source === undefined) return PASSING.includes(from.kind) && isOnlyUse(from, nodes)
    // The handler of a topic already has the whole record.
    return from.store === undefined && from.source.handler === undefined
  })
}
