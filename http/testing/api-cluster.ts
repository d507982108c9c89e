/** Real nodes in this process, each with its HTTP server, for tests of the cluster-wide API. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Logger, SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { PrometheusMetrics } from '../../base/real/exposition.ts'
import { realWorld } from '../../base/real/world.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import type { World } from '../../base/world.ts'
import { nodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Node } from '../../node/node.ts'
import { GrpcRpc } from '../../proto/rpc.ts'
import { clusterApi } from '../cluster-api.ts'
import { RegistrySite } from '../registry/site.ts'
import { HttpServer } from '../server/server.ts'
import { ApiClient } from './api-client.ts'

const VOTERS_MAX = 3

export interface ApiNode {
  readonly node: Node
  readonly url: string
  readonly registryUrl: string
  readonly api: ApiClient
  stop(): Promise<void>
}

export interface ApiCluster {
  readonly nodes: readonly ApiNode[]
  /** The fields of the log lines of all nodes, at the level info and above. */
  readonly log: readonly Readonly<Record<string, unknown>>[]
  /** Returns a Kafka client that is closed with the cluster. */
  client(login?: { user: string; password: string }): Cluster
  stop(): Promise<void>
}

export async function startApiCluster(
  count: number,
  settings: Readonly<Record<string, string>> = {},
  { hasSaslListener = false } = {},
): Promise<ApiCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-api-'))
  const log: Record<string, unknown>[] = []
  const keep = (_message: string, fields = {}) => void log.push(fields)
  const logger: Logger = { ...SILENT, info: keep, warn: keep, error: keep, child: () => logger }
  const ports = await freePorts(count)
  const kafkaPorts = await freePorts(count)
  const voters = ports.slice(0, VOTERS_MAX).map((port, at) => `${at + 1}@127.0.0.1:${port}`)
  // A further listener that authenticates makes HTTP need a login.
  const sasl = hasSaslListener ? 'SASL_PLAINTEXT://127.0.0.1:0,' : ''
  const worldOf = () => realWorld({ logger, rpc: new GrpcRpc({ clock: realClock }) })
  const nodes = await Promise.all(
    ports.map((port, at) =>
      startNode(worldOf(), {
        'node.id': String(at + 1),
        'process.roles': at < VOTERS_MAX ? 'broker,controller' : 'broker',
        listeners: `PLAINTEXT://127.0.0.1:${kafkaPorts[at]},${sasl}CONTROLLER://127.0.0.1:${port}`,
        ...(hasSaslListener && { 'sasl.enabled.mechanisms': 'SCRAM-SHA-512' }),
        'controller.quorum.voters': voters.join(),
        'log.dirs': join(directory, String(at + 1)),
        'flush.policy': 'none',
        'controlled.shutdown.max.wait.ms': '500',
        ...settings,
      }),
    ),
  )
  const clients: Cluster[] = []
  const world = worldOf()
  return {
    nodes,
    log,
    client(login) {
      const client = new Cluster(world, {
        bootstrap: nodes.map(({ node }) => `127.0.0.1:${node.endpoints[0]!.port}`),
        clientId: 'test',
        timeoutMs: 20_000,
        login: login && { ...login, mechanism: 'SCRAM-SHA-512', random: world.random },
      })
      clients.push(client)
      return client
    },
    async stop() {
      await Promise.all(clients.map((client) => client.close()))
      await Promise.all(nodes.map((node) => node.stop()))
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

/** Starts one node with ACLs. `admin` is a super user, and every password is `secret`. */
export function startSecuredCluster(
  users: readonly string[],
  settings: Readonly<Record<string, string>> = {},
): Promise<ApiCluster> {
  return startApiCluster(1, {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'sasl.first.users': users.map((one) => `SCRAM-SHA-512=[name=${one},password=secret]`).join(),
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
    'offsets.topic.num.partitions': '1',
    'share.coordinator.state.topic.num.partitions': '1',
    ...settings,
  })
}

async function startNode(world: World, flags: Readonly<Record<string, string>>): Promise<ApiNode> {
  const metrics = new PrometheusMetrics(realClock, { hasProcess: false })
  const node = await Node.start(world, nodeSettings(flags), (error) => {
    throw error
  })
  const server = new HttpServer(world.logger, [])
  await server.listen('127.0.0.1', 0)
  const api = clusterApi(node, world, { metrics })
  server.attach(api)
  const site = new RegistrySite(world.logger)
  const registry = new HttpServer(world.logger, [], undefined, site)
  await registry.listen('127.0.0.1', 0)
  site.attach(api.registry)
  const url = `http://127.0.0.1:${server.port}`
  return {
    node,
    url,
    registryUrl: `http://127.0.0.1:${registry.port}`,
    api: new ApiClient(url),
    async stop() {
      await registry.close()
      await server.close()
      await node.stop()
      metrics.close()
    },
  }
}
