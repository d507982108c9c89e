/**
 * A plan lists everything that a run does: its settings, clients and faults. It is generated from a
 * seed before the run, and can be saved, shrunk and run again. The seed in the plan still decides
 * the details, such as delays, chunk sizes and what survives a power loss.
 */
import type { SimRandom } from '../../../base/sim/random.ts'
import {
  ACT_NAMES,
  type ActName,
  type ActStep,
  makeActs,
  withinNodes,
} from '../faults/operator-actions.ts'
import { type StoreStep, withStore } from '../faults/store-steps.ts'
import type { Actor } from '../workloads/actors.ts'
import {
  makeActors,
  makeProducer,
  makeTopicRecreator,
  VOTERS_MIN,
} from '../workloads/make-clients.ts'
import { PACES, type Pace, type PaceName } from './paces.ts'
import type { Topic } from './topics.ts'

/** A node ID, or the node that has the given role when the fault begins. */
export type Target = number | 'controller' | 'leader' | 'coordinator'

export const FAULT_NAMES = [
  'kill',
  'kill-all',
  'power-loss',
  'power-loss-all',
  'restart',
  'rolling-restart',
  'pause',
  'stall',
  'slow-node',
  'sick-node',
  'no-descriptors',
  'low-memory',
  'upgrade',
  'wipe',
  'reset',
  'reset-all',
  'cut-client',
  'cut',
  'cut-one-way',
  'isolate',
  'isolate-one-way',
  'split',
  'bridge',
  'firewall',
  'clog',
  'bandwidth',
  'slow-links',
  'jitter',
  'loss',
  'slow-disk',
  'disk-full',
  'short-write',
  'write-error',
  'sync-error',
  'read-error',
  'flip',
  'misdirected-write',
  'stale-read',
  'bad-sector',
  'file-loss',
  'unreadable-ends',
  'store-damage',
  'store-error',
  'clock-jump',
  'clock-skew',
  'clock-strobe',
  'client-crash',
  'client-pause',
  'half-open',
  'late-replay',
  'slow-reader',
  'deaf-client',
  'churn',
] as const

export type FaultName = (typeof FAULT_NAMES)[number]

export interface FaultStep {
  readonly name: FaultName
  readonly atMs: number
  readonly forMs: number
  readonly target: Target
  /** A random number from 0 to 1, which the fault uses to pick a peer or an intensity. */
  readonly draw: number
}

export interface Plan {
  readonly seed: number
  readonly nodes: number
  /** Number of metadata voters; the other nodes are only brokers. Default: all nodes. */
  readonly voters?: number
  /** Number of racks. If set, consumers fetch from a replica in their own rack (KIP-392). */
  readonly racks?: number
  /** Initial number of log directories on each node. Default: 1. */
  readonly disks?: number
  /** Whether the metadata log has its own directory. */
  readonly hasMetadataDisk?: boolean
  /** Whether file systems are case-insensitive, as on macOS. */
  readonly ignoresCase?: boolean
  readonly maybeProbability: number
  /** The longest job of a worker thread, if the nodes have any. */
  readonly workerDelayMs?: number
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number
  readonly settings: Readonly<Record<string, string>>
  /** The settings in which the nodes differ, in the order of their IDs. */
  readonly nodeSettings?: readonly Readonly<Record<string, string>>[] | undefined
  /** The lasting distance of each node. A link has the longer round trip of its two ends. */
  readonly roundTripsMs?: readonly number[] | undefined
  readonly latency: 'near' | 'typical' | 'far'
  readonly disk: 'fast' | 'typical' | 'slow'
  readonly topics: readonly Topic[]
  readonly actors: readonly Actor[]
  readonly faults: readonly FaultStep[]
  /** The operator's actions, if the run has an operator. */
  readonly acts?: readonly ActStep[]
  /** Present if the cluster has an object store. */
  readonly storeSteps?: readonly StoreStep[]
  /** Length of the safety phase, in which faults are injected. */
  readonly safetyMs: number
  /** Whether some nodes stay broken during the liveness phase. See liveness-core.ts. */
  readonly isCoreOnly: boolean
  /** How long the load continues after the cluster has had time to recover. */
  readonly livenessMs: number
}

export interface PlanOptions {
  /** Number of nodes. Default: chosen by the seed. */
  readonly nodes?: number
  /** Virtual time during which faults are injected. Default: chosen by the seed. */
  readonly safetyMs?: number
  /** How long the load continues after the cluster has had time to recover. */
  readonly livenessMs?: number
  /** Restricts the run to these faults. */
  readonly faults?: readonly FaultName[]
  /** Restricts the operator, if there is one, to these actions. */
  readonly acts?: readonly ActName[]
  /** Default: `crowded`. */
  readonly pace?: PaceName
}

/** Faults that destroy data, which only another replica can restore. */
export const DESTRUCTIVE_FAULTS: ReadonlySet<FaultName> = new Set<FaultName>([
  'wipe',
  'flip',
  'misdirected-write',
  'stale-read',
  'bad-sector',
  'file-loss',
  'unreadable-ends',
])

/** Damages every node's disk, so recovery needs all nodes and tolerates no other damage. */
const ALL_DISKS: FaultName = 'unreadable-ends'

const NEEDS_SEVERAL_NODES: ReadonlySet<FaultName> = new Set<FaultName>([
  ...DESTRUCTIVE_FAULTS,
  'bridge',
  'firewall',
  'cut',
  'cut-one-way',
  'isolate',
  'isolate-one-way',
  'split',
  'rolling-restart',
  'upgrade',
])

/** Faults that make nodes disagree about the age of a record. */
const CLOCKS: ReadonlySet<FaultName> = new Set<FaultName>([
  'clock-jump',
  'clock-skew',
  'clock-strobe',
])

const HOUR_MS = 3_600_000
const WEEK_MS = 7 * 24 * HOUR_MS

const TARGETS: readonly Target[] = ['controller', 'leader', 'coordinator']

/** Generates the plan for a seed. */
export function makePlan(seed: number, random: SimRandom, options: PlanOptions = {}): Plan {
  const pace: Pace = PACES[options.pace ?? 'crowded']
  const swarm = random.split('swarm')
  const nodes = options.nodes ?? swarm.pick(pace.nodes)
  const [safetyMin, safetyMax] = pace.safetyMs
  const safetyMs = options.safetyMs ?? swarm.between(safetyMin / 1000, safetyMax / 1000) * 1000
  const logs = makeTopics(random.split('topics'), nodes, pace)
  const tables = makeTables(random.split('tables'), pace)
  const topics = [...logs, ...tables]
  const layout = makeLayout(random.split('layout'), nodes)
  const only = options.faults
  const faults = makeFaults(random.split('faults'), { nodes, safetyMs, only, pace })
  const alike: Plan = {
    seed,
    nodes,
    ...layout,
    maybeProbability: swarm.pick([0, 0, 0.01, 0.1]) / pace.rarity,
    workerDelayMs: random.split('workers').pick([0, 5, 100]),
    sizeDivisor: random.split('sizes').pick([1, 64]),
    settings: {
      ...makeSettings(random.split('settings'), nodes),
      ...(pace.scrubsSeldom ? { 'log.scrub.interval.ms': `${scrubIntervalMs(faults)}` } : {}),
    },
    latency: swarm.pick(['near', 'typical', 'typical', 'far']),
    disk: swarm.pick(['fast', 'typical', 'typical', 'slow']),
    topics,
    actors: makeActors(random, {
      logs,
      tables,
      nodes,
      racks: layout.racks,
      pace,
      areClocksRight: !faults.some(({ name }) => CLOCKS.has(name)),
    }),
    faults,
    safetyMs,
    isCoreOnly: nodes > 2 && swarm.chance(0.3) && !faults.some(({ name }) => name === ALL_DISKS),
    livenessMs: options.livenessMs ?? 8000,
  }
  const plan = withUnequalNodes(alike, random.split('unequal'))
  if (pace.hasStore) return withStore(plan, random.split('store'))
  if (!pace.isOperated) return plan
  return withOperator(plan, random.split('operator'), options.acts ?? ACT_NAMES)
}

/** Session timeouts, each with a heartbeat interval that suits it. */
const SESSIONS = [
  ['1200', '200'],
  ['1200', '200'],
  ['800', '100'],
  ['3000', '500'],
  ['6000', '2000'],
] as const

function withUnequalNodes(plan: Plan, random: SimRandom): Plan {
  if (plan.nodes === 1) return plan
  const forEachNode = <T>(draw: () => T) => Array.from({ length: plan.nodes }, draw)
  const roundTripsMs = forEachNode(() => random.pick([0, 2, 2, 10, 30, 80]))
  const nodeSettings = forEachNode(() => {
    const [timeoutMs, heartbeatMs] = random.pick(SESSIONS)
    return {
      'broker.session.timeout.ms': timeoutMs,
      'broker.heartbeat.interval.ms': heartbeatMs,
      ...(random.chance(0.3) && { 'replica.lag.time.max.ms': random.pick(['2000', '10000']) }),
    }
  })
  // The successor of a removed leader waits for the longest lease (decision 4), and a reassignment
  // can end long after the faults. A producer that does not retry must outwait that lease.
  const leaseMs = Math.max(...nodeSettings.map((one) => Number(one['broker.session.timeout.ms'])))
  const actors = plan.actors.map((actor) => {
    const { spec } = actor
    if (spec.kind !== 'plain-producer') return actor
    return { ...actor, spec: { ...spec, timeoutMs: Math.max(spec.timeoutMs, leaseMs + 800) } }
  })
  return {
    ...plan,
    // The latency `far` would add to the distances, and take them beyond what is supported.
    ...(random.chance(0.5) && plan.latency !== 'far' && { roundTripsMs }),
    ...(random.chance(0.3) && { nodeSettings, actors }),
  }
}

/** A topic name that collides with `t0` on a case-insensitive file system. */
const TWIN = 'T0'

/** Extends a plan with operator actions, and with the disks and topics that they need. */
function withOperator(plan: Plan, random: SimRandom, names: readonly ActName[]): Plan {
  const { nodes, safetyMs, settings } = plan
  const expendable: Topic[] = random.chance(0.4)
    ? [{ name: 'x0', partitions: 1, configs: {}, mayLose: true }]
    : []
  const topics = [...plan.topics, ...expendable]
  const writers = expendable.map(({ name: topic, partitions }, index): Actor => {
    const spec = makeProducer(random, { topic, partitions, timeoutMs: 2000 })
    return { id: `x${index + 1}`, fromMs: random.below(2000), spec }
  })
  const remakers = random.chance(0.3)
    ? [makeTopicRecreator(random, { id: 'r9', topic: TWIN, nodes })]
    : []
  return {
    ...plan,
    settings: { ...settings, 'min.insync.replicas': random.pick(['1', '1', '2']) },
    topics,
    actors: [...plan.actors, ...writers, ...remakers],
    disks: random.pick([1, 1, 2, 3]),
    hasMetadataDisk: random.chance(0.3),
    ignoresCase: random.chance(0.3),
    acts: makeActs(random.split('acts'), { nodes, topics, safetyMs, names }),
    isCoreOnly: false,
  }
}

function makeLayout(random: SimRandom, nodes: number): Pick<Plan, 'voters' | 'racks'> {
  return {
    ...(nodes > VOTERS_MIN && random.chance(0.4) ? { voters: VOTERS_MIN } : {}),
    ...(nodes > 2 && random.chance(0.3) ? { racks: random.pick([2, 3]) } : {}),
  }
}

function scrubIntervalMs(faults: readonly FaultStep[]): number {
  return faults.some(({ name }) => DESTRUCTIVE_FAULTS.has(name)) ? HOUR_MS / 6 : HOUR_MS
}

/** Reduces a plan to its first `nodes` nodes, dropping whatever needs more. */
export function withFewerNodes(plan: Plan, nodes: number): Plan {
  const isThere = ({ name, target }: FaultStep) =>
    (typeof target !== 'number' || target <= nodes) && (nodes > 2 || !NEEDS_SEVERAL_NODES.has(name))
  const actors = plan.actors.flatMap((actor): Actor[] => {
    const { spec } = actor
    if (spec.kind === 'elector' && nodes <= spec.votersMin) return []
    if (spec.kind === 'tuner' || spec.kind === 'remaker' || spec.kind === 'transactor') {
      return [{ ...actor, spec: { ...spec, replicas: Math.min(spec.replicas, nodes) } }]
    }
    if (spec.kind !== 'mover') return [actor]
    return spec.replicas <= nodes ? [{ ...actor, spec: { ...spec, nodes } }] : []
  })
  const settings = nodes > 2 ? plan.settings : { ...plan.settings, 'min.insync.replicas': '1' }
  const isCoreOnly = plan.isCoreOnly && nodes > 2
  const voters = plan.voters === undefined ? {} : { voters: Math.min(plan.voters, nodes) }
  return {
    ...plan,
    nodes,
    ...voters,
    settings,
    isCoreOnly,
    actors,
    faults: plan.faults.filter(isThere),
    ...(plan.acts === undefined ? {} : { acts: withinNodes(plan.acts, nodes) }),
  }
}

function makeSettings(random: SimRandom, nodes: number): Record<string, string> {
  return {
    'min.insync.replicas': nodes > 2 ? '2' : '1',
    'offsets.topic.num.partitions': random.pick(['1', '3']),
    'group.min.session.timeout.ms': '500',
    'log.retention.check.interval.ms': random.pick(['1000', '300000']),
    'log.segment.delete.delay.ms': random.pick(['0', '60000']),
    'log.cleaner.backoff.ms': random.pick(['500', '3000']),
    ...(random.chance(0.5) ? { 'replica.lag.time.max.ms': random.pick(['2000', '10000']) } : {}),
    'leader.imbalance.check.interval.seconds': random.pick(['2', '300']),
    'offsets.table.min.bytes': random.pick(['0', '0', '5000', '16777216']),
    ...(random.chance(0.1) ? { 'log.journal.enable': 'false' } : {}),
  }
}

function makeTopics(random: SimRandom, nodes: number, pace: Pace): Topic[] {
  const { gapFactor, topicsMax } = pace
  return Array.from({ length: 1 + random.below(topicsMax) }, (_, index) => ({
    name: `t${index}`,
    partitions: 1 + random.below(nodes > 1 ? 4 : 3),
    configs: {
      ...(random.chance(0.5) ? { 'segment.bytes': random.pick(['1048576', '1100000']) } : {}),
      ...(random.chance(0.3) ? { 'segment.ms': `${random.pick([1000, 5000]) * gapFactor}` } : {}),
      ...(random.chance(0.2) ? { 'message.timestamp.type': 'LogAppendTime' } : {}),
      ...(random.chance(0.2) ? { 'compression.type': random.pick(['gzip', 'lz4', 'zstd']) } : {}),
      ...(random.chance(0.3) ? { 'index.interval.bytes': '128' } : {}),
    },
  }))
}

/**
 * Generates the plan's compacted topic, if it gets one. The topic's segments roll quickly, because
 * the cleaner never compacts the active segment.
 */
function makeTables(random: SimRandom, { gapFactor }: Pace): Topic[] {
  if (!random.chance(0.4)) return []
  const configs = {
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': random.pick(['0.01', '0.5']),
    'segment.ms': `${random.pick([500, 3000]) * gapFactor}`,
    'delete.retention.ms': random.pick(['1000', `${WEEK_MS}`]),
  }
  return [{ name: 'k0', partitions: 1 + random.below(2), configs }]
}

function makeFaults(
  random: SimRandom,
  options: {
    readonly nodes: number
    readonly safetyMs: number
    readonly only: readonly FaultName[] | undefined
    readonly pace: Pace
  },
): FaultStep[] {
  const { nodes, safetyMs, only, pace } = options
  const possible = (only ?? FAULT_NAMES).filter((name) => {
    if (pace.isOperated && DESTRUCTIVE_FAULTS.has(name)) return false
    return nodes > 2 || !NEEDS_SEVERAL_NODES.has(name)
  })
  // Swarm testing: a few fault kinds per run find more bugs than all kinds together. If the user
  // has listed the faults, the list is already short, so each fault is more likely to be kept.
  const chance = only === undefined ? 0.25 : 0.5
  const kinds = possible.filter((name) => name !== ALL_DISKS && random.chance(chance))
  const isAlone = possible.includes(ALL_DISKS) && !kinds.some((one) => DESTRUCTIVE_FAULTS.has(one))
  if (isAlone && random.split(ALL_DISKS).chance(0.75)) kinds.push(ALL_DISKS)
  if (kinds.length === 0 && possible.length > 0) kinds.push(random.pick(possible))
  while (kinds.length > pace.kindsMax) kinds.splice(random.below(kinds.length), 1)
  const meanGapMs = random.pick([300, 1000, 3000, 8000]) * pace.gapFactor
  // The other destructive faults hit only one node's disk, so the others hold an intact copy.
  const victim = 1 + random.below(nodes)
  const faults: FaultStep[] = []
  let atMs = 0
  for (;;) {
    atMs += Math.ceil(-Math.log(1 - random.unit()) * meanGapMs)
    if (atMs >= safetyMs || kinds.length === 0) return faults
    const name = random.pick(kinds)
    const target = random.chance(0.4) ? random.pick(TARGETS) : 1 + random.below(nodes)
    faults.push({
      name,
      atMs,
      forMs: Math.ceil(
        -Math.log(1 - random.unit()) * random.pick([100, 1000, 4000]) * pace.faultFactor,
      ),
      target: DESTRUCTIVE_FAULTS.has(name) ? victim : target,
      draw: random.unit(),
    })
  }
}
