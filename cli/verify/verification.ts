/**
 * One run of `odradek cluster verify`: creates a topic with a partition on each broker, probes all
 * brokers concurrently, and removes what it has created. It prints nothing.
 */
import { hostPort } from '../../base/address.ts'
import {
  GROUP_ID_NOT_FOUND,
  INVALID_REPLICATION_FACTOR,
  NON_EMPTY_GROUP,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import {
  type ClusterDescription,
  describeClusterOn,
  describeNodes,
} from '../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic, deleteTopic, untilLed } from '../../libraries/client/admin/topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { ClientError, hasCode } from '../../libraries/client/errors.ts'
import { inTime } from '../../libraries/client/within.ts'
import { NodeProbe } from './node-probe.ts'
import {
  type NodeReport,
  type NodeStep,
  type Problem,
  problemIn,
  type Report,
  type Step,
  type TrafficReport,
} from './report.ts'
import { Soak } from './soak.ts'

export interface VerifyOptions {
  /** The name of the topic, which must not exist. Groups and transactional IDs begin with it. */
  readonly name: string
  /** How long to keep going once every node has passed, or 0. */
  readonly durationMs: number
  readonly signal: AbortSignal
  /** Called once every node has passed, if the run keeps going. */
  readonly onSoak?: () => void
  readonly onProgress?: (report: TrafficReport) => void
}

const REPLICAS_MAX = 3
/** The cluster's defaults must not remove records that the run still expects. */
const CONFIGS = { 'cleanup.policy': 'delete', 'retention.ms': 86_400_000, 'retention.bytes': -1 }
/** An operation that times out by itself has the better error message, so it gets this long. */
const GRACE_MS = 500

const unavailable = (message: string): ClientError => new ClientError('unreachable', message)

export class Verification {
  /** Once the brokers are checked, this client bootstraps only from those that responded. */
  #cluster: Cluster
  readonly #options: VerifyOptions
  readonly #nodes: NodeReport[] = []
  readonly #probes: NodeProbe[] = []
  readonly #problems: Problem[] = []
  readonly #created = new Set<Report['leftovers'][number]>()
  #traffic: TrafficReport | null = null

  constructor(cluster: Cluster, options: VerifyOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** Rejects only if the bootstrap addresses do not lead to a cluster. */
  async run(): Promise<Report> {
    const { name: topic, signal } = this.#options
    const reached = await this.#connectToAll()
    if (reached.length > 0 && !signal.aborted) {
      const { deps, options } = this.#cluster
      const bootstrap = reached.map(({ address }) => address!)
      this.#cluster = new Cluster(deps, { ...options, bootstrap, onIsolated: undefined })
      try {
        await this.#exercise(reached)
      } finally {
        await Promise.all(this.#probes.map((probe) => probe.close()))
        await this.#cluster.close()
        // An idle connection to a machine that has since lost power would use up the timeout.
        this.#cluster = new Cluster(deps, this.#cluster.options)
        await this.#cleanUp()
        await this.#cluster.close()
      }
    }
    const nodes = this.#nodes.sort((a, b) => a.node - b.node)
    const outcome = {
      traffic: this.#traffic,
      problems: this.#problems,
      leftovers: [...this.#created],
    }
    return { verdict: this.#verdict, topic, nodes, ...outcome }
  }

  get #verdict(): Report['verdict'] {
    if (this.#problems.some(({ isDenied }) => !isDenied)) return 'failed'
    if (this.#problems.length > 0) return 'denied'
    return this.#options.signal.aborted && this.#traffic === null ? 'interrupted' : 'passed'
  }

  /** Returns the brokers that respond at their advertised addresses. */
  async #connectToAll(): Promise<NodeReport[]> {
    const { brokers, unlistedNodes, clusterId } = await describeNodes(remoteRequests(this.#cluster))
    for (const { nodeId: node, isFenced } of unlistedNodes) {
      this.#nodes.push({ node, address: null, latenciesMs: {}, coordinators: {} })
      if (isFenced) this.#fail('connect', node, unavailable('the node is down or fenced'))
    }
    if (brokers.length === 0) this.#fail('connect', null, unavailable('no broker is registered'))
    const reached = brokers.map(async (broker) => {
      const report = {
        node: broker.brokerId,
        address: hostPort(broker),
        latenciesMs: {},
        coordinators: {},
      }
      this.#nodes.push(report)
      return (await this.#timed('connect', report, () => this.#connect(broker, clusterId)))
        ? [report]
        : []
    })
    return (await Promise.all(reached)).flat()
  }

  async #connect(broker: ClusterDescription['brokers'][number], clusterId: string): Promise<void> {
    const { brokerId, host, port, isFenced } = broker
    if (isFenced) throw unavailable('the node is down, drained or cut off from the controller')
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
      throw error instanceof ClientError && error.code !== 'denied'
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
    const leaders = await this.#createTopic()
    if (leaders === undefined) return
    const ids = reached.map(({ node }) => node)
    await Promise.all(reached.map((one) => this.#probe(one, leaders.indexOf(one.node), ids)))
    if (durationMs === 0 || this.#problems.length > 0 || signal.aborted) return
    this.#created.add({ type: 'group', name })
    onSoak?.()
    const soak = new Soak(this.#cluster, {
      name,
      probes: this.#probes,
      durationMs,
      signal,
      onProgress,
    })
    const { traffic, problems } = await soak.run()
    this.#traffic = traffic
    this.#problems.push(...problems)
  }

  /** Returns the leader of each partition. The controller spreads them evenly over the brokers. */
  async #createTopic(): Promise<readonly number[] | undefined> {
    const { name } = this.#options
    const requests = remoteRequests(this.#cluster)
    const partitions = this.#nodes.filter(({ address }) => address !== null).length
    const create = (replicationFactor: number): Promise<unknown> =>
      createTopic(requests, { name, partitions, replicationFactor, configs: CONFIGS }).catch(
        (error: unknown) => {
          // Brokers that are cordoned or leaving accept no replicas.
          if (replicationFactor === 1 || !hasCode(error, [INVALID_REPLICATION_FACTOR])) throw error
          return create(replicationFactor - 1)
        },
      )
    const isCreated = await this.#attempt('create', null, () =>
      create(Math.min(this.#nodes.length, REPLICAS_MAX)),
    )
    // A request that has timed out may still have created the topic.
    if (isCreated || !this.#problems.at(-1)!.isDenied) this.#created.add({ type: 'topic', name })
    if (!isCreated) return undefined
    let leaders: readonly number[] | undefined
    await this.#attempt('describe', null, async () => {
      await untilLed(requests, name)
      leaders = await this.#cluster.leaders(name)
    })
    return leaders
  }

  async #probe(report: NodeReport, partition: number, reachedIds: number[]): Promise<void> {
    const { node, coordinators } = report
    const { name, signal } = this.#options
    if (partition < 0) {
      const reason = 'the node was given no partition; it may be demoted, cordoned or leaving'
      return this.#fail('write', node, unavailable(reason))
    }
    const cluster = new Cluster(this.#cluster.deps, this.#cluster.options)
    const probe = new NodeProbe(cluster, node, name, partition)
    this.#probes.push(probe)
    if (!(await this.#attempt('write', node, () => untilLed(remoteRequests(cluster), name)))) return
    for (const step of ['write', 'read', 'commit', 'transaction'] as const) {
      if (signal.aborted) return
      if (step === 'commit' || step === 'transaction') {
        const isAimed = await this.#attempt(step, node, async () => {
          coordinators[step] = await probe.aim(step, reachedIds)
        })
        if (!isAimed) return
        if (step === 'commit') this.#created.add({ type: 'group', name: probe.keys.commit! })
      }
      const isDone = await this.#timed(step, report, async () => {
        await probe[step]()
        // The client follows a failover, which must not make the failed node pass.
        const { leaderId } = await cluster.leader(name, partition)
        if (leaderId !== node) throw unavailable(`the node lost its partition to node ${leaderId}`)
      })
      if (!isDone) return
    }
  }

  async #cleanUp(): Promise<void> {
    const requests = remoteRequests(this.#cluster)
    const removals = [...this.#created].map(async (one) => {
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
        this.#created.delete(one)
    })
    await Promise.all(removals)
  }

  async #timed(step: NodeStep, report: NodeReport, work: () => Promise<void>): Promise<boolean> {
    const { clock } = this.#cluster
    const startedMs = clock.monotonicMs()
    const isDone = await this.#attempt(step, report.node, work)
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
