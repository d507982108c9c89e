/** Three brokers of either kind, with a proxy in front of each, and their operator. */
import { setTimeout as sleep } from 'node:timers/promises'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { until } from '../../../base/testing/until.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { ask, remoteRequests, succeeded } from '../../../libraries/client/admin/requests.ts'
import { type Client, connect } from '../../../libraries/client/client.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import type { Peer } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import { prepareKafkaLibs } from '../../rig/toolchains.ts'
import { ErrorProxy, type OnError } from './error-proxy.ts'

const NODES = 3
const CHECK_MS = 500
/** The length of a day while it passes. */
const DAY_MS = 1000
const REAL_DAY_MS = 86_400_000
const LIMIT_MS = 300_000
const STALL = /"event":"(node\.paused|peer\.disconnected|raft\.leader_changed)"/g
const ALL_BROKERS = { resourceType: 4, resourceName: '' }

/** These settings scale time down, and spare the brokers some partitions. */
const SETTINGS = {
  // A busy test machine must not look like a failed node.
  'broker.session.timeout.ms': '18000',
  'group.initial.rebalance.delay.ms': '0',
  'log.initial.task.delay.ms': '0',
  'log.retention.check.interval.ms': `${CHECK_MS}`,
  'producer.id.expiration.check.interval.ms': `${CHECK_MS}`,
  'offsets.topic.num.partitions': '3',
}

const urls = (ports: Record<string, number>) =>
  Object.entries(ports)
    .map(([name, port]) => `${name}://127.0.0.1:${port}`)
    .join(',')

export class Site implements AsyncDisposable {
  /** The operator's client. It bypasses the proxies, as the traffic between brokers does. */
  readonly operator: Client
  readonly #cluster: Cluster
  readonly #group: ServerGroup
  readonly #proxies: readonly ErrorProxy[]

  private constructor(group: ServerGroup, proxies: readonly ErrorProxy[], operator: Client) {
    this.#group = group
    this.#proxies = proxies
    this.operator = operator
    const deps = { network: realNetwork, clock: realClock }
    this.#cluster = new Cluster(deps, {
      bootstrap: group.bootstrap.split(','),
      clientId: 'operator',
      timeoutMs: 20_000,
    })
  }

  /** `program` is the `odradek.cjs` of another build. */
  static async start(peer: Peer, program: string | undefined, onError: OnError): Promise<Site> {
    const [listeners, advertised] = [await freePorts(NODES), await freePorts(NODES)]
    const group = await ServerGroup.start({
      count: NODES,
      peer,
      program,
      readyTimeoutMs: LIMIT_MS,
      ...(peer === 'kafka' && {
        kafkaLibs: await prepareKafkaLibs(),
        runtimeArguments: ['-XX:TieredStopAtLevel=1'],
      }),
      properties: SETTINGS,
      propertiesOf: (at, { kafka, controller }) => ({
        listeners: urls({ PLAINTEXT: kafka, CLIENTS: listeners[at]!, CONTROLLER: controller }),
        'advertised.listeners': urls({ PLAINTEXT: kafka, CLIENTS: advertised[at]! }),
        'listener.security.protocol.map':
          'PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT',
      }),
    })
    const proxies = advertised.map((port, at) => ErrorProxy.open(port, listeners[at]!, onError))
    const operator = await connect({ brokers: group.bootstrap })
    return new Site(group, await Promise.all(proxies), operator)
  }

  get bootstrap(): string {
    return this.#proxies.map(({ address }) => address).join(',')
  }

  /**
   * Lets a day pass, so that idle producers expire and idle connections close. A day is short only
   * during this call, or a producer could expire while it retries.
   */
  async passDay({ closesConnections = true } = {}): Promise<void> {
    await this.#expireProducersAfter(DAY_MS)
    for (const proxy of this.#proxies) proxy.closeIdleConnections(closesConnections ? DAY_MS : 0)
    await sleep(DAY_MS + 2 * CHECK_MS)
    for (const proxy of this.#proxies) proxy.closeIdleConnections(0)
    await this.#expireProducersAfter(REAL_DAY_MS)
  }

  /** Counts the log lines in which an Odradek node reports that it or another one has stalled. */
  countStalls(): number {
    const logs = this.#group.nodes.map((node) => node.logTail(Number.POSITIVE_INFINITY))
    return logs.join().match(STALL)?.length ?? 0
  }

  /** Restarts one broker after another, and gives each its partitions back. */
  async restartInTurn(): Promise<void> {
    for (const node of this.#group.nodes) {
      await node.stop()
      await node.start()
      await waitUntilInSync(this.#cluster, null, LIMIT_MS)
      await until('the preferred replicas lead', async () => {
        await this.operator.admin.electLeaders()
        const { topics } = await this.#cluster.metadata(null)
        const partitions = topics.flatMap((topic) => topic.partitions)
        return partitions.every(({ leaderId, replicaNodes }) => leaderId === replicaNodes[0])
      })
    }
  }

  async #expireProducersAfter(ms: number): Promise<void> {
    const configs = [{ name: 'producer.id.expiration.ms', configOperation: 0, value: `${ms}` }]
    const body = { resources: [{ ...ALL_BROKERS, configs }], validateOnly: false }
    const request = { to: 'controller', api: incrementalAlterConfigs, body } as const
    await ask(remoteRequests(this.#cluster), request, ({ responses }) =>
      succeeded(responses[0], 'the brokers'),
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.operator.close()
    await this.#cluster.close()
    for (const proxy of this.#proxies) proxy[Symbol.dispose]()
    await this.#group.remove()
  }
}
