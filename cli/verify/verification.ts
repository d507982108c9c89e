/**
 * One run of `odradek cluster verify`: creates a topic with a partition on each broker, probes all
 * brokers concurrently, and removes what it has created. It prints nothing.
 */

import { hostPort } from '../../base/address.ts'
import { inTime } from '../../base/clock.ts'
import {
  GROUP_ID_NOT_FOUND,
  INVALID_REPLICATION_FACTOR,
  NON_EMPTY_GROUP,
  TOPIC_ALREADY_EXISTS,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import {
  type ClusterDescription,
  describeClusterOn,
  describeNodes,
} from '../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import {
  createTopic,
  deleteTopic,
  readMetadata,
  untilLed,
} from '../../libraries/client/admin/topics.ts'
import { certificateProblem } from '../../libraries/client/certificate-problem.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { ClientError, hasCode } from '../../libraries/client/errors.ts'
import { viewAt } from '../../libraries/client/majority.ts'
import { healthOfNode } from '../client/node-health.ts'
import { isExpected } from '../traffic/traffic.ts'
import { leftoversOfKilledRuns } from './leftovers.ts'
import { NodeProbe } from './node-probe.ts'
import {
  type NodeReport,
  type NodeStep,
  type Problem,
  problemIn,
  type Report,
  type Round,
  type Step,
  type TrafficReport,
} from './report.ts'
import { PERIOD_MS, soak } from './soak.ts'

export interface VerifyOptions {
  /** The name of the topic, which must not exist. Groups and transactional IDs begin with it. */
  readonly name: string
  /** How long to keep going once every node has passed, or 0. */
  readonly durationMs: number
  /** How often the records are audited and forgotten. Defaults to `PERIOD_MS`. */
  readonly periodMs?: number
  readonly signal: AbortSignal
  /** Called once every node has passed, if the run keeps going. */
  readonly onSoak?: () => void
  readonly onProgress?: (report: TrafficReport) => void
}

/** A watch keeps its topic, so that a process that crashes repeatedly leaves only one. */
export const WATCH_TOPIC = `${VERIFY_PREFIX}watch`
const REPLICAS_MAX = 3
/** The cluster's defaults must not remove records that the run still expects. */
const CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': 2 * PERIOD_MS,
  'segment.ms': PERIOD_MS,
  'retention.bytes': -1,
}
/** An operation that times out by itself has the better error message, so it gets this long. */
const GRACE_MS = 500
const TICK_MS = 200

const unavailable = (message: string): ClientError => new ClientError('unreachable', message)

export class Verification {
  /** Once the brokers are checked, this client bootstraps only from those that responded. */
  #cluster: Cluster
  readonly #options: VerifyOptions
  readonly #bootstrap: readonly string[]
  #nodes: NodeReport[] = []
  #problems: Problem[] = []
  readonly #probes = new Map<number, NodeProbe>()
  readonly #created = new Map<string, Report['leftovers'][number]>()
  /** The brokers for which a watch has last replaced its topic, and when it may do so again. */
  #placed = { ids: '', untilMs: 0 }
  #nextSweepMs = Number.NEGATIVE_INFINITY
  #traffic: TrafficReport | null = null

  constructor(cluster: Cluster, options: VerifyOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#bootstrap = cluster.options.bootstrap
  }

  /** Rejects only if the bootstrap addresses do not lead to a cluster. */
  async run(): Promise<Report> {
    const { name: topic, signal } = this.#options
    const reached = await this.#connectToAll()
    if (reached.length > 0 && !signal.aborted) {
      this.#cluster = this.#clientOf(reached.map(({ address }) => address!))
      await this.#exercise(reached).finally(() => this.#cleanUp())
    }
    const nodes = this.#nodes.sort((a, b) => a.node - b.node)
    const outcome = {
      traffic: this.#traffic,
      problems: this.#problems,
      leftovers: [...this.#created.values()],
    }
    return { verdict: this.#verdict, topic, nodes, ...outcome }
  }

  /** Checks the brokers that clients are sent to, in rounds, until the signal aborts. */
  async watch(pauseMs: number, onRound: (round: Round) => void): Promise<void> {
    const { signal } = this.#options
    const { clock } = this.#cluster
    this.#cluster = this.#clientOf(this.#bootstrap)
    try {
      while (!signal.aborted) {
        this.#nodes = []
        this.#problems = []
        await this.#round().catch((error: unknown) => this.#fail('describe', null, error))
        onRound({ nodes: this.#nodes, problems: [...this.#problems] })
        if (this.#problems.length > 0) await this.#closeProbes()
        const endMs = clock.monotonicMs() + pauseMs
        while (!signal.aborted && clock.monotonicMs() < endMs) await this.#cluster.pause(TICK_MS)
      }
    } finally {
      await this.#cleanUp()
    }
  }

  async #round(): Promise<void> {
    const reached = await this.#connectToAll(true)
    await this.#cluster.close()
    const addresses = reached.map(({ address }) => address!)
    this.#cluster = this.#clientOf([...new Set([...addresses, ...this.#bootstrap])])
    if (reached.length === 0) return
    const [found] = (await this.#cluster.metadata([WATCH_TOPIC])).topics
    const preferred = found?.partitions.map(({ replicaNodes }) => replicaNodes[0]) ?? []
    const ids = reached.map(({ node }) => node).sort()
    const nowMs = this.#cluster.clock.monotonicMs()
    // A new broker needs a partition. A cordoned one never gets one, so it is rarely tried again.
    const isTried = this.#placed.ids === ids.join() && nowMs < this.#placed.untilMs
    if (preferred.length === 0 || (!isTried && ids.some((id) => !preferred.includes(id)))) {
      this.#placed = { ids: ids.join(), untilMs: nowMs + PERIOD_MS }
      await this.#closeProbes()
      if (preferred.length > 0) await deleteTopic(remoteRequests(this.#cluster), WATCH_TOPIC)
      if (!(await this.#createTopic(WATCH_TOPIC))) return
    }
    await this.#probeAll(reached, WATCH_TOPIC)
    await this.#sweep(reached)
  }

  #clientOf(bootstrap: readonly string[]): Cluster {
    const { deps, options } = this.#cluster
    const clientId = `${VERIFY_PREFIX}cli`
    return new Cluster(deps, { ...options, clientId, bootstrap, onIsolated: undefined })
  }

  get #verdict(): Report['verdict'] {
    if (this.#problems.some(({ isDenied }) => !isDenied)) return 'failed'
    if (this.#problems.length > 0) return 'denied'
    return this.#options.signal.aborted && this.#traffic === null ? 'interrupted' : 'passed'
  }

  /** Returns the brokers that respond at their advertised addresses. */
  async #connectToAll(skipsFenced = false): Promise<NodeReport[]> {
    const { brokers, unlistedNodes, clusterId } = await describeNodes(remoteRequests(this.#cluster))
    for (const { nodeId: node, isFenced } of unlistedNodes) {
      this.#nodes.push({ node, address: null, latenciesMs: {}, coordinators: {} })
      if (isFenced && !skipsFenced)
        this.#fail('connect', node, unavailable('the node is down or fenced'))
    }
    const reached = brokers.map(async (broker) => {
      const report = {
        node: broker.brokerId,
        address: hostPort(broker),
        latenciesMs: {},
        coordinators: {},
      }
      this.#nodes.push(report)
      if (broker.isFenced && skipsFenced) return []
      const isUp = await this.#timed('connect', report, () =>
        broker.isFenced ? this.#expectDrained(broker, clusterId) : this.#connect(broker, clusterId),
      )
      return isUp && !broker.isFenced ? [report] : []
    })
    const serving = (await Promise.all(reached)).flat()
    if (serving.length === 0 && this.#problems.length === 0)
      this.#fail('connect', null, unavailable('no broker serves clients'))
    return serving
  }

  /** Only the node itself can show that it was drained, and has not stopped since. */
  async #expectDrained(broker: ClusterDescription['brokers'][number], clusterId: string) {
    const view = await viewAt(this.#cluster.deps, this.#cluster.options, hostPort(broker))
    if (view?.clusterId !== clusterId || view.drainedNodeId !== broker.brokerId)
      throw unavailable('the node is down, fenced or cut off from the controller')
    const requests = remoteRequests(this.#cluster)
    const { topics } = await requests.retried(() => readMetadata(requests, null))
    const { brokers } = await describeNodes(requests)
    const healths = await Promise.all(brokers.map((one) => healthOfNode(this.#cluster, one)))
    const blocked = healths
      .flatMap(({ findings }) => findings)
      .flatMap(({ kind, resource }) => (kind === 'partition-not-writable' ? resource : []))
    for (const { name, partitions } of topics) {
      for (const { partitionIndex, leaderId, replicaNodes } of partitions) {
        const id = `${name}-${partitionIndex}`
        if (replicaNodes.includes(broker.brokerId) && (leaderId < 0 || blocked.includes(id)))
          throw unavailable(`the node is drained, but partition ${id} needs it; restart the node`)
      }
    }
  }

  async #connect(broker: ClusterDescription['brokers'][number], clusterId: string): Promise<void> {
    const { brokerId, host, port } = broker
    const {
      deps,
      options: { clientId, login, timeoutMs },
    } = this.#cluster
    const misdirected = (reason: string) =>
      unavailable(`${reason}; check that the node runs, its advertised.listeners and the firewall`)
    const connection = await BrokerConnection.connect(deps, {
      host,
      port,
      clientId,
      login,
      timeoutMs,
    }).catch((error: unknown) => {
      throw error instanceof ClientError && error.code !== 'denied' && !certificateProblem(error)
        ? misdirected(error.message)
        : error
    })
    const view = await describeClusterOn(connection, timeoutMs).finally(() => connection.close())
    if (view.clusterId !== clusterId)
      throw misdirected(`${hostPort(broker)} belongs to another cluster`)
    if (view.controllerId < 0) throw unavailable('the node cannot reach a majority of the voters')
    // A broker names itself as the controller, because it forwards the controller's requests.
    if (view.controllerId !== brokerId)
      throw misdirected(`${hostPort(broker)} leads to node ${view.controllerId}`)
  }

  async #exercise(reached: readonly NodeReport[]): Promise<void> {
    const { name, durationMs, signal, onSoak, onProgress = () => {} } = this.#options
    const isCreated = await this.#createTopic(name)
    // A request that has timed out may still have created the topic.
    if (isCreated || !this.#problems.at(-1)!.isDenied) this.#remember('topic', name)
    if (!isCreated) return
    const partitions = await this.#probeAll(reached, name)
    if (this.#problems.length === 0 && !signal.aborted)
      await this.#attempt('describe', null, () => this.#failUnchecked(reached))
    await this.#sweep(reached)
    if (durationMs === 0 || this.#problems.length > 0 || signal.aborted) return
    this.#remember('group', name)
    onSoak?.()
    const probes = [...this.#probes.values()]
    const options = { name, partitions, probes, durationMs, signal, onProgress }
    const { traffic, problems } = await soak(this.#cluster, options, this.#options.periodMs)
    this.#traffic = traffic
    this.#problems.push(...problems)
  }

  /** Only a broker that an operator has kept free of replicas may pass without being checked. */
  async #failUnchecked(reached: readonly NodeReport[]): Promise<void> {
    const unchecked = reached.filter(({ node }) => !this.#probes.has(node))
    if (unchecked.length === 0) return
    const [topic] = (await this.#cluster.metadata([this.#options.name])).topics
    const { brokers } = await describeNodes(remoteRequests(this.#cluster))
    const health = await Promise.all(brokers.map((one) => healthOfNode(this.#cluster, one)))
    for (const { node } of unchecked) {
      const hasReplica = topic?.partitions.some(({ replicaNodes }) => replicaNodes.includes(node))
      const isFaulty = health.some((one) =>
        one.node === node
          ? one.findingCount > 0 || one.status === 'unreachable'
          : one.findings.some(({ resource }) => resource === `node-${node}`),
      )
      if (!hasReplica && !isFaulty) continue
      const message = 'the node leads no partition of a new topic; it has failed or is demoted'
      this.#fail('write', node, unavailable(message))
    }
  }

  /** Removes what killed runs have left. That is no part of the check, so it may fail. */
  async #sweep(reached: readonly NodeReport[]): Promise<void> {
    const nowMs = this.#cluster.clock.monotonicMs()
    if (this.#problems.length > 0 || nowMs < this.#nextSweepMs) return
    this.#nextSweepMs = nowMs + PERIOD_MS
    try {
      const ids = reached.map(({ node }) => node)
      for (const { type, name } of await leftoversOfKilledRuns(this.#cluster, ids)) {
        await (type === 'topic' ? deleteTopic : deleteGroup)(remoteRequests(this.#cluster), name)
      }
    } catch (error) {
      if (!isExpected(error)) throw error
    }
  }

  /** The controller spreads the leaders evenly over the brokers. */
  #createTopic(name: string): Promise<boolean> {
    const requests = remoteRequests(this.#cluster)
    const partitions = this.#nodes.filter(({ address }) => address !== null).length
    const create = (replicationFactor: number): Promise<unknown> =>
      createTopic(requests, { name, partitions, replicationFactor, configs: CONFIGS }).catch(
        (error: unknown) => {
          // Another watch may have been first.
          if (name === WATCH_TOPIC && hasCode(error, [TOPIC_ALREADY_EXISTS])) return
          // Brokers that are cordoned or leaving accept no replicas.
          if (replicationFactor === 1 || !hasCode(error, [INVALID_REPLICATION_FACTOR])) throw error
          return create(replicationFactor - 1)
        },
      )
    return this.#attempt('create', null, () => create(Math.min(this.#nodes.length, REPLICAS_MAX)))
  }

  /** Returns the number of partitions. A demoted, cordoned or leaving broker may lead none. */
  async #probeAll(reached: readonly NodeReport[], topic: string): Promise<number> {
    let leaders: readonly number[] = []
    await this.#attempt('describe', null, async () => {
      await untilLed(remoteRequests(this.#cluster), topic)
      leaders = await this.#cluster.leaders(topic)
    })
    const ids = reached.map(({ node }) => node)
    const checks = reached.map(async (report) => {
      const { node } = report
      const partition = leaders.indexOf(node)
      if (partition < 0) return
      if (this.#probes.get(node)?.partition !== partition) {
        await this.#probes.get(node)?.close()
        const cluster = this.#clientOf(this.#cluster.options.bootstrap)
        this.#probes.set(node, new NodeProbe(cluster, node, topic, partition, this.#options.name))
      }
      await this.#probe(report, this.#probes.get(node)!, ids)
    })
    await Promise.all(checks)
    return leaders.length
  }

  async #probe(report: NodeReport, probe: NodeProbe, reachedIds: number[]): Promise<void> {
    const { node, coordinators } = report
    if (!(await this.#attempt('write', node, () => probe.untilLed()))) return
    for (const step of ['write', 'read', 'commit', 'transaction'] as const) {
      if (this.#options.signal.aborted) return
      let responsible = node
      if (step === 'commit' || step === 'transaction') {
        const isAimed = await this.#attempt(step, node, async () => {
          coordinators[step] = await probe.aim(step, reachedIds)
        })
        if (!isAimed) return
        responsible = coordinators[step]!
        if (step === 'commit') this.#remember('group', probe.keys.commit!)
      }
      if (!(await this.#timed(step, report, () => probe[step](), responsible))) return
      if (await this.#attempt(step, node, () => probe.expectLeader())) continue
      delete report.latenciesMs[step]
      return
    }
  }

  #remember(type: 'topic' | 'group', name: string): void {
    this.#created.set(`${type} ${name}`, { type, name })
  }

  async #closeProbes(): Promise<void> {
    await Promise.all([...this.#probes.values()].map((probe) => probe.close()))
    this.#probes.clear()
  }

  async #cleanUp(): Promise<void> {
    await this.#closeProbes()
    await this.#cluster.close()
    // An idle connection to a machine that has since lost power would use up the timeout.
    this.#cluster = this.#clientOf(this.#cluster.options.bootstrap)
    const requests = remoteRequests(this.#cluster)
    const removals = [...this.#created].map(async ([key, one]) => {
      const remove = async () => {
        try {
          await (one.type === 'topic' ? deleteTopic : deleteGroup)(requests, one.name)
        } catch (error) {
          if (hasCode(error, [NON_EMPTY_GROUP]))
            throw unavailable(`group ${one.name} still has a member`)
          if (!hasCode(error, [GROUP_ID_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION])) throw error
        }
      }
      if (await this.#attempt('cleanup', null, () => requests.retried(remove)))
        this.#created.delete(key)
    })
    await Promise.all(removals)
    await this.#cluster.close()
  }

  async #timed(
    step: NodeStep,
    report: NodeReport,
    work: () => Promise<void>,
    responsible = report.node,
  ): Promise<boolean> {
    const { clock } = this.#cluster
    const startedMs = clock.monotonicMs()
    const isDone = await this.#attempt(step, responsible, work)
    if (isDone) report.latenciesMs[step] = Math.ceil(clock.monotonicMs() - startedMs)
    return isDone
  }

  /** Returns false, and records the problem, if the work fails or exceeds the timeout. */
  async #attempt(step: Step, node: number | null, work: () => Promise<unknown>): Promise<boolean> {
    const { clock, options } = this.#cluster
    const late = () => new ClientError('timeout', `no response within ${options.timeoutMs} ms`)
    try {
      await inTime(clock, options.timeoutMs + GRACE_MS, work(), late)
      return true
    } catch (error) {
      this.#fail(step, node, error)
      return false
    }
  }

  #fail(step: Step, node: number | null, error: unknown): void {
    this.#problems.push(problemIn(step, node, error))
  }
}
