/** Elements that show the state of partitions, nodes and groups on several pages. */
import type { NodeSummary, PartitionHealth } from '../../api/cluster.ts'
import type { Subject } from '../../api/diagnosis.ts'
import type { GroupSummary } from '../../api/groups.ts'
import { href } from '../route.ts'
import { Badge, nodeColour, recordHref, Text, type Tone } from './text.tsx'

export const HEALTH: Readonly<Record<PartitionHealth, readonly [Tone, string]>> = {
  healthy: ['good', 'Healthy'],
  'under-replicated': ['warn', 'Under-replicated'],
  'under-min-isr': ['bad', 'Under min ISR'],
  unresponsive: ['warn', 'Not responding'],
  offline: ['bad', 'Offline'],
}

export function HealthBadge({ health }: { health: PartitionHealth }) {
  const [tone, label] = HEALTH[health]
  return <Badge tone={tone}>{label}</Badge>
}

const NODE_STATES: Readonly<Record<NodeSummary['state'], readonly [Tone, string]>> = {
  up: ['good', 'Up'],
  unreachable: ['warn', 'Not responding'],
  stopping: ['warn', 'Stopping'],
  down: ['bad', 'Down'],
}

const SLOW_CAUSES = { disk: 'Slow disk', link: 'Network fault', cpu: 'Slow CPU' } as const

export function NodeBadges({ node }: { node: NodeSummary }) {
  const [tone, label] = NODE_STATES[node.state]
  return (
    <>
      <Badge tone={tone}>{node.status === 'fenced' ? 'Fenced' : label}</Badge>
      {node.slowCause && <Badge tone="warn">{SLOW_CAUSES[node.slowCause]}</Badge>}
      {node.isController && <Badge>Controller</Badge>}
    </>
  )
}

const GROUP_TONES: Readonly<Record<string, Tone>> = { Stable: 'good', Empty: 'plain', Dead: 'bad' }

type StatedGroup = Pick<GroupSummary, 'state' | 'type' | 'topics' | 'lag' | 'pausedQueues'>

export function pausedText({ pausedQueues = [], topics }: StatedGroup): string {
  if (pausedQueues.length >= topics.length) return 'Paused'
  return `${pausedQueues.length} of ${topics.length} queues paused: ${pausedQueues.join(', ')}`
}

/** Kafka's states describe only the members, so they would mislead about the jobs of a queue. */
export function GroupState({ of: group }: { of: StatedGroup }) {
  const { state, type, lag, pausedQueues = [] } = group
  const isPaused = pausedQueues.length > 0
  const lacksWorkers = type === 'share' && state === 'Empty'
  if (!isPaused && !lacksWorkers) return <Badge tone={GROUP_TONES[state] ?? 'warn'}>{state}</Badge>
  const parts = [isPaused && pausedText(group), lacksWorkers && 'No workers']
  return (
    <Badge tone={isPaused || lag !== '0' ? 'warn' : 'plain'}>
      <Text value={parts.filter(Boolean).join(' · ')} />
    </Badge>
  )
}

interface Placement {
  readonly leader: number | null
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
}

/** The leader is filled, and a replica that is out of sync is struck through. */
export function Replicas({ of }: { of: Placement }) {
  return (
    <span class="replicas">
      {of.replicas.map((id) => {
        const role = id === of.leader ? 'leader' : of.isr.includes(id) ? 'in-sync' : 'out-of-sync'
        const label = `Node ${id}: ${role.replaceAll('-', ' ')}`
        return (
          <span
            key={id}
            class={`replica ${role} ${nodeColour(id)}`}
            role="img"
            aria-label={label}
            title={label}
          >
            {id}
          </span>
        )
      })}
    </span>
  )
}

/** Links to each resource that a finding or an event concerns. */
export function SubjectLinks({ subject }: { subject: Subject }) {
  const { node, topic, partition, offset, group, transactionalId } = subject
  const links: [kind: string, name: string, href: string][] = []
  if (group !== undefined) links.push(['Group', group, href(['groups', group])])
  if (topic !== undefined) {
    links.push(['Topic', topic, href(['topics', topic, 'partitions'])])
    if (partition !== undefined && offset !== undefined) {
      links.push(['Record', `${partition}@${offset}`, recordHref(topic, partition, offset)])
    }
  }
  if (transactionalId !== undefined) {
    links.push(['Transaction', transactionalId, href(['transactions'], { q: transactionalId })])
  }
  if (node !== undefined) links.push(['Node', String(node), href(['nodes', node])])
  return (
    <>
      {links.map(([kind, name, target]) => (
        <a key={kind} class="chip" href={target}>
          {kind} <Text value={name} />
        </a>
      ))}
    </>
  )
}
