/**
 * Keeps a client with the nodes that are in contact with the metadata quorum. An isolated node
 * still responds, but with stale metadata, and admin requests that it accepts only time out.
 */
import { hostPort } from '../../base/address.ts'
import { describeCluster } from '../../base/wire/messages/60-describe-cluster.ts'
import type { Infer } from '../../base/wire/schema.ts'
import { BrokerConnection, type ClientDeps } from './connection.ts'
import { ClientError } from './errors.ts'
import { type Nodes, type NodesOptions, splitAddress } from './nodes.ts'

/** How long a node is trusted after it has named a controller. */
const TRUST_MS = 1000
const SEARCH_TIMEOUT_MS = 2000
/** A fenced node is probably down, and looking at it must not delay the work much. */
const FENCED_TIMEOUT_MS = 500

export type NodeView = Infer<typeof describeCluster.response>

export interface IsolatedNode {
  readonly nodeId: number
  readonly address: string
}

const REQUEST = { includeClusterAuthorizedOperations: false, includeUnlistedNodes: true }

/**
 * Asks one address for its view of the cluster, on a connection of its own. Returns undefined if it
 * does not respond in time.
 */
export async function viewAt(
  deps: ClientDeps,
  options: NodesOptions,
  address: string,
  limitMs = SEARCH_TIMEOUT_MS,
): Promise<NodeView | undefined> {
  const { clientId, login } = options
  const timeoutMs = Math.min(options.timeoutMs, limitMs)
  let connection: BrokerConnection | undefined
  try {
    const target = { ...splitAddress(address), clientId, login, timeoutMs }
    connection = await BrokerConnection.connect(deps, target)
    return await viewOn(connection, timeoutMs)
  } catch (error) {
    if (error instanceof ClientError) return undefined
    throw error
  } finally {
    connection?.close()
  }
}

function viewOn(connection: BrokerConnection, timeoutMs: number): Promise<NodeView> {
  const knowsFencing = connection.version(describeCluster) >= 2
  const request = { ...REQUEST, includeFencedBrokers: knowsFencing }
  return connection.request(describeCluster, request, timeoutMs)
}

export class Majority {
  readonly #deps: ClientDeps
  readonly #options: NodesOptions
  readonly #nodes: Nodes
  readonly #onIsolated: (node: IsolatedNode) => void
  /** The addresses that have been reported, or looked at because their node is fenced. */
  readonly #seen = new Set<string>()
  #trusted = { address: '', untilMs: 0 }
  #check: Promise<void> | undefined

  constructor(
    deps: ClientDeps,
    options: NodesOptions,
    nodes: Nodes,
    onIsolated: (node: IsolatedNode) => void,
  ) {
    this.#deps = deps
    this.#options = options
    this.#nodes = nodes
    this.#onIsolated = onIsolated
  }

  /** Like `Nodes.any`, but prefers a node that knows a controller if there is one. */
  async any(exceptId?: number): Promise<BrokerConnection> {
    const connection = await this.#nodes.any(exceptId)
    const { address, untilMs } = this.#trusted
    if (address === connection.address && this.#deps.clock.monotonicMs() < untilMs)
      return connection
    this.#check ??= this.#verify(connection).finally(() => {
      this.#check = undefined
    })
    await this.#check
    return this.#nodes.any(exceptId)
  }

  async #verify(connection: BrokerConnection): Promise<void> {
    const { address } = connection
    let view: NodeView
    try {
      view = await viewOn(connection, this.#nodes.attemptTimeoutMs(connection))
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      // A broker that lacks the API is trusted, and any other failure is the request's to report.
      if (error.code === 'unsupported') this.#trusted = { address, untilMs: Infinity }
      else this.#nodes.failed(connection)
      return
    }
    if (view.controllerId >= 0) {
      const fenced = view.brokers.filter(({ isFenced }) => isFenced).map(hostPort)
      const unseen = fenced.filter((one) => !this.#seen.has(one))
      for (const one of unseen) this.#seen.add(one)
      const views = await this.#viewsAt(unseen, FENCED_TIMEOUT_MS)
      for (const [one, other] of views) if (isCutOff(other)) this.#report(one, view)
      this.#trust(address)
    } else await this.#search(address, view)
  }

  /** Without a majority, the client stays with its node, and looks again when the trust ends. */
  async #search(address: string, own: NodeView): Promise<void> {
    const others = new Set([...this.#options.bootstrap, ...own.brokers.map(hostPort)])
    others.delete(address)
    const views = await this.#viewsAt([...others], SEARCH_TIMEOUT_MS)
    const found = [...views].find(([, view]) => isBehind(own, view))
    if (found === undefined) return this.#trust(address)
    const [best, majority] = found
    const isolated = [[address, own] as const, ...views].filter(([, one]) =>
      isBehind(one, majority),
    )
    this.#nodes.replace(
      majority.brokers.filter(({ isFenced }) => !isFenced).map(nodeOf),
      majority.clusterId,
    )
    this.#nodes.avoid(isolated.map(([one]) => one))
    // During an election, one node learns of the leader before another. That one is not fenced.
    const fenced = majority.brokers.filter(({ isFenced }) => isFenced).map(hostPort)
    for (const [one, view] of isolated) {
      if (isCutOff(view) && fenced.includes(one) && !this.#seen.has(one))
        this.#report(one, majority)
    }
    this.#trust(best)
  }

  async #viewsAt(addresses: readonly string[], timeoutMs: number): Promise<Map<string, NodeView>> {
    const views = await Promise.all(
      addresses.map((address) => viewAt(this.#deps, this.#options, address, timeoutMs)),
    )
    return new Map(
      views.flatMap((view, at) => (view === undefined ? [] : [[addresses[at]!, view]])),
    )
  }

  #trust(address: string): void {
    this.#trusted = { address, untilMs: this.#deps.clock.monotonicMs() + TRUST_MS }
  }

  #report(address: string, majority: NodeView): void {
    this.#seen.add(address)
    const { brokerId } = majority.brokers.find((broker) => hostPort(broker) === address)!
    this.#onIsolated({ nodeId: brokerId, address })
  }
}

/** Whether a node knows no controller, although another node of its cluster does. */
const isBehind = (view: NodeView, other: NodeView): boolean =>
  view.controllerId < 0 && other.controllerId >= 0 && view.clusterId === other.clusterId

/**
 * Whether a fenced node has lost the controller. A cluster that is starting reports none either,
 * but only because none of its brokers is live yet.
 */
export const isCutOff = (view: NodeView | undefined): boolean =>
  view !== undefined && view.controllerId < 0 && view.brokers.some(({ isFenced }) => !isFenced)

const nodeOf = ({ brokerId, host, port }: NodeView['brokers'][number]) => ({
  nodeId: brokerId,
  host,
  port,
})
