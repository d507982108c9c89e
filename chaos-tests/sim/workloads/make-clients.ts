/**
 * Generates the clients of a plan. Each kind of client uses its own random stream, so adding a kind
 * does not change the others.
 */
import type { SimRandom } from '../../../base/sim/random.ts'
import type { Pace } from '../runner/paces.ts'
import type { Topic } from '../runner/topics.ts'
import { type Actor, type ActorSpec, groupOf } from './actors.ts'
import { SEGMENT_MS, type TunerSpec } from './config-changers.ts'
import type { MonitorSpec } from './lag-monitors.ts'
import type { BookmarkerSpec } from './offset-committers.ts'
import type { PlainProducerSpec } from './plain-producers.ts'
import type { ProducerSpec } from './producers.ts'
import type { SubscriberSpec } from './subscribers.ts'
import type { TopicRecreatorSpec } from './topic-recreators.ts'
import type { TransactorSpec } from './transactional-producers.ts'

/** Time within which a metadata change reaches every healthy node. */
const STALE_MS = 5000
/** Typical duration of a request. */
const REQUEST_MS = 15
/** With at least this many voters, the quorum survives the loss of one disk. */
export const VOTERS_MIN = 3

export interface ClusterShape {
  readonly logs: readonly Topic[]
  readonly tables: readonly Topic[]
  readonly nodes: number
  readonly racks: number | undefined
  /** True if the run has no clock faults, so that nodes agree on the age of a record. */
  readonly areClocksRight: boolean
  readonly pace: Pace
}

export function makeActors(random: SimRandom, shape: ClusterShape): Actor[] {
  const { logs, tables, nodes, pace } = shape
  const requestsPerSecondMax = random.split('pace').pick(pace.requestsPerSecondMax)
  const dataClients = inRacks(makeDataClients(random.split('actors'), logs, nodes), shape.racks)
  const actors = [
    ...throttled(requestsPerSecondMax, [
      ...dataClients,
      ...makeMonitors(random.split('monitors'), dataClients),
      ...makeBookmarkers(random.split('bookmarkers')),
      ...makeTopicRecreators(random.split('remakers'), nodes),
      ...makeTableActors(random.split('table actors'), tables),
    ]),
    ...withScaledPauses(pace.gapFactor, [
      ...makeOperators(random.split('operators'), [...logs, ...tables], nodes),
      ...makeTuners(random.split('tuners'), shape),
    ]),
  ]
  // Always keep the first client, which is a producer.
  const few = random.split('few')
  while (actors.length > pace.clientsMax) actors.splice(1 + few.below(actors.length - 1), 1)
  const subscribers = makeSubscribers(random.split('subscribers'), logs, pace)
  return [
    ...actors,
    ...makeTransactors(random.split('transactors'), nodes, pace),
    ...subscribers,
    ...makeMonitors(random.split('subscriber monitors'), subscribers, 'sm'),
  ]
}

/** May add applications that consume one topic with `odradek/client`. */
function makeSubscribers(random: SimRandom, logs: readonly Topic[], pace: Pace): Actor[] {
  // They fetch continuously, which would slow down the runs that span hours.
  if (pace.gapFactor > 1 || !random.chance(0.5)) return []
  const { name: topic } = random.pick(logs)
  const classic = random.pick([{}, { sessionTimeoutMs: 3000 }, { sessionTimeoutMs: 6000 }])
  const members = 1 + random.below(3)
  return Array.from({ length: members + random.below(2) }, (_, index): Actor => {
    const spec: SubscriberSpec = {
      kind: 'subscriber',
      topic,
      ...(index < members && { group: `s-${topic}`, ...classic }),
      concurrency: random.pick([1, 4]),
      batch: random.pick([3, 500]),
      pauseMs: random.pick([20, 1000]),
      lifeMs: random.pick([10_000, 600_000]),
      timeoutMs: random.pick([2000, 5000]),
    }
    return { id: `s${index + 1}`, fromMs: random.below(2000), spec }
  })
}

function inRacks(actors: readonly Actor[], racks: number | undefined): readonly Actor[] {
  if (racks === undefined) return actors
  return actors.map((actor, index) => {
    const { spec } = actor
    return spec.kind === 'reader'
      ? { ...actor, spec: { ...spec, rack: rackOf(index, racks) } }
      : actor
  })
}

export const rackOf = (index: number, racks: number): string => `rack-${index % racks}`

function makeTableActors(random: SimRandom, tables: readonly Topic[]): Actor[] {
  return tables.flatMap(({ name: topic, partitions, configs }) => {
    const common = { topic, partitions, timeoutMs: random.pick([1000, 5000]) }
    const putters = Array.from(
      { length: 1 + random.below(3) },
      (): ActorSpec => ({
        kind: 'putter',
        ...common,
        keys: random.pick([2, 10, 40]),
        batchMax: random.pick([1, 5]),
        paddingMax: random.pick([0, 100]),
        deletionChance: random.pick([0.05, 0.3]),
        pauseMs: random.pick([100, 500]),
        deliveryTimeoutMs: random.pick([2000, 60_000]),
      }),
    )
    const deletionMs = Number(configs['delete.retention.ms'])
    const reader: ActorSpec = { kind: 'table-reader', ...common, deletionMs, pauseMs: 2000 }
    return [...putters, reader].map((spec, index) => {
      return { id: `k${index + 1}`, fromMs: random.below(2000), spec }
    })
  })
}

function makeDataClients(random: SimRandom, topics: readonly Topic[], nodes: number): Actor[] {
  const actors: Actor[] = []
  const add = (spec: ActorSpec) => {
    const id = `c${actors.length + 1}`
    const release = random.chance(0.2) ? { release: random.pick(['1.1', '2.4'] as const) } : {}
    actors.push({ id, fromMs: random.below(2000), ...release, spec })
  }
  const timeoutMs = random.pick([1000, 2000, 5000])
  for (const { name: topic, partitions } of topics) {
    const common = { topic, partitions, timeoutMs }
    for (let i = 1 + random.below(3); i > 0; i--) add(makeProducer(random, common))
    if (random.chance(0.5)) add(makePlainProducer(random, common))
    for (let i = random.below(3); i > 0; i--) {
      const maxWaitMs = random.pick([50, 500])
      add({ kind: 'reader', ...common, pauseMs: random.pick([100, 500, 1500]), maxWaitMs })
    }
    if (random.chance(0.6)) add({ kind: 'watcher', ...common, pauseMs: 500 })
    if (random.chance(0.6)) {
      const sessionTimeoutMs = random.pick([1000, 3000, 6000])
      const leaveChance = random.pick([0, 0.02])
      const isStatic = random.chance(0.3)
      const isCooperative = random.chance(0.4)
      for (let i = 1 + random.below(3); i > 0; i--) {
        add({
          kind: 'member',
          group: `g-${topic}`,
          topic,
          pauseMs: random.pick([200, 1000]),
          timeoutMs,
          sessionTimeoutMs,
          commitChance: random.pick([0.1, 0.5, 1]),
          leaveChance,
          isStatic,
          isCooperative,
        })
      }
    }
  }
  if (random.chance(0.6)) {
    const staleMs = nodes > 1 ? STALE_MS : 0
    add({ kind: 'admin', prefix: 'a', pauseMs: 1000, timeoutMs, staleMs })
  }
  return actors
}

/** Lengthens the clients' pauses so that their total request rate stays within the limit. */
function throttled(requestsPerSecondMax: number, actors: readonly Actor[]): Actor[] {
  const requestsPerSecond = actors.reduce((sum, { spec }) => sum + requestsPerSecondOf(spec), 0)
  const stretch = Math.max(1, requestsPerSecond / requestsPerSecondMax)
  return actors.map((actor) => {
    const pauseMs = Math.round(actor.spec.pauseMs * stretch)
    return { ...actor, spec: { ...actor.spec, pauseMs } }
  })
}

/** Scales admin clients' pauses with the time between faults. */
function withScaledPauses(factor: number, actors: readonly Actor[]): Actor[] {
  return actors.map((actor) => {
    return { ...actor, spec: { ...actor.spec, pauseMs: actor.spec.pauseMs * factor } }
  })
}

/** Estimates a client's request rate. On average, a client waits for half of `pauseMs`. */
function requestsPerSecondOf(spec: ActorSpec): number {
  const lanes = spec.kind === 'producer' ? Math.min(spec.lanes, spec.partitions) : 1
  return (lanes * 1000) / (spec.pauseMs / 2 + REQUEST_MS)
}

/** Gives each group a lag monitor with a probability of one half. */
function makeMonitors(random: SimRandom, actors: readonly Actor[], prefix = 'm'): Actor[] {
  const groups = new Map<string, string>()
  for (const { spec } of actors) {
    const group = groupOf(spec)
    if (group !== undefined && 'topic' in spec) groups.set(group, spec.topic)
  }
  return [...groups].flatMap(([group, topic], index): Actor[] => {
    if (!random.chance(0.5)) return []
    const pauseMs = random.pick([200, 1000])
    const spec: MonitorSpec = { kind: 'monitor', group, topic, pauseMs, timeoutMs: 2000 }
    return [{ id: `${prefix}${index + 1}`, fromMs: random.below(2000), spec }]
  })
}

function makeBookmarkers(random: SimRandom): Actor[] {
  return Array.from({ length: random.pick([0, 0, 1, 1, 2]) }, (_, index): Actor => {
    const looks = random.pick([0.3, 0.6])
    const common = { topic: 't0', pauseMs: random.pick([50, 300, 1000]), timeoutMs: 2000 }
    const spec: BookmarkerSpec = { kind: 'bookmarker', groups: 3, looks, ...common }
    return { id: `b${index + 1}`, fromMs: random.below(2000), spec }
  })
}

/** May add a transactional producer, but only to runs without an operator. */
function makeTransactors(random: SimRandom, nodes: number, pace: Pace): Actor[] {
  if (pace.isOperated || !random.chance(0.3)) return []
  const spec: TransactorSpec = {
    kind: 'transactor',
    topic: 'x',
    replicas: Math.min(nodes, 3),
    abortChance: random.pick([0.1, 0.4]),
    successionChance: random.pick([0, 0.1]),
    pauseMs: random.pick([200, 1000]) * pace.gapFactor,
    timeoutMs: random.pick([500, 2000]),
    deliveryTimeoutMs: random.pick([2000, 5000]),
  }
  return [{ id: 'x1', fromMs: random.below(2000), spec }]
}

function makeTopicRecreators(random: SimRandom, nodes: number): Actor[] {
  return Array.from({ length: random.pick([0, 0, 0, 1]) }, (_, index): Actor => {
    const id = `r${index + 1}`
    return makeTopicRecreator(random, { id, topic: id, nodes })
  })
}

export function makeTopicRecreator(
  random: SimRandom,
  { id, topic, nodes }: { readonly id: string; readonly topic: string; readonly nodes: number },
): Actor {
  const common = { topic, pauseMs: random.pick([50, 300, 1000]), timeoutMs: 2000 }
  const spec: TopicRecreatorSpec = {
    kind: 'remaker',
    ...common,
    replicas: Math.min(nodes, 3),
    recordsMax: random.pick([3, 20]),
  }
  return { id, fromMs: random.below(2000), spec }
}

/** Generates the clients that reassign partitions, delete records and change the voters. */
function makeOperators(random: SimRandom, topics: readonly Topic[], nodes: number): Actor[] {
  const actors: Actor[] = []
  const add = (spec: ActorSpec) => {
    actors.push({ id: `o${actors.length + 1}`, fromMs: random.below(2000), spec })
  }
  for (const { name: topic, partitions } of topics) {
    const common = { topic, partitions, timeoutMs: 2000 }
    if (nodes > 2 && random.chance(0.2)) {
      const pauseMs = random.pick([500, 3000])
      add({ kind: 'mover', ...common, nodes, replicas: 3, pauseMs })
    }
    if (random.chance(0.15)) {
      add({ kind: 'trimmer', ...common, share: random.pick([0.2, 0.8]), pauseMs: 3000 })
    }
  }
  if (nodes > VOTERS_MIN && random.chance(0.4)) {
    const pauseMs = random.pick([200, 2000])
    add({ kind: 'elector', votersMin: VOTERS_MIN, pauseMs, timeoutMs: 2000 })
  }
  return actors
}

function makeTuners(random: SimRandom, shape: ClusterShape): Actor[] {
  const { logs, nodes, areClocksRight, pace } = shape
  if (!random.chance(pace.tunerChance)) return []
  const common = { topic: random.pick(logs).name, replicas: Math.min(3, nodes) }
  const spec: TunerSpec = {
    kind: 'tuner',
    ...common,
    pauseMs: random.pick([200, 2000]),
    timeoutMs: 2000,
    ...(areClocksRight && random.chance(0.7) ? { hasRetention: true } : {}),
    segmentMs: SEGMENT_MS.map((ms) => ms * pace.gapFactor),
  }
  return [{ id: 'u1', fromMs: random.below(2000), spec }]
}

interface Common {
  readonly topic: string
  readonly partitions: number
  readonly timeoutMs: number
}

export function makeProducer(random: SimRandom, common: Common): ProducerSpec {
  return {
    kind: 'producer',
    ...common,
    isIdempotent: random.chance(0.8),
    compression: random.pick(['none', 'none', 'none', 'gzip', 'snappy', 'lz4']),
    batchMax: random.pick([1, 3, 5]),
    paddingMax: random.pick([0, 100, 2000]),
    pauseMs: random.pick([50, 300, 1500]),
    lanes: random.pick([1, 1, 3]),
    deliveryTimeoutMs: random.pick([2000, 10_000, 60_000]),
  }
}

function makePlainProducer(random: SimRandom, common: Common): PlainProducerSpec {
  return {
    kind: 'plain-producer',
    ...common,
    acks: random.pick([-1, 0, 1]),
    version: random.between(3, 12),
    batchMax: random.pick([1, 5]),
    paddingMax: random.pick([0, 100]),
    pauseMs: random.pick([100, 1000]),
  }
}
