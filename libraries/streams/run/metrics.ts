/** The Prometheus metrics of an application. Recording a value costs only a field increment. */

import {
  Histogram,
  type Labels,
  type MetricFamily,
  type MetricType,
  SECONDS_BUCKETS,
} from '../../../base/metrics.ts'
import type { Block } from '../../client/keep-alive/monitor.ts'
import type { Calls } from '../flow/calls/calls.ts'
import type { Outcome, Position } from '../partition.ts'
import type { Drops } from '../tasks/drops.ts'
import type { Input } from '../tasks/input.ts'

/** A counter with one label. */
class Tally<K extends string = string> extends Map<K, number> {
  add(label: K, count = 1): void {
    this.set(label, (this.get(label) ?? 0) + count)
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

type Sample = readonly [labels: Labels, value: number | Histogram]

const labelsOf = ({ topic, partition, offset }: Position): Labels => {
  return { topic, partition: String(partition), offset: String(offset) }
}

/** Returns the application's metric families. Every sample has an `app` label. */
export function familiesOf(app: string, stats: AppMetrics, shown: Shown): MetricFamily[] {
  const family =
    (type: MetricType) =>
    (name: string, help: string, read: () => Sample[]): MetricFamily => ({
      name: `odradek_streams_${name}`,
      type,
      help,
      collect: (emit) => {
        for (const [labels, value] of read()) emit({ app, ...labels }, value)
      },
    })
  const [counter, gauge, histogram] = [family('counter'), family('gauge'), family('histogram')]
  const by = (label: string, tally: Tally) => () =>
    Array.from(tally, ([value, count]): Sample => [{ [label]: value }, count])
  const ofInputs = (read: (input: Input) => number) => () =>
    shown.partitions.map(
      (one): Sample => [{ topic: one.topic, partition: String(one.partition) }, read(one)],
    )
  return [
    counter('records_in_total', 'Records consumed, by topic.', by('topic', stats.recordsIn)),
    counter(
      'records_out_total',
      'Records produced and committed, by topic.',
      by('topic', stats.recordsOut),
    ),
    counter(
      'commits_total',
      'Commit attempts, by result. committed: succeeded; refused: the output was written, ' +
        'but a rebalance rejected the offsets; postponed: to be retried because of a ' +
        'rebalance; undone: processing resumes from the committed offsets.',
      by('result', stats.commits),
    ),
    counter('rebalances_total', 'Rebalances in which this process received an assignment.', () => [
      [{}, stats.rebalances],
    ]),
    counter(
      'dropped_records_total',
      'Records dropped, by operator and reason: late, unmatched, null_key, null_value, or ' +
        'skipped for those sent to a dead-letter topic.',
      () =>
        Array.from(shown.drops.counts, ({ operator, reason, count }) => [
          { operator, reason },
          count,
        ]),
    ),
    histogram('commit_seconds', 'Duration of a commit.', () => [[{}, stats.commitSeconds]]),
    gauge(
      'input_lag_records',
      'Number of records not yet consumed from the input partition, as of the last fetch.',
      ofInputs((one) => Math.max(0, (one.fetches.endOffset ?? 0) - one.readTo)),
    ),
    gauge(
      'buffered_records',
      'Number of records consumed but not yet committed.',
      ofInputs((one) => one.size),
    ),
    gauge(
      'stuck_seconds',
      'Time that a user function has spent on the record that the labels identify. ' +
        'Reported only after 30 seconds.',
      () =>
        shown.calls.slow.map(({ name, record, forMs }) => [
          { function: name, ...labelsOf(record) },
          forMs / 1000,
        ]),
    ),
    gauge(
      'blocked_seconds',
      'Duration of the most recent event loop stall. The labels identify the function and ' +
        'the record being processed, if known.',
      () => {
        if (stats.lastBlock === undefined) return []
        const { calls, forMs } = stats.lastBlock
        const labels = calls.map((call) => ({ function: call.name, ...labelsOf(call) }))
        return (labels.length > 0 ? labels : [{}]).map((one) => [one, forMs / 1000])
      },
    ),
  ]
}
