/** `mapAsync` and `sink`: operators that call other services. */

import { inheritDigits } from '../../../client/topics/decimals.ts'
import type { Job, Ticket } from '../../graph/call.ts'
import type { Edge, Forward, Node } from '../../graph/graph.ts'
import { failedResult } from '../../record-error.ts'
import { type MapAsyncOptions, policyOf, type SinkOptions } from './options.ts'

/** A record as a sink receives it. */
export interface SinkRow<K, V> {
  readonly key: K
  readonly value: V
  readonly timestampMs: number
}

type Row = SinkRow<unknown, unknown>
export type AsyncChange = (value: unknown, key: unknown, signal: AbortSignal) => unknown
export type Write = (rows: Row[], signal: AbortSignal) => unknown

/** A call of `mapAsync`, in a list that is ordered like the input. */
interface Mapping {
  readonly row: Row
  readonly ticket: Ticket
  outcome: 'pending' | 'mapped' | 'failed'
  result: unknown
  next: Mapping | undefined
}

/** Forwards the results of concurrent calls in the order of their records. */
class InOrder {
  readonly #forward: Forward | undefined
  #first: Mapping | undefined
  #last: Mapping | undefined

  constructor(forward: Forward | undefined) {
    this.#forward = forward
  }

  add(row: Row, ticket: Ticket): Mapping {
    const mapping: Mapping = { row, ticket, outcome: 'pending', result: null, next: undefined }
    if (this.#first === undefined) this.#first = mapping
    else this.#last!.next = mapping
    this.#last = mapping
    return mapping
  }

  settle(mapping: Mapping, outcome: Mapping['outcome'], result?: unknown): void {
    mapping.outcome = outcome
    mapping.result = result
    while (this.#first !== undefined && this.#first.outcome !== 'pending') {
      const { row, ticket, outcome, result, next } = this.#first
      this.#first = next
      if (outcome === 'mapped') {
        ticket.resume(() => this.#forward?.(row.key, result, row.timestampMs))
      }
      ticket.done()
    }
  }
}

export function mapAsync(
  input: Edge,
  name: string,
  change: AsyncChange,
  options: MapAsyncOptions,
): Node {
  return {
    kind: 'mapAsync',
    name,
    inputs: [input],
    calls: policyOf(name, options),
    open(task, out) {
      const results = new InOrder(out('results'))
      return (key, value, timestampMs) => {
        task.calls.defer((ticket) => {
          const mapping = results.add({ key, value, timestampMs }, ticket)
          ticket.call({
            lane: undefined,
            run: (signal) => change(value, key, signal()),
            onSuccess: (result) => {
              results.settle(mapping, 'mapped', inheritDigits(result, value))
              return false
            },
            onFailure: (cause, attempts) => {
              const failed = failedResult(name, mapping.row, ticket.headers, ticket)
              if (ticket.fail(failed, cause, attempts)) results.settle(mapping, 'failed')
              return false
            },
          })
        })
      }
    },
  }
}

const BATCH = 500

interface Waiting {
  readonly row: Row
  readonly ticket: Ticket
}

/** Writes one batch. If it fails, halves are written separately to find the rows at fault. */
class BatchJob implements Job {
  readonly lane = ''
  attempts: number | undefined
  readonly #name: string
  readonly #write: Write
  readonly #canSplit: boolean
  /** The rows that are still to be written. The last list is written next. */
  readonly #left: (readonly Waiting[])[]

  constructor(name: string, write: Write, batch: readonly Waiting[], canSplit: boolean) {
    this.#name = name
    this.#write = write
    this.#canSplit = canSplit
    this.#left = [batch]
  }

  run(signal: () => AbortSignal): unknown {
    const rows = this.#left.at(-1)!.map(({ row }) => row)
    return this.#write(rows, signal())
  }

  onSuccess(): boolean {
    for (const { ticket } of this.#left.pop()!) ticket.done()
    return this.#left.length > 0
  }

  onFailure(cause: unknown, attempts: number): boolean {
    const batch = this.#left.pop()!
    if (batch.length > 1 && this.#canSplit) {
      const middle = batch.length >> 1
      this.#left.push(batch.slice(middle), batch.slice(0, middle))
      this.attempts = 1
      return true
    }
    const { row, ticket } = batch[0]!
    const failed = failedResult(this.#name, row, ticket.headers, ticket)
    if (!ticket.fail(failed, cause, attempts)) return false
    ticket.done()
    return this.#left.length > 0
  }
}

export function batchedSink(input: Edge, name: string, write: Write, options: SinkOptions): Node {
  const { batch = BATCH } = options
  const calls = policyOf(name, options, batch)
  return {
    kind: 'sink',
    name,
    inputs: [input],
    calls,
    open(task) {
      const waiting: Waiting[] = []
      const flush = () => {
        if (waiting.length === 0) return
        const rows = waiting.splice(0)
        rows[0]!.ticket.call(new BatchJob(name, write, rows, calls.deadLetter !== undefined))
      }
      task.calls.onFlush(flush)
      return (key, value, timestampMs) => {
        task.calls.defer((ticket) => {
          waiting.push({ row: { key, value, timestampMs }, ticket })
          if (waiting.length >= batch) flush()
        })
      }
    },
  }
}
