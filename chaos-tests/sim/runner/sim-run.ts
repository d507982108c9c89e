/**
 * Runs one plan. In the safety phase anything may fail; in the liveness phase the healthy nodes
 * must serve clients. Then all faults are healed, everything is read back, and the checkers run.
 * The same plan always produces exactly the same events.
 */

import { isShortage, stackOf } from '../../../base/errors.ts'
import { hashText, SimRandom } from '../../../base/sim/random.ts'
import type { SimHost } from '../../../base/sim/world.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { checkAll } from '../../checkers/all.ts'
import type { Observed } from '../../checkers/guarantees.ts'
import {
  type Entry,
  type Fault,
  type Send,
  serialize,
  type Violation,
} from '../../checkers/history.ts'
import { withoutLost } from '../faults/disaster.ts'
import { Faults } from '../faults/faults.ts'
import { Operator } from '../faults/operator.ts'
import { CapturedFrames, TappedNetwork } from '../faults/replays.ts'
import { SLOW_BY_MS, SLOWNESSES } from '../faults/slowness.ts'
import { StoreRun } from '../faults/store-run.ts'
import { SurvivingCopies } from '../faults/surviving-copies.ts'
import { noteReplicas } from '../observers/copies.ts'
import { undurableAck } from '../observers/disk-contents.ts'
import { readEverything } from '../observers/final-state.ts'
import { Recorder } from '../observers/recorder.ts'
import { RetentionWatch } from '../observers/retention.ts'
import { awaitReturns } from '../observers/returns.ts'
import { watchRejections } from '../observers/unhandled-rejections.ts'
import { Watch } from '../observers/watch.ts'
import { type Actor, type ActorSpec, groupOf } from '../workloads/actors.ts'
import { runAdmin } from '../workloads/admins.ts'
import { ClientContext } from '../workloads/client-context.ts'
import { runPutter, runTableReader } from '../workloads/compacted-topics.ts'
import { RETENTION_MS, runTuner } from '../workloads/config-changers.ts'
import { runMember } from '../workloads/groups.ts'
import { runMonitor } from '../workloads/lag-monitors.ts'
import { rackOf } from '../workloads/make-clients.ts'
import { runBookmarker } from '../workloads/offset-committers.ts'
import { runPlainProducer } from '../workloads/plain-producers.ts'
import { runProducer } from '../workloads/producers.ts'
import { runReader, runWatcher } from '../workloads/readers.ts'
import { runMover } from '../workloads/reassigners.ts'
import { runTrimmer } from '../workloads/record-deleters.ts'
import { runSubscriber } from '../workloads/subscribers.ts'
import { runTopicRecreator } from '../workloads/topic-recreators.ts'
import { runTransactor } from '../workloads/transactional-producers.ts'
import { runElector } from '../workloads/voter-changers.ts'
import type { Build } from './builds.ts'
import { PEER_PORT, SimCluster, type SimNode } from './cluster.ts'
import { breakOff, pickBroken } from './liveness-core.ts'
import { DESTRUCTIVE_FAULTS, type FaultName, type Plan } from './plan.ts'
import { DISKS, LATENCIES } from './shapes.ts'

/** Time after the last fault by which all writes must succeed again. */
const RECOVERY_MS = 10_000
/** The same after a node has become slow for good. */
const SLOW_RECOVERY_MS = 15_000
const DISK_CHECK_CHANCE = 0.01
const RACK_AWARE = 'org.apache.kafka.common.replica.RackAwareReplicaSelector'
/** A node with a corrupt disk gets an empty one if it has not started within this time. */
const REPLACE_AFTER_MS = 3000
/** Time allowed for all replicas to rejoin the ISR after the faults are healed. */
const CALM_MS = 10_000
/** The scrub interval, unless the plan overrides it. */
const SCRUB_INTERVAL_MS = 10_000
/** Time allowed for repairing the corruption that a scrub finds. */
const REPAIR_MS = 10_000
const SETUP_LIMIT_MS = 60_000
const DRAIN_LIMIT_MS = 70_000
const FINALE_LIMIT_MS = 60_000

export interface RunResult {
  readonly plan: Plan
  readonly observed: Observed
  readonly violations: readonly Violation[]
  readonly history: readonly Entry[]
  readonly traceHash: string
  readonly virtualMs: number
  readonly eventCount: number
  readonly acknowledged: number
  /** The names for which `world.maybe` returned true. */
  readonly maybes: readonly string[]
  /** Each node's log output, by node name. */
  readonly logs: ReadonlyMap<string, string>
}

/**
 * Runs a plan to its end, with `otherBuild` on some nodes. Never throws: an exception from the
 * product is reported as a violation.
 */
export async function runPlan(plan: Plan, otherBuild?: Build): Promise<RunResult> {
  const run = new SimRun(plan, otherBuild)
  return watchRejections(
    () => run.complete(),
    (error) => run.crashed(error),
  )
}

interface Client {
  readonly actor: Actor
  context: ClientContext | undefined
  lives: number
  /** True once the client's current process has finished. */
  ended: boolean
}

class SimRun {
  readonly #plan: Plan
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  readonly #faults: Faults
  readonly #clients: Client[]
  readonly #random: SimRandom
  readonly #violations: Violation[] = []
  readonly #watch: Watch
  readonly #diskCheckRandom: SimRandom
  readonly #kept = new CapturedFrames()
  readonly #operator: Operator | undefined
  #recoveryMs = RECOVERY_MS
  readonly #store: StoreRun | undefined
  #isLoadOver = false
  #isHealed = false
  #isCalm = false

  constructor(plan: Plan, otherBuild: Build | undefined) {
    this.#plan = plan
    this.#random = new SimRandom(`${plan.seed}/run`)
    this.#diskCheckRandom = this.#random.split('looks')
    this.#cluster = new SimCluster(plan.seed, {
      nodes: plan.nodes,
      maybeProbability: plan.maybeProbability,
      workerDelayMs: plan.workerDelayMs,
      sizeDivisor: plan.sizeDivisor,
      latencyUs: LATENCIES[plan.latency],
      diskLatencyUs: DISKS[plan.disk],
      settings: plan.settings,
      disks: plan.disks,
      hasMetadataDisk: plan.hasMetadataDisk,
      ignoresCase: plan.ignoresCase,
      settingsOf: (id) => ({ ...settingsOf(plan, id), ...plan.nodeSettings?.[id - 1] }),
      otherBuild,
    })
    setDistances(this.#cluster, plan)
    this.#recorder = new Recorder(() => this.#cluster.nowMs)
    this.#watch = new Watch(this.#cluster, this.#recorder)
    this.#store = plan.storeSteps && new StoreRun(plan, this.#cluster, this.#recorder)
    for (const { spec } of plan.actors) {
      if (spec.kind !== 'tuner' || spec.hasRetention !== true) continue
      const retention = { topic: spec.topic, retentionMs: RETENTION_MS }
      const watch = new RetentionWatch(this.#cluster, this.#recorder, retention)
      this.#watch.also(() => watch.sample())
    }
    this.#recorder.onAcknowledged = (write) => {
      // Compacted topics are not checked, because the cleaner may already have removed the record.
      if (write.op === 'send') this.#checkDurability(write)
      this.#watch.acknowledged(write)
    }
    this.#clients = plan.actors.map((actor) => {
      return { actor, context: undefined, lives: 0, ended: true }
    })
    this.#faults = new Faults({
      cluster: this.#cluster,
      random: this.#random.split('faults'),
      clients: {
        names: plan.actors.map(({ id }) => id),
        members: plan.actors.flatMap(({ id, spec }) => (groupOf(spec) === undefined ? [] : [id])),
        kept: this.#kept,
        crash: (name) => this.#endClient(name, (host) => host.kill()),
        vanish: (name) => this.#endClient(name, (host) => host.powerLoss()),
      },
    })
    if (plan.acts !== undefined) {
      const copies = new SurvivingCopies(this.#cluster)
      this.#watch.inSync.onNewest = (image) => copies.apply(image)
      this.#operator = new Operator({
        cluster: this.#cluster,
        copies,
        voterIds: Array.from({ length: plan.voters ?? plan.nodes }, (_, index) => index + 1),
        context: this.#contextOf('operator', 'operator'),
        untilHealed: (undo) => this.#faults.untilHealed(undo),
      })
    }
  }

  /** Records an uncaught error, which would have ended a real process. */
  crashed(error: unknown): void {
    const text = stackOf(error)
    this.#violations.push({ checker: 'crash', message: text })
  }

  async complete(): Promise<RunResult> {
    const { sim } = this.#cluster
    try {
      await this.#runPhases()
    } catch (error) {
      this.crashed(error)
    }
    for (const { node, atMs, error, isStarting } of this.#cluster.crashes) {
      if (isExpectedCrash(error, isStarting, this.#plan)) continue
      const text = stackOf(error)
      this.#violations.push({ checker: 'crash', message: `node ${node} at ${atMs} ms: ${text}` })
    }
    for (const { node, atMs, holdings } of this.#cluster.leaks) {
      const message = `node ${node} stopped at ${atMs} ms but still holds ${holdings.join(', ')}`
      this.#violations.push({ checker: 'leak', message })
    }
    for (const message of this.#watch.integrity.violations()) {
      this.#violations.push({ checker: 'integrity', message })
    }
    this.#violations.push(...this.#watch.leases.violations)
    const history = this.#recorder.entries
    sim.scheduler.note('history', hashText(serialize(history), 0))
    return {
      plan: this.#plan,
      violations: [...this.#violations, ...checkAll(withoutLost(history, this.#plan.topics))],
      history,
      observed: this.#cluster.observed,
      traceHash: sim.traceHash(),
      virtualMs: this.#cluster.nowMs,
      eventCount: sim.scheduler.eventCount,
      acknowledged: countAcknowledged(history),
      maybes: [...sim.maybes.reached],
      logs: new Map(this.#cluster.nodes.map((node) => [node.name, logOf(node)])),
    }
  }

  async #runPhases(): Promise<void> {
    const { sim } = this.#cluster
    const plan = this.#plan
    for (const node of this.#cluster.nodes) this.#cluster.start(node)
    this.#watch.start()
    await sim.complete(this.#makeTopics(), SETUP_LIMIT_MS)
    const beganMs = this.#cluster.nowMs
    this.#scheduleAll()
    await sim.run(beganMs + plan.safetyMs)
    await this.#heal()
    await sim.runFor(this.#recoveryMs)
    // Detect dead connections now, or a client that does not retry would fail its next write.
    sim.keepAlive()
    this.#isCalm = true
    for (const { context } of this.#clients) if (context !== undefined) context.isCalm = true
    await sim.runFor(plan.livenessMs)
    if (!plan.isCoreOnly) this.#violations.push(...(await awaitReturns(this.#cluster)))
    this.#recorder.add(this.#marker('load ends', 0))
    this.#isLoadOver = true
    for (const { context } of this.#clients) if (context !== undefined) context.isOver = true
    await this.#expect(
      'all clients to finish',
      () => this.#clients.every(({ ended }) => ended),
      DRAIN_LIMIT_MS,
    )
    void this.#operator?.end()
    this.#faults.healAll()
    await sim.runFor(REPLACE_AFTER_MS)
    this.#replaceCorruptDisks()
    let isRead = false
    const groups = new Set(plan.actors.flatMap(({ spec }) => groupOf(spec) ?? []))
    const reading = readEverything(this.#contextOf('final', 'final'), plan.topics, [...groups])
    void reading.then(() => {
      isRead = true
    })
    await this.#expect('the final read to complete', () => isRead, FINALE_LIMIT_MS)
    if (!isRead) this.#reportLeaderless()
    // Only the scrubber finds corruption that no client reads. Wait for a scrub if a node stayed
    // down and has only just restarted, or if the scrub interval is long.
    const isCorrupted = plan.faults.some(({ name }) => DESTRUCTIVE_FAULTS.has(name))
    const scrubMs = Number(plan.settings['log.scrub.interval.ms'] ?? SCRUB_INTERVAL_MS)
    const isScrubRare = scrubMs > SCRUB_INTERVAL_MS
    if (isCorrupted && (plan.isCoreOnly || isScrubRare)) await sim.runFor(scrubMs + REPAIR_MS)
    noteReplicas(this.#cluster, this.#recorder, plan.topics)
    this.#watch.stop()
    if (this.#store === undefined) return
    this.#violations.push(...(await this.#store.restoreAll()), ...this.#store.watch.violations)
  }

  async #expect(what: string, condition: () => boolean, limitMs: number): Promise<void> {
    const deadlineMs = this.#cluster.nowMs + limitMs
    while (!condition() && this.#cluster.nowMs < deadlineMs) await this.#cluster.sim.runFor(100)
    if (condition()) return
    const message = `the faults have ended, but waiting for ${what} timed out after ${limitMs} ms`
    this.#violations.push({ checker: 'unavailable', message })
  }

  /** Reports the state of each leaderless partition, to explain why the final read failed. */
  #reportLeaderless(): void {
    for (const { name, partitions } of this.#watch.inSync.image?.topics.values() ?? []) {
      for (const partition of partitions) {
        if (partition.leader !== -1) continue
        const message = `${name}-${partition.index} has no leader: ${JSON.stringify(partition)}`
        this.#violations.push({ checker: 'unavailable', message })
      }
    }
  }

  /** Checks, for a sample of acknowledgements, that the records are durable on enough disks. */
  #checkDurability(send: Send): void {
    const { topic, partition, offset, acks, values } = send
    const plan = this.#plan
    if (acks !== -1 || offset === undefined || !this.#diskCheckRandom.chance(DISK_CHECK_CHANCE))
      return
    if (plan.faults.some(({ name }) => DESTRUCTIVE_FAULTS.has(name))) return
    const isDeleted = this.#recorder.entries.some((entry) => {
      const isHere = entry.op === 'trim' && entry.topic === topic && entry.partition === partition
      return isHere && entry.offset > offset
    })
    if (isDeleted) return
    const ack = { topic, partition, from: offset, to: offset + values.length }
    const wanted = leastCopies(plan)
    const violation = undurableAck(this.#cluster, ack, wanted)
    if (violation !== undefined) this.#violations.push(violation)
  }

  #scheduleAll(): void {
    const { scheduler } = this.#cluster.sim
    for (const client of this.#clients) {
      client.ended = false
      scheduler.after(client.actor.fromMs * 1000, 'client', () => this.#startClient(client))
    }
    for (const step of this.#plan.faults) {
      scheduler.after(step.atMs * 1000, 'fault', () => {
        const target = this.#faults.begin(step)
        const { name, forMs } = step
        this.#recorder.add({ op: 'fault', name, target, atMs: this.#cluster.nowMs, forMs })
      })
    }
    this.#operator?.schedule(this.#plan.acts!)
    this.#store?.schedule((error) => this.crashed(error))
  }

  /** Heals all faults. If the plan has `isCoreOnly`, then breaks some nodes permanently. */
  async #heal(): Promise<void> {
    const { sim } = this.#cluster
    this.#faults.healAll()
    this.#store?.heal()
    sim.maybes.probability = 0
    this.#recorder.add(this.#marker('faults end', 0))
    this.#isHealed = true
    for (const { context } of this.#clients) if (context !== undefined) context.isHealed = true
    if (this.#plan.isCoreOnly) {
      // Wait until all replicas are in sync. Otherwise, the node that is broken next could be the
      // last member of an ISR.
      await sim.runFor(REPLACE_AFTER_MS)
      this.#replaceCorruptDisks()
      await sim.runFor(CALM_MS)
      this.#breakSome()
    } else {
      this.#cluster.sim.scheduler.after(REPLACE_AFTER_MS * 1000, 'operator', () => {
        this.#replaceCorruptDisks()
      })
    }
    while (this.#cluster.nodes.some(({ isInRepair }) => isInRepair)) await sim.runFor(100)
    const gathersMs = Math.max(0, (this.#operator?.gathersUntilMs ?? 0) - this.#cluster.nowMs)
    this.#recorder.add(this.#marker('healed', Math.ceil(gathersMs) + this.#recoveryMs))
  }

  #breakSome(): void {
    const minIsr = Number(this.#plan.settings['min.insync.replicas'] ?? 1)
    const clients = this.#clients.map(({ actor }) => actor.id)
    for (const broken of pickBroken(this.#cluster, this.#random, minIsr)) {
      this.#faults.untilHealed(breakOff(this.#cluster, broken, clients))
      const { node, way } = broken
      this.#recorder.add({ ...this.#marker(`${way} for good`, 0), target: node.name })
      if (!SLOWNESSES.some((slowness) => slowness === way)) continue
      this.#recoveryMs = SLOW_RECOVERY_MS
      this.#recorder.add({ ...this.#marker('slow by', SLOW_BY_MS), target: node.name })
    }
  }

  #replaceCorruptDisks(): void {
    const atMs = this.#cluster.nowMs
    for (const target of this.#faults.replaceCorruptDisks()) {
      this.#recorder.add({ op: 'fault', name: 'replaced', target, atMs, forMs: 0 })
    }
  }

  #marker(name: string, forMs: number): Fault {
    return { op: 'fault', name, target: 'all', atMs: this.#cluster.nowMs, forMs }
  }

  #startClient(client: Client): void {
    if (this.#isLoadOver) {
      client.ended = true
      return
    }
    const { id, spec } = client.actor
    const context = this.#contextOf(id, `${id}.${++client.lives}`, client.actor)
    context.isHealed = this.#isHealed
    context.isCalm = this.#isCalm
    client.context = context
    const end = () => {
      if (client.context === context) client.ended = true
    }
    RUNNERS[spec.kind](context, spec as never).then(end, (error: unknown) => {
      this.crashed(error)
      end()
    })
  }

  #endClient(name: string, end: (host: SimHost) => void): void {
    const client = this.#clients.find(({ actor }) => actor.id === name)
    if (client?.context === undefined || client.ended) return
    end(this.#cluster.sim.host(name))
    client.context = undefined
    this.#cluster.sim.scheduler.after(200_000, 'client again', () => this.#startClient(client))
  }

  #contextOf(host: string, name: string, actor?: Actor): ClientContext {
    const world = this.#cluster.clientWorld(host)
    const isReplayed = this.#plan.faults.some((step) => step.name === 'late-replay')
    // Do not capture the requests of a client that recreates its topic. A Produce request
    // identifies the topic by name, so a replay would be accepted by the recreated topic.
    const isKept = isReplayed && actor?.spec.kind !== 'remaker'
    return new ClientContext({
      name,
      world: isKept ? { ...world, network: new TappedNetwork(world.network, this.#kept) } : world,
      random: this.#random.split(name),
      recorder: this.#recorder,
      bootstrap: this.#cluster.bootstrap,
      release: actor?.release,
    })
  }

  async #makeTopics(): Promise<void> {
    const context = this.#contextOf('setup', 'setup')
    const cluster = context.connect(2000)
    const replicationFactor = Math.min(3, this.#plan.nodes)
    for (const { name, partitions, configs } of this.#plan.topics) {
      const topic = {
        name,
        numPartitions: partitions,
        replicationFactor,
        assignments: [],
        configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
      }
      for (;;) {
        try {
          const request = { topics: [topic], timeoutMs: 2000, validateOnly: false }
          const response = await cluster.request(undefined, createTopics, request)
          const code = response.topics[0]?.errorCode
          if (code === 0 || code === 36) break
          if (code === 40) throw new RangeError(`Topic ${name} has an invalid config`)
        } catch (error) {
          if (error instanceof RangeError) throw error
        }
        await context.pause(100)
      }
    }
    await cluster.close()
  }
}

function setDistances({ nodes, sim }: SimCluster, { roundTripsMs }: Plan): void {
  if (roundTripsMs === undefined) return
  for (const one of nodes) {
    for (const other of nodes.slice(one.id)) {
      const roundTripMs = Math.max(roundTripsMs[one.id - 1]!, roundTripsMs[other.id - 1]!)
      sim.links.setRoundTrip(one.name, other.name, roundTripMs)
    }
  }
}

/** Returns the settings for a node's roles and rack. */
function settingsOf({ nodes, voters = nodes, racks }: Plan, id: number): Record<string, string> {
  const quorum = Array.from({ length: voters }, (_, index) => {
    return `${index + 1}@n${index + 1}:${PEER_PORT}`
  })
  return {
    ...(voters < nodes ? { 'controller.quorum.voters': quorum.join(',') } : {}),
    ...(id > voters ? { 'process.roles': 'broker' } : {}),
    ...(racks === undefined
      ? {}
      : { 'broker.rack': rackOf(id, racks), 'replica.selector.class': RACK_AWARE }),
  }
}

/** Returns how many replicas must hold an acknowledged record, allowing for reassignments. */
function leastCopies({ settings, acts = [] }: Plan): number {
  const moves = acts.flatMap((act) => (act.name === 'move' ? [act.replicas.length] : []))
  return Math.min(Number(settings['min.insync.replicas'] ?? 1), ...moves)
}

type Runner = (context: ClientContext, spec: never) => Promise<void>

const RUNNERS: Readonly<Record<ActorSpec['kind'], Runner>> = {
  producer: runProducer,
  'plain-producer': runPlainProducer,
  reader: runReader,
  watcher: runWatcher,
  member: runMember,
  subscriber: runSubscriber,
  monitor: runMonitor,
  bookmarker: runBookmarker,
  admin: runAdmin,
  mover: runMover,
  trimmer: runTrimmer,
  tuner: runTuner,
  remaker: runTopicRecreator,
  transactor: runTransactor,
  elector: runElector,
  putter: runPutter,
  'table-reader': runTableReader,
}

const FORMATTING = /\/(meta\.properties|quorum-directory-id)(\.tmp)?$/

const MAY_END_A_NODE: ReadonlySet<FaultName> = new Set<FaultName>([
  'write-error',
  'sync-error',
  'read-error',
])

/** A node may exit on its own only because of a disk fault. */
function isExpectedCrash(
  error: unknown,
  isStarting: boolean,
  { faults, acts = [] }: Plan,
): boolean {
  // A running node must survive a lack of disk space or file descriptors. A starting node may exit
  // if it has no file descriptors, or if it cannot format a new data directory.
  if (isShortage(error))
    return isStarting && (error.code === 'EMFILE' || FORMATTING.test(error.path))
  const name = error instanceof Error ? error.name : ''
  const isCorrupted =
    faults.some((fault) => DESTRUCTIVE_FAULTS.has(fault.name)) ||
    acts.some((act) => act.name === 'lose')
  const mayFail = isCorrupted || faults.some((fault) => MAY_END_A_NODE.has(fault.name))
  if (mayFail && (name === 'StorageError' || name === 'CorruptionError')) return true
  // A node reports a corrupt data directory to the operator with a UserError.
  return isCorrupted && name === 'UserError'
}

function countAcknowledged(history: readonly Entry[]): number {
  let count = 0
  for (const entry of history) {
    if (entry.op === 'send' && entry.outcome === 'ok') count += entry.values.length
    if (entry.op === 'put' && entry.outcome === 'ok') count += entry.rows.length
  }
  return count
}

function logOf(node: SimNode): string {
  return node.host.logLines
    .map(({ atMs, level, message, fields }) => {
      return `${atMs.toFixed(3)} ${level} ${message} ${JSON.stringify(fields)}\n`
    })
    .join('')
}
