/**
 * Compares the client traffic of this node with that of its peers. The peers are asked only while
 * this node has no client requests, or has a partition that receives enough to be hot.
 */

import type { Clock } from '../../../base/clock.ts'
import { inBackground, type Steps, walk } from '../../../base/slices.ts'
import { isInternalTopic, VERIFY_PREFIX } from '../../../base/wire/topic-names.ts'
import { ANONYMOUS } from '../../../kafka/client-permissions.ts'
import type { NodeView } from '../../node-view.ts'
import { MINUTE_MS, SAMPLE_MS, Series } from './series.ts'
import type { Flow } from './throughput.ts'

/** No HTTP route leads to this service, so it applies no ACLs. */
const SERVICE = 'client-traffic'
const TIMEOUT_MS = 2000
export const QUIET_MS = MINUTE_MS
const TOPICS_MAX = 1000
/** A client that only bootstraps from a node sends none of these. */
const LEADER_APIS = ['Produce', 'Fetch', 'ShareFetch', 'QueueJobs']
/** These also prove that the advertised address works, even while the consumers fetch nothing. */
const MEMBER_APIS = ['Heartbeat', 'ConsumerGroupHeartbeat', 'ShareGroupHeartbeat']

interface PeerTraffic {
  /** Whether the node has just served a producer or a consumer. */
  readonly hasClients: boolean
  /** The topics that clients keep writing on the node, or that its groups consume. */
  readonly usedTopics: readonly string[]
  /** The node's partitions of the requested topics. */
  readonly inflows: readonly Inflow[]
}

export interface TrafficFacts {
  /** The topics that this node leads, if it has had no client for `QUIET_MS`. */
  readonly unvisited: ReadonlySet<string>
  readonly nodes: readonly PeerTraffic[]
}

export class TrafficComparison {
  readonly #node: NodeView
  readonly #clock: Clock
  #inflows = new InflowSamples()
  readonly #consumedTopics: () => Iterable<string>
  #requests = { count: 0, changedMs: Number.NEGATIVE_INFINITY }
  readonly #heartbeats = new Series(QUIET_MS)
  #quietMs = Number.POSITIVE_INFINITY

  constructor(node: NodeView, clock: Clock, consumedTopics: () => Iterable<string>) {
    this.#node = node
    this.#consumedTopics = consumedTopics
    this.#clock = clock
    node.relay.serve(SERVICE, async (_user, body) => {
      const { topics } = JSON.parse(body.toString()) as { topics: string[] }
      return Buffer.from(JSON.stringify(this.#describe(topics)))
    })
  }

  async sample(atMs: number): Promise<TrafficFacts> {
    const { server, partitions } = this.#node
    this.#inflows = await inBackground(this.#clock, this.#inflows.next(partitions.all(), atMs))
    const countOf = (names: readonly string[]) =>
      server.probe.apis.reduce(
        (sum, api) => sum + (api && names.includes(api.name) ? api.fromApplications : 0),
        0,
      )
    const count = countOf(LEADER_APIS)
    this.#heartbeats.add(atMs, countOf(MEMBER_APIS))
    if (count !== this.#requests.count) this.#requests = { count, changedMs: atMs }
    this.#quietMs = atMs - this.#requests.changedMs
    const isQuiet = this.#quietMs >= QUIET_MS && this.#heartbeats.rate(atMs - QUIET_MS, atMs) === 0
    const unvisited = isQuiet ? this.#inflows.ledTopics : new Set<string>()
    const busy = this.#inflows.busyTopics
    const nodes = unvisited.size + busy.size === 0 ? [] : await this.#askAll([...busy])
    return { unvisited, nodes }
  }

  #describe(topics: readonly string[]): PeerTraffic {
    const used = new Set([...this.#inflows.writtenTopics, ...this.#consumedTopics()])
    return {
      hasClients: this.#quietMs <= 2 * SAMPLE_MS,
      usedTopics: [...used].slice(0, TOPICS_MAX),
      inflows: topics.flatMap((topic) => this.#inflows.of(topic, this.#node.settings.nodeId)),
    }
  }

  /** Includes this node, and leaves out the nodes that do not respond. */
  async #askAll(topics: readonly string[]): Promise<PeerTraffic[]> {
    const { relay, quorum } = this.#node
    const user = { principal: ANONYMOUS, host: '' }
    const body = Buffer.from(JSON.stringify({ topics }))
    const calls = [...quorum.image.brokers.values()]
      .filter(({ isFenced }) => !isFenced)
      .map(({ id }) =>
        relay.call({ nodeId: id, user, service: SERVICE, body, timeoutMs: TIMEOUT_MS }),
      )
    return (await Promise.all(calls)).flatMap((one) => (one ? JSON.parse(one.toString()) : []))
  }
}

export const HOT_MINUTES = 5
const HOT_BYTES_PER_SECOND = 100_000

export interface Inflow {
  readonly topic: string
  readonly partition: number
  readonly leader: number
  /** Bytes per second in each of the last minutes, newest first. A new leader has fewer. */
  readonly rates: readonly number[]
}

/** Whether a partition has received enough to be hot, whatever the others received. */
export const isBusy = ({ rates }: Pick<Inflow, 'rates'>): boolean =>
  rates.length >= HOT_MINUTES && rates.every((rate) => rate > HOT_BYTES_PER_SECOND)

/** One sample of the bytes that producers write to the partitions that this node leads. */
class InflowSamples {
  /** The topics with a partition that this node has led for at least `QUIET_MS`. */
  readonly ledTopics = new Set<string>()
  /** The topics that were written throughout `QUIET_MS`. A few records prove nothing. */
  readonly writtenTopics = new Set<string>()
  readonly busyTopics = new Set<string>()
  readonly #topics = new Map<string, Map<Flow, Series>>();

  *next(replicas: Iterable<Flow>, atMs: number): Steps<InflowSamples> {
    const next = new InflowSamples()
    yield* walk(replicas, (replica) => {
      const { topic, isLeader, traffic } = replica
      if (!isLeader || isInternalTopic(topic) || topic.startsWith(VERIFY_PREFIX)) return
      const series = this.#topics.get(topic)?.get(replica) ?? new Series(HOT_MINUTES * MINUTE_MS)
      series.add(atMs, traffic.bytesIn)
      next.#topics.set(topic, (next.#topics.get(topic) ?? new Map()).set(replica, series))
      if (series.spanMs >= QUIET_MS) next.ledTopics.add(topic)
      if (isSteady(series)) next.writtenTopics.add(topic)
      if (series.increase > 0 && isBusy({ rates: ratesOf(series) })) next.busyTopics.add(topic)
    })
    return next
  }

  of(topic: string, leader: number): Inflow[] {
    return [...(this.#topics.get(topic) ?? [])]
      .filter(([{ isLeader }]) => isLeader)
      .map(([{ index }, series]) => ({ topic, partition: index, leader, rates: ratesOf(series) }))
  }
}

/** Whether each third of `QUIET_MS` had a write. */
function isSteady(series: Series): boolean {
  const at = (thirds: number) => series.at(series.lastMs - (thirds * QUIET_MS) / 3)
  return [0, 1, 2].every((thirds) => at(thirds) > at(thirds + 1))
}

function ratesOf(series: Series): number[] {
  const rates: number[] = []
  for (let minute = 1; minute * MINUTE_MS <= series.spanMs; minute++) {
    const fromMs = series.lastMs - minute * MINUTE_MS
    rates.push(Math.round(series.rate(fromMs, fromMs + MINUTE_MS)))
  }
  return rates
}
