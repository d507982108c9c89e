/** What an application shows of itself to Prometheus. Counting costs a field increment. */
import { Histogram, type MetricFamily, SECONDS_BUCKETS } from '../base/metrics.ts'
import type { Outcome } from './committer.ts'
import type { SlowFunction } from './engine.ts'
import type { DropReason } from './flow/context.ts'
import type { Block } from './watchdog/monitor.ts'
import type { OpenPartition } from './work.ts'

/** Counts by a label. */
class Tally<K extends string> {
  readonly counts = new Map<K, number>()

  add(label: K, count = 1): void {
    this.counts.set(label, (this.counts.get(label) ?? 0) + count)
  }
}

export class Figures {
  readonly recordsIn = new Tally<string>()
  readonly recordsOut = new Tally<string>()
  /** `operator reason`. */
  readonly dropped = new Tally<`${string} ${DropReason}`>()
  readonly commits = new Tally<Outcome>()
  readonly commitSeconds = new Histogram(SECONDS_BUCKETS)
  rebalances = 0
  lastBlock: Block | undefined
}

export interface Shown {
  readonly partitions: readonly OpenPartition[]
  readonly slow: readonly SlowFunction[]
}

/** Each has the label `app`. */
export function familiesOf(app: string, figures: Figures, shown: () => Shown): MetricFamily[] {
  return [
    ...countersOf(app, figures),
    {
      name: 'odradek_streams_commit_seconds',
      type: 'histogram',
      help: 'How long commits take.',
      collect: (emit) => emit({ app }, figures.commitSeconds),
    },
    ...gaugesOf(app, shown),
    {
      name: 'odradek_streams_blocked_seconds',
      type: 'gauge',
      help: 'How long the process was blocked the last time, and at which record.',
      collect: (emit) => {
        if (figures.lastBlock === undefined) return
        const { calls, forMs } = figures.lastBlock
        if (calls.length === 0) emit({ app }, forMs / 1000)
        for (const { name, topic, partition, offset } of calls) {
          const place = { topic, partition: String(partition), offset: String(offset) }
          emit({ app, function: name, ...place }, forMs / 1000)
        }
      },
    },
  ]
}

function countersOf(app: string, figures: Figures): MetricFamily[] {
  const counter = (
    name: string,
    help: string,
    { counts }: Tally<string>,
    labelsOf: (label: string) => Record<string, string>,
  ): MetricFamily => ({
    name: `odradek_streams_${name}_total`,
    type: 'counter',
    help,
    collect: (emit) => {
      for (const [label, count] of counts) emit({ app, ...labelsOf(label) }, count)
    },
  })
  const topic = (name: string) => ({ topic: name })
  const result = (name: string) => ({ result: name })
  const drop = (label: string) => {
    const [operator = '', reason = ''] = label.split(' ')
    return { operator, reason }
  }
  return [
    counter('records_in', 'Records read.', figures.recordsIn, topic),
    counter('records_out', 'Records written and committed.', figures.recordsOut, topic),
    counter('dropped_records', 'Records left out: late, null_value.', figures.dropped, drop),
    counter('commits', 'Commits; what was undone is done again.', figures.commits, result),
    {
      name: 'odradek_streams_rebalances_total',
      type: 'counter',
      help: 'How often this process was given its share anew.',
      collect: (emit) => emit({ app }, figures.rebalances),
    },
  ]
}

function gaugesOf(app: string, shown: () => Shown): MetricFamily[] {
  const gauge = (
    name: string,
    help: string,
    figureOf: (partition: OpenPartition) => number,
  ): MetricFamily => ({
    name: `odradek_streams_${name}`,
    type: 'gauge',
    help,
    collect: (emit) => {
      for (const one of shown().partitions) {
        emit({ app, topic: one.topic, partition: String(one.index) }, figureOf(one))
      }
    },
  })
  return [
    gauge('input_lag_records', 'Records that were not read when last asked.', (one) => {
      return Math.max(0, one.endOffset - one.readTo)
    }),
    gauge('buffered_records', 'Records read, and not committed yet.', (one) => one.size),
    {
      name: 'odradek_streams_stuck_seconds',
      type: 'gauge',
      help: 'How long a function has worked on the record at this place, from 30 s on.',
      collect: (emit) => {
        for (const { name, record, forMs } of shown().slow) {
          const { topic: from, partition, offset } = record
          const place = { topic: from, partition: String(partition), offset: String(offset) }
          emit({ app, function: name, ...place }, forMs / 1000)
        }
      },
    },
  ]
}
