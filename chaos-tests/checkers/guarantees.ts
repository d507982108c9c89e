/** States the guarantees in plain words, and counts the operations that each was checked on. */
import { writesAfterHealing } from './availability.ts'
import { type Entry, entriesOf, type History, type Violation } from './history.ts'
import { indexPartitions } from './log-index.ts'
import type { WriteCounts } from './writes.ts'

/** How often a runner made each check that leaves no entry in the history, by violation code. */
export type Observed = Readonly<Record<string, number>>

interface Guarantee {
  readonly text: string
  /** The codes of its violations, separated by spaces. */
  readonly codes: string
  /** The kind of operation that is counted. */
  readonly unit: string
  /** True for a check that the simulation does not make. */
  readonly isRealOnly?: boolean
  /** Without this function, the count is the runner's for the first code. */
  readonly count?: (history: History, writes: WriteCounts) => number
}

export interface CheckedGuarantee {
  readonly text: string
  readonly unit: string
  readonly checked: number
  readonly violations: number
}

/** Builds a function that adds up a number, or a condition, over the entries of one kind. */
function sum<Op extends Entry['op']>(
  op: Op,
  weigh: (entry: Extract<Entry, { op: Op }>) => number | boolean = () => 1,
): (history: History) => number {
  return (history) => entriesOf(history, op).reduce((total, one) => total + Number(weigh(one)), 0)
}

const isOk = ({ outcome }: { readonly outcome: string }): boolean => outcome === 'ok'

/** Counts the transactions whose topics a `read_committed` consumer has read. */
function readTransactions(history: History, isFencedOnly: boolean): number {
  const ids = new Set(entriesOf(history, 'committed-read').map(({ id }) => id))
  return sum('transacted', (one) => ids.has(one.id) && (one.isFenced || !isFencedOnly))(history)
}

/** The first replica of a partition is only what the others are compared with. */
function comparedReplicas(history: History): number {
  const names = entriesOf(history, 'replica').map(({ topic, partition }) => `${topic}-${partition}`)
  return names.length - new Set(names).size
}

function polledRecords(history: History): number {
  const polls = [...indexPartitions(history).values()].flatMap((index) => index.polls)
  return polls.reduce((total, { records }) => total + records.length, 0)
}

const GUARANTEES: readonly Guarantee[] = [
  {
    text: 'No record acknowledged with acks=all is lost',
    codes: 'lost-write unseen lost-start',
    unit: 'records',
    count: (_, writes) => writes.verified,
  },
  {
    text: 'A record is on disk before it is acknowledged',
    codes: 'ack-not-durable',
    unit: 'sampled batches',
  },
  {
    text: 'An idempotent producer writes no duplicates',
    codes: 'duplicate',
    unit: 'records',
    count: sum('send', (one) => one.isIdempotent && isOk(one) && one.values.length),
  },
  {
    text: 'Records are stored in the order they were written',
    codes: 'producer-order realtime-inversion',
    unit: 'batches',
    count: sum('send', (one) => isOk(one) && one.acks === -1 && one.offset !== undefined),
  },
  {
    text: 'All clients see the same intact record at an offset',
    codes: 'inconsistent-offsets vanished-read unwritten-read damaged-read',
    unit: 'records read',
    count: sum('poll', ({ records }) => records.length),
  },
  {
    text: 'Consumers read in order and skip nothing',
    codes: 'int-nonmonotonic-poll nonmonotonic-poll poll-skip int-poll-skip',
    unit: 'records read',
    count: polledRecords,
  },
  {
    text: 'A transaction is visible completely or not at all',
    codes: 'torn-transaction aborted-read stuck-stable-offset',
    unit: 'transactions',
    count: (history) => readTransactions(history, false),
  },
  {
    text: 'A fenced producer commits nothing',
    codes: 'zombie',
    unit: 'transactions',
    count: (history) => readTransactions(history, true),
  },
  {
    text: 'Every job that was added to a queue runs',
    codes: 'lost-job',
    isRealOnly: true,
    unit: 'jobs',
    count: sum('job', isOk),
  },
  {
    text: 'A partition has one owner in a group generation',
    codes: 'double-owner',
    unit: 'assignments',
    count: sum('assign', ({ generation, owned }) => generation >= 0 && owned.length > 0),
  },
  {
    text: 'Committed offsets are kept, and skip no record',
    codes: 'offset-commit-regress stale-commit unprocessed-commit wrong-bookmark',
    unit: 'commits',
    count: (history) =>
      sum('commit', isOk)(history) +
      sum('bookmark', (one) => isOk(one) && one.did === 'set')(history),
  },
  {
    text: 'Compaction keeps the latest record of each key',
    codes: 'lost-key unwritten-row row-order',
    unit: 'full reads',
    count: sum('table'),
  },
  {
    text: 'Records are not deleted early, and stay deleted',
    codes: 'deleted-read early-deletion',
    unit: 'deletions',
    count: sum('trim', (one) => isOk(one) || one.retentionMs !== undefined),
  },
  {
    text: 'A recreated topic has exactly its own records',
    codes: 'old-topic-read new-topic-lost',
    unit: 'topics',
    count: sum('remade'),
  },
  {
    text: 'The latest offset covers every acknowledged record',
    codes: 'stale-latest end-goes-back',
    unit: 'lookups',
    count: sum('latest'),
  },
  {
    text: 'A lookup by timestamp finds the right offset',
    codes: 'wrong-search',
    unit: 'lookups',
    count: sum('search'),
  },
  {
    text: 'A high watermark never decreases',
    codes: 'watermark-goes-back',
    unit: 'samples',
    count: sum('watermark'),
  },
  {
    text: 'In-sync replicas have every committed record',
    codes: 'in-sync-behind in-sync-without-disk',
    unit: 'samples',
  },
  {
    text: 'Replicas hold identical batches',
    codes: 'replica-divergence',
    unit: 'comparisons',
    count: comparedReplicas,
  },
  {
    text: 'Replicas on intact disks agree on leader epochs',
    codes: 'integrity',
    unit: 'comparisons',
  },
  {
    text: 'A reassignment ends only with its replicas in sync',
    codes: 'replica-given-up',
    unit: 'reassignments',
    count: sum('fewer'),
  },
  {
    text: 'A Raft term or a leader epoch has one leader',
    codes: 'two-leaders',
    unit: 'leaderships',
    count: sum('leader'),
  },
  {
    text: 'No two nodes hold the lease of one partition',
    codes: 'two-leases',
    unit: 'overlaps',
  },
  {
    text: 'Raft votes survive a power loss',
    codes: 'vote-goes-back vote-not-durable',
    unit: 'votes',
    count: sum('vote', ({ votedId }) => votedId !== -1),
  },
  {
    text: 'Topic metadata is linearizable',
    codes: 'metadata-not-linear',
    unit: 'requests',
    count: sum('admin', ({ outcome }) => outcome !== 'unknown'),
  },
  {
    text: 'A backup restores the records that it was taken of',
    codes: 'wrong-restore',
    unit: 'partitions',
  },
  {
    text: 'No object that a tier or backup needs is deleted',
    codes: 'deleted-object',
    unit: 'deletions',
  },
  {
    text: 'Buffers stay within their memory limits',
    codes: 'memory-bound',
    unit: 'peaks',
    count: sum('memory'),
  },
  {
    text: 'A graceful shutdown releases every resource',
    codes: 'leak',
    unit: 'shutdowns',
  },
  {
    text: 'No node or client crashes on its own',
    codes: 'crash',
    unit: 'node starts',
  },
  {
    text: 'Writes succeed once a majority is healthy for good',
    codes: 'unavailable slow-writes',
    unit: 'batches',
    count: (history) => writesAfterHealing(history).length,
  },
  {
    text: 'Nodes regain their ISRs and leaderships under load',
    codes: 'no-return',
    unit: 'partitions',
  },
  {
    text: 'Writes continue during a tolerable fault',
    codes: 'no-progress',
    isRealOnly: true,
    unit: 'faults',
  },
  {
    text: 'Throughput holds up during a lasting fault',
    codes: 'progress',
    isRealOnly: true,
    unit: 'faults',
  },
  {
    text: 'All replicas rejoin the ISR and the run completes',
    codes: 'run',
    isRealOnly: true,
    unit: 'faults',
  },
]

/** Returns the guarantee that a violation code belongs to, or else names the code. */
export function guaranteeOf(code: string): string {
  const found = GUARANTEES.find(({ codes }) => codes.split(' ').includes(code))
  return found?.text ?? `The check '${code}' passes`
}

export interface Evidence {
  /** The history that the checkers were given. */
  readonly history: History
  readonly violations: readonly Violation[]
  readonly observed: Observed
  /** The first codes of the guarantees that the runner can check. Default: the simulation's. */
  readonly checkable?: readonly string[]
}

export function checkedGuarantees(
  { history, violations, observed, checkable }: Evidence,
  writes: WriteCounts,
): CheckedGuarantee[] {
  const violated = new Set(violations.map(({ checker }) => guaranteeOf(checker)))
  const rows = GUARANTEES.flatMap(({ text, codes, unit, count, isRealOnly }) => {
    const code = codes.split(' ')[0]!
    if (!(checkable?.includes(code) ?? !isRealOnly) && !violated.has(text)) return []
    return { text, unit, checked: count?.(history, writes) ?? observed[code] ?? 0, violations: 0 }
  })
  for (const { checker } of violations) {
    const text = guaranteeOf(checker)
    const row = rows.find((one) => one.text === text)
    if (row === undefined) rows.push({ text, unit: '', checked: 0, violations: 1 })
    else row.violations++
  }
  return rows
}

export function statusOf(one: CheckedGuarantee): 'violated' | 'held' | 'not exercised' {
  if (one.violations > 0) return 'violated'
  return one.checked > 0 ? 'held' : 'not exercised'
}
