/** Is anything wrong? Findings, throughput, nodes and the placement of partitions. */
import { useState } from 'preact/hooks'
import type { Overview } from '../../api/cluster.ts'
import { type Resource, useStream } from '../api/hooks.ts'
import { session } from '../api/session.ts'
import { byteRate, compact, count, plural, rate } from '../format.ts'
import { href } from '../route.ts'
import { Chart } from '../ui/chart.tsx'
import { NodeBadges } from '../ui/cluster.tsx'
import { ClientAccessBadge, FindingList, findings, withoutConsequences } from '../ui/findings.tsx'
import { Card, Notice, Page, Stat, Stats } from '../ui/layout.tsx'
import { Freshness, Loaded } from '../ui/resource.tsx'
import { NodeLink } from '../ui/text.tsx'
import { FaultButtons, LostRecords, OtherConsoles, useFaults } from './faults.tsx'
import { Mirror } from './mirror.tsx'
import { PartitionMap } from './partition-map.tsx'

const HISTORY_MS = 300_000
/** A longer interval between two samples is drawn as a gap. */
const GAP_MS = 4000
const FINDINGS_SHOWN = 4

interface Sample {
  readonly atMs: number
  readonly recordsPerSecond: number | null
}

interface Live extends Resource<Overview> {
  readonly samples: readonly Sample[]
}

/** Leaves out what the cluster and stream applications write for themselves. */
const own = (total: number, internal: number): number => Math.max(0, total - internal)

function extended(samples: readonly Sample[], overview: Overview): Sample[] {
  const { atMs, history, throughput, unreachableNodes } = overview
  const all = samples.filter((sample) => sample.atMs > atMs - HISTORY_MS)
  // A user who may not describe the cluster gets no history, only the rate of their own topics.
  const isOwn = history.length === 0 && atMs - (all.at(-1)?.atMs ?? 0) > GAP_MS / 2
  for (const sample of isOwn ? [{ atMs, ...throughput }] : history) {
    const lastMs = all.at(-1)?.atMs ?? sample.atMs - 1
    if (sample.atMs - lastMs > GAP_MS) all.push({ atMs: lastMs + 1, recordsPerSecond: null })
    // A total that lacks a node would draw that node's traffic as zero.
    const recordsPerSecond =
      unreachableNodes.length > 0
        ? null
        : own(sample.recordsPerSecond, sample.internalRecordsPerSecond)
    if (sample.atMs > lastMs) all.push({ atMs: sample.atMs, recordsPerSecond })
  }
  return all
}

export function OverviewPage() {
  const [live, setLive] = useState<Live>({ samples: [] })
  const overview = (data: Overview) =>
    setLive(({ samples }) => ({ data, receivedAtMs: Date.now(), samples: extended(samples, data) }))
  const resource = { ...live, error: useStream('live', {}, { overview }) }
  const faults = useFaults()
  return (
    <Page hasTotals title="Overview" actions={<Freshness of={resource} />}>
      {resource.error && <OtherConsoles faults={faults} />}
      <Loaded resource={resource}>
        {(data) => (
          <>
            {!resource.error && <Verdict overview={data} />}
            <Totals overview={data} />
            <Mirror />
            <div class="columns">
              <Card title="Throughput" aside="Records per second, without internal topics">
                <Chart
                  label="Records produced per second"
                  timesMs={live.samples.map(({ atMs }) => atMs)}
                  series={[
                    {
                      label: 'Produced',
                      colour: 'accent',
                      values: live.samples.map((sample) => sample.recordsPerSecond),
                    },
                  ]}
                  format={compact}
                  height={data.nodes.length > 3 ? 214 : 168}
                />
              </Card>
              <Card title="Nodes" aside={faults && 'Break one and watch the failover'} isFlush>
                <ul class="node-list">
                  {data.nodes.map((node) => (
                    <li key={node.id} data-row>
                      <div>
                        <div class="row">
                          <NodeLink id={node.id} />
                          <NodeBadges node={node} />
                          <ClientAccessBadge node={node.id} />
                        </div>
                        <small>
                          Leads {count(node.leaders)} of its {plural(node.replicas, 'partition')}
                          {node.state === 'up' && ` · ${compact(node.recordsPerSecond)} records/s`}
                        </small>
                      </div>
                      <FaultButtons faults={faults} node={node.id} />
                    </li>
                  ))}
                </ul>
                <LostRecords faults={faults} />
              </Card>
            </div>
            <PartitionMap overview={data} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

/** Findings are sampled, so the live counts also decide whether the cluster is called healthy. */
function Verdict({ overview }: { overview: Overview }) {
  const [isExpanded, setExpanded] = useState(false)
  const { data, error } = findings.value
  const list = withoutConsequences(data?.findings ?? [])
  const { underReplicated, underMinIsr, offline } = overview.counts
  const absent = overview.nodes.filter(({ state }) => state !== 'up')
  const isDegraded =
    absent.length + underReplicated + underMinIsr + offline > 0 ||
    overview.controller === null ||
    list.some(({ severity }) => severity === 'critical')
  const hasWarnings = list.some((one) => one.severity !== 'info' || one.kind === 'too-few-replicas')
  const verdict = hasWarnings
    ? 'The cluster is working, but has warnings'
    : 'The cluster is healthy'
  const undecided = data?.unknown ?? []
  const every = `Every partition${session.value?.isRestricted ? ' of your topics' : ''}`
  return (
    <>
      {isDegraded && (
        <Notice tone="warn" title="The cluster is degraded">
          {absent.map(({ id, state }) => `Node ${id} is ${state}. `)}
          {overview.controller === null && 'There is no controller. '}
          {underReplicated + underMinIsr + offline > 0 && 'Some partitions lack replicas. '}
          {overview.controller !== null && offline === 0 && `${every} still has a leader. `}
          <a href={href(['timeline'])}>See what happened</a>
        </Notice>
      )}
      {!isDegraded && (
        <Notice
          tone={hasWarnings ? 'warn' : 'good'}
          title={data && !error ? verdict : 'All nodes are up'}
        >
          <span class="muted">
            {every} has a leader, and its replicas are in sync.{' '}
            {error && `Findings are unavailable: ${error.message}`}
            {undecided.length > 0 && (
              <span title={undecided.map(({ kind, reason }) => `${kind}: ${reason}`).join('\n')}>
                The checks for trends, such as a filling disk, start once there is enough data.
              </span>
            )}
          </span>
        </Notice>
      )}
      <FindingList list={isExpanded ? list : list.slice(0, FINDINGS_SHOWN)} />
      {list.length > FINDINGS_SHOWN && (
        <button type="button" onClick={() => setExpanded(!isExpanded)}>
          {isExpanded ? 'Show fewer findings' : `Show all ${list.length} findings`}
        </button>
      )}
    </>
  )
}

function Totals({ overview }: { overview: Overview }) {
  const { nodes, counts, throughput, controller, unreachableNodes } = overview
  const up = nodes.filter(({ state }) => state === 'up').length
  const problems = [
    counts.offline > 0 && `${count(counts.offline)} offline`,
    counts.unresponsive > 0 && `${count(counts.unresponsive)} not responding`,
    counts.underMinIsr > 0 && `${count(counts.underMinIsr)} under min ISR`,
    counts.underReplicated > 0 && `${count(counts.underReplicated)} under-replicated`,
  ].filter(Boolean)
  // The counts of unhealthy partitions include internal ones, so the total must too.
  const internal = counts.internalPartitions > 0 && `${count(counts.internalPartitions)} internal`
  const isFailing = counts.offline + counts.underMinIsr > 0
  const { recordsPerSecond, bytesPerSecond, internalRecordsPerSecond, internalBytesPerSecond } =
    throughput
  const rateNote = (internalRate: string) => {
    if (unreachableNodes.length > 0) return `Without node ${unreachableNodes.join(', ')}`
    return internalRecordsPerSecond > 0 ? `Plus ${internalRate} internal` : 'Last 10 seconds'
  }
  return (
    <Stats>
      <Stat
        label="Nodes up"
        tone={up < nodes.length ? 'bad' : undefined}
        note={controller === null ? 'No controller' : `Node ${controller} is the controller`}
      >
        {up} of {nodes.length}
      </Stat>
      <Stat label="Topics" note={<a href={href(['topics'])}>Browse records</a>}>
        {count(counts.topics)}
      </Stat>
      <Stat
        label="Partitions"
        tone={isFailing ? 'bad' : problems.length > 0 ? 'warn' : undefined}
        note={[problems.join(', ') || 'All in sync', internal].filter(Boolean).join(' · ')}
      >
        {count(counts.partitions + counts.internalPartitions)}
      </Stat>
      <Stat label="Records in" note={rateNote(rate(internalRecordsPerSecond))}>
        {rate(own(recordsPerSecond, internalRecordsPerSecond))}
      </Stat>
      <Stat label="Bytes in" note={rateNote(byteRate(internalBytesPerSecond))}>
        {byteRate(own(bytesPerSecond, internalBytesPerSecond))}
      </Stat>
    </Stats>
  )
}
