/** The Prometheus metrics of an application. Recording a value costs only a field increment. */

import { Histogram, type MetricFamily, SECONDS_BUCKETS } from '../../../base/metrics.ts'
import type { Block } from '../../client/keep-alive/monitor.ts'
import type { Calls } from '../flow/calls/calls.ts'
import type { Outcome } from '../partition.ts'
import type { Drops } from '../tasks/drops.ts'
import type { Input } from '../tasks/input.ts'

/** A counter with one label. */
class Tally<K extends string = string> {
  readonly counts = new Map<K, number>()

  add(label: K, count = 1): void {
    this.counts.set(label, (this.counts.get(label) ?? 0) + count)
  }
}

export class AppMetrics {
  readonly recordsIn = new Tally()
  readonly recordsOut = new Tally()
  readonly commits = new Tally<Outcome>()
  readonly commitSeconds = new Histogram(SECONDS_BUCKETS)
  rebalances = 0
  lastBlock: Block | undefined
}

export interface Shown {
  readonly partitions: readonly Input[]
  readonly calls: Pick<Calls, 'slow'>
  readonly drops: Pick<Drops, 'counts'>
}

/** Returns the application's metric families. Every sample has an `app` label. */
export function familiesOf(app: string, stats: AppMetrics, shown: Shown): MetricFamily[] {
  const counter = (name: string, help: string, { counts }: Tally, label: string): MetricFamily => ({
    name: `odradek_streams_${name}_total`,
    type: 'counter',
    help,
    collect: (emit) => {
      for (const [value, count] of counts) emit({ app, [label]: value }, count)
    },
  })
  const gauge = (name: string, help: string, read: (partition: Input) => number): MetricFamily => ({
    name: `odradek_streams_${name}`,
    type: 'gauge',
    help,
    collect: (emit) => {
      for (const one of shown.partitions) {
        emit({ app, topic: one.topic, partition: String(one.partition) }, read(one))
      }
    },
  })
  return [
    counter('records_in', 'Records consumed, by topic.', stats.recordsIn, 'topic'),
    counter('records_out', 'Records produced and committed, by topic.', stats.recordsOut, 'topic'),
    counter(
      'commits',
      'Commit attempts, by result. committed: succeeded; refused: the output was written, ' +
        'but a rebalance rejected the offsets; postponed: to be retried because of a ' +
        'rebalance; undone: processing resumes from the committed offsets.',
      stats.commits,
      'result',
    ),
    {
      name: 'odradek_streams_rebalances_total',
      type: 'counter',
      help: 'Rebalances in which this process received an assignment.',
      collect: (emit) => emit({ app }, stats.rebalances),
    },
    {
      name: 'odradek_streams_dropped_records_total',
      type: 'counter',
      help:
        'Records dropped, by operator and reason: late, unmatched, retention, null_key, ' +
        'null_value, or skipped for those sent to a dead-letter topic.',
      collect: (emit) => {
        for (const { operator, reason, count } of shown.drops.counts) {
          emit({ app, operator, reason }, count)
        }
      },
    },
    {
      name: 'odradek_streams_commit_seconds',
      type: 'histogram',
      help: 'Duration of a commit.',
      collect: (emit) => emit({ app }, stats.commitSeconds),
    },
    gauge(
      'input_lag_records',
      'Number of records not yet consumed from the input partition, as of the last fetch.',
      (one) => Math.max(0, (one.fetches.endOffset ?? 0) - one.readTo),
    ),
    gauge(
      'buffered_records',
      'Number of records consumed but not yet committed.',
      (one) => one.size,
    ),
    {
      name: 'odradek_streams_stuck_seconds',
      type: 'gauge',
      help:
        'Time that a user function has spent on the record that the labels identify. ' +
        'Reported only after 30 seconds.',
      collect: (emit) => {
        for (const { name, record, forMs } of shown.calls.slow) {
          const { topic: from, partition, offset } = record
          const place = { topic: from, partition: String(partition), offset: String(offset) }
          emit({ app, function: name, ...place }, forMs / 1000)
        }
      },
    },
    {
      name: 'odradek_streams_blocked_seconds',
      type: 'gauge',
      help:
        'Duration of the most recent event loop stall. The labels identify the function and ' +
        'the record being processed, if known.',
      collect: (emit) => {
        if (stats.lastBlock === undefined) return
        const { calls, forMs } = stats.lastBlock
        if (calls.length === 0) emit({ app }, forMs / 1000)
        for (const { name, topic, partition, offset } of calls) {
          const place = { topic, partition: String(partition), offset: String(offset) }
          emit({ app, function: name, ...place }, forMs / 1000)
        }
      },
    },
  ]
}
