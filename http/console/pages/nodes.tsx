/** Can I restart this node? The nodes, their disks and latency, the quorum and reassignments. */

import type { NodeDetail, Nodes } from '../../api/cluster.ts'
import { useResource } from '../api/hooks.ts'
import { byteRate, bytes, count, duration, plural, rate, UNKNOWN } from '../format.ts'
import { href } from '../route.ts'
import { ChangeButton } from '../ui/change.tsx'
import { HealthBadge, NodeBadges } from '../ui/cluster.tsx'
import { ClientAccessBadge, FindingsAbout } from '../ui/findings.tsx'
import { Card, Empty, Facts, Meter, Notice, Page, Stat, Stats } from '../ui/layout.tsx'
import { Freshness, isLive, Loaded } from '../ui/resource.tsx'
import { PagedTable, Table } from '../ui/table.tsx'
import { Ago, NodeLink, Prose, Text, TopicLink } from '../ui/text.tsx'
import { Backups } from './backups.tsx'
import { FaultButtons, LostRecords, useFaults } from './faults.tsx'
import { RebalanceDialog, RebalanceProgress } from './rebalance.tsx'

/** The fraction of used disk space above which the meter warns. */
const DISK_WARNING = 0.85

const RESTART = {
  safe: ['good', 'Safe to restart'],
  unsafe: ['warn', 'Not safe to restart'],
  down: ['bad', 'Not running'],
} as const

export function NodesPage() {
  const resource = useResource('nodes', {})
  const faults = useFaults()
  const actions = (
    <>
      <Freshness of={resource} />
      <ChangeButton label="Rebalance" dialog={<RebalanceDialog />} />
    </>
  )
  return (
    <Page hasTotals title="Nodes" actions={actions}>
      <Loaded resource={resource}>
        {({ nodes, quorum, reassignments, ...progress }) => (
          <>
            <RebalanceProgress {...progress} />
            <LostRecords faults={faults} />
            <div class="node-cards">
              {nodes.map((node) => (
                <section
                  key={node.id}
                  class="card card-body stack"
                  aria-label={`Node ${node.id}`}
                  data-row
                >
                  <div class="row">
                    <h2>
                      <NodeLink id={node.id} />
                    </h2>
                    <NodeBadges node={node} />
                    <ClientAccessBadge node={node.id} />
                  </div>
                  <Restart node={node} isCurrent={isLive(resource)} />
                  <NodeFacts node={node} />
                  {node.disks.map((disk) => (
                    <Disk key={disk.directory} disk={disk} />
                  ))}
                  <FaultButtons faults={faults} node={node.id} />
                </section>
              ))}
            </div>
            <div class="columns">
              <Quorum quorum={quorum} nodes={nodes} />
              <Reassignments reassignments={reassignments} />
            </div>
            <Backups />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Restart({
  node: { restart, status },
  isCurrent,
}: {
  node: NodeDetail
  isCurrent: boolean
}) {
  if (!isCurrent && restart.verdict === 'safe') {
    return (
      <Notice tone="warn" title="Unknown whether a restart is safe">
        The state of the cluster on this page is out of date.
      </Notice>
    )
  }
  const [tone, title] = RESTART[restart.verdict]
  return (
    <Notice tone={tone} title={status === 'fenced' ? 'Running, but serves no clients' : title}>
      {restart.reasons.map((reason) => (
        <p key={reason}>
          <Prose text={reason} />
        </p>
      ))}
    </Notice>
  )
}

function NodeFacts({ node }: { node: NodeDetail }) {
  const roles = [node.isBroker && 'Broker', node.isVoter && 'Voter'].filter(Boolean)
  return (
    <Facts
      of={{
        Address: <Text value={node.address ?? UNKNOWN} />,
        Roles: roles.join(', '),
        Rack: node.rack === null ? undefined : <Text value={node.rack} />,
        Leads: `${count(node.leaders)} of ${plural(node.replicas, 'partition')}`,
        Started: node.startedAtMs === null ? UNKNOWN : <Ago ms={node.startedAtMs} />,
        Version: node.version ?? UNKNOWN,
      }}
    />
  )
}

function Disk({ disk }: { disk: NodeDetail['disks'][number] }) {
  const { directory, totalBytes, freeBytes, logBytes, error } = disk
  const used = totalBytes && freeBytes ? 1 - Number(freeBytes) / Number(totalBytes) : undefined
  return (
    <div class="disk">
      <code>
        <Text value={directory} />
      </code>
      {used !== undefined && (
        <Meter fraction={used} tone={used > DISK_WARNING ? 'warn' : 'plain'} />
      )}
      <small>
        {bytes(freeBytes)} of {bytes(totalBytes)} free · {bytes(logBytes)} of logs
      </small>
      {error !== null && (
        <Notice tone="bad">
          <Text value={error} />
        </Notice>
      )}
    </div>
  )
}

function Quorum({ quorum, nodes }: Pick<Nodes, 'quorum' | 'nodes'>) {
  if (quorum === null && nodes.some(({ isController }) => isController)) {
    return (
      <Card title="Metadata quorum">
        <Notice tone="warn" title="The state of the quorum is unknown">
          Its last known leader did not respond.
        </Notice>
      </Card>
    )
  }
  if (quorum === null) {
    return (
      <Card title="Metadata quorum">
        <Notice tone="bad" title="The quorum has no leader">
          Topics and partition leaders cannot change until a majority of the voters is running.
        </Notice>
      </Card>
    )
  }
  const position = `Epoch ${quorum.epoch} · High watermark ${count(quorum.highWatermark)}`
  return (
    <Card title="Metadata quorum" aside={position} isFlush>
      <Table
        label="Voters"
        rows={quorum.voters}
        keyOf={({ id }) => id}
        columns={[
          { label: 'Voter', cell: ({ id }) => <NodeLink id={id} /> },
          { label: 'Role', cell: ({ id }) => (id === quorum.leader ? 'Leader' : 'Follower') },
          { label: 'Lag in records', class: 'number', cell: ({ lag }) => count(lag) },
        ]}
      />
    </Card>
  )
}

function Partition({ topic, partition }: { topic: string; partition: number }) {
  return (
    <>
      <TopicLink name={topic} /> <span class="muted">· {partition}</span>
    </>
  )
}

function Reassignments({ reassignments }: Pick<Nodes, 'reassignments'>) {
  const ids = (list: readonly number[]) => list.join(', ') || UNKNOWN
  return (
    <Card title="Reassignments" isFlush>
      <PagedTable
        label="Reassignments"
        rows={reassignments}
        keyOf={({ topic, partition }) => `${topic} ${partition}`}
        columns={[
          { label: 'Partition', class: 'wide', cell: Partition },
          { label: 'Replicas', cell: ({ replicas }) => ids(replicas) },
          { label: 'Adding', cell: ({ adding }) => ids(adding) },
          { label: 'Removing', cell: ({ removing }) => ids(removing) },
        ]}
        empty={<Empty icon="transactions" title="No partition is being reassigned" />}
      />
    </Card>
  )
}

export function NodePage({ id }: { id: string }) {
  const resource = useResource('nodes', {})
  const faults = useFaults()
  const node = resource.data?.nodes.find((one) => String(one.id) === id)
  const actions = node && (
    <>
      <Freshness of={resource} />
      <FaultButtons faults={faults} node={node.id} />
      <a class="button" href={href(['timeline'], { node: id })}>
        Timeline
      </a>
    </>
  )
  return (
    <Page
      hasTotals
      title={`Node ${id}`}
      parents={[['Nodes', href(['nodes'])]]}
      badges={node && <NodeBadges node={node} />}
      actions={actions}
    >
      <Loaded resource={resource}>
        {() =>
          node ? (
            <NodeDetails node={node} isCurrent={isLive(resource)} />
          ) : (
            <Empty icon="nodes" title="No node has this ID" />
          )
        }
      </Loaded>
    </Page>
  )
}

function NodeDetails({ node, isCurrent }: { node: NodeDetail; isCurrent: boolean }) {
  const { affected, affectedCount } = node.restart
  return (
    <>
      <FindingsAbout matches={({ subject }) => subject.node === node.id} />
      <Restart node={node} isCurrent={isCurrent} />
      <Stats>
        <Stat label="Partitions led">{count(node.leaders)}</Stat>
        <Stat label="Records in">{rate(node.recordsPerSecond)}</Stat>
        <Stat label="Bytes in">{byteRate(node.bytesPerSecond)}</Stat>
        <Stat label="Round trip">{duration(node.roundTripMs)}</Stat>
      </Stats>
      {affected.length > 0 && (
        <Card
          title="If it stops now"
          aside={
            (affected.length < affectedCount ? `${affected.length} of ` : '') +
            plural(affectedCount, 'partition')
          }
          isFlush
        >
          <PagedTable
            label="Affected partitions"
            rows={affected}
            keyOf={({ topic, partition }) => `${topic} ${partition}`}
            columns={[
              { label: 'Partition', class: 'wide', cell: Partition },
              { label: 'Would be', cell: ({ effect }) => <HealthBadge health={effect} /> },
            ]}
          />
        </Card>
      )}
      <div class="columns">
        <Card title="Details and disks">
          <div class="stack">
            <NodeFacts node={node} />
            {node.disks.map((disk) => (
              <Disk key={disk.directory} disk={disk} />
            ))}
          </div>
        </Card>
        <Card title="Request latency" aside="Since the node started" isFlush>
          <Table
            label="Request latency"
            rows={node.latency}
            keyOf={({ api }) => api}
            columns={[
              { label: 'API', cell: ({ api }) => api },
              { label: 'Requests', class: 'number', cell: ({ requests }) => count(requests) },
              { label: 'Median', class: 'number', cell: ({ p50Ms }) => duration(p50Ms) },
              { label: 'p99', class: 'number', cell: ({ p99Ms }) => duration(p99Ms) },
            ]}
            empty={<Empty icon="overview" title="No measurements" />}
          />
        </Card>
      </div>
    </>
  )
}
