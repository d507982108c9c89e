/** Is anything wrong? Findings, throughput, nodes and the placement of partitions. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { Overview } from '../../api/cluster.ts'
import { type Resource, refresh, useStream } from '../api/hooks.ts'
import { session } from '../api/session.ts'
import { byteRate, compact, count, plural, rate } from '../format.ts'
import { href } from '../route.ts'
import { Chart } from '../ui/chart.tsx'
import { NodeBadges } from '../ui/cluster.tsx'
import { ClientAccessBadge, FindingList, findings, rowsOf } from '../ui/findings.tsx'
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

const TONES = { healthy: 'good', warning: 'warn', degraded: 'warn' } as const

function Verdict({ overview }: { overview: Overview }) {
  const [isExpanded, setExpanded] = useState(false)
  const { data, error, receivedAtMs = 0 } = findings.value
  const { nodes, counts, controller } = overview
  const absent = nodes.filter(({ state }) => state !== 'up')
  const lacking = counts.underReplicated + counts.underMinIsr + counts.offline
  // The stream shows a change sooner than the next poll of the findings would.
  const changedAtMs = useMemo(Date.now, [absent.length, lacking > 0, controller === null])
  useEffect(refresh, [changedAtMs])
  if (error) return <Notice tone="warn">Findings are unavailable: {error.message}</Notice>
  if (data === undefined) return null
  const { status, summary, isComplete } = data.verdict
  const verdict =
    status === 'healthy' && !isComplete ? 'No problems found' : `The cluster is ${summary}`
  const [tone, title] =
    status !== 'degraded' && receivedAtMs < changedAtMs
      ? ['info' as const, 'Checking the cluster']
      : [TONES[status], verdict]
  const rows = rowsOf(data.findings)
  const every = `Every partition${session.value?.isRestricted ? ' of your topics' : ''}`
  const undecided = data.unknown.map(({ kind, reason }) => `${kind}: ${reason}`).join('\n')
  return (
    <>
      <Notice tone={tone} title={title}>
        {absent.map(
          ({ id, state, status }) => `Node ${id} is ${status === 'fenced' ? status : state}. `,
        )}
        {controller === null && 'There is no controller. '}
        {lacking > 0 && 'Some partitions lack replicas. '}
        {controller !== null && counts.offline === 0 && `${every} has a leader. `}
        {status === 'healthy' &&
          rows.some(([one]) => one!.severity !== 'info') &&
          'Some applications need attention. '}
        {status === 'degraded' && <a href={href(['timeline'])}>See what happened</a>}
        {status !== 'degraded' && undecided !== '' && (
          <span class="muted" title={undecided}>
            The checks for trends, such as a filling disk, start once there is enough data.
          </span>
        )}
      </Notice>
      <FindingList rows={isExpanded ? rows : rows.slice(0, FINDINGS_SHOWN)} />
      {rows.length > FINDINGS_SHOWN && (
        <button type="button" onClick={() => setExpanded(!isExpanded)}>
          {isExpanded ? 'Show fewer findings' : `Show all ${rows.length} findings`}
        </button>
      )}
    </>
  )
}

function Totals({ overview }: { overview: Overview }) {
  const { nodes, counts, throughput, controller, unreachableNodes } = overview
  const up = nodes.filter(({ state }) => state === 'up').length
  // As in the gauges, a partition that is under min ISR is under-replicated too.
  const underReplicated = counts.underReplicated + counts.underMinIsr
  const problems = [
    counts.offline > 0 && `${count(counts.offline)} offline`,
    counts.unresponsive > 0 && `${count(counts.unresponsive)} not responding`,
    counts.underMinIsr > 0 && `${count(counts.underMinIsr)} under min ISR`,
    underReplicated > 0 && `${count(underReplicated)} under-replicated`,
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
