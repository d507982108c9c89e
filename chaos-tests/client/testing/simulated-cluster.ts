/**
 * A counterpart of `startCluster` on virtual time, for tests of timeouts. Time advances only while
 * the test waits, so a busy machine cannot use up a timeout.
 */
import assert from 'node:assert/strict'
import { SEED } from '../../../base/testing/test-run.ts'
import type { ClientOptions } from '../../../libraries/client/client.ts'
import { ConnectedClient, DEFAULT_SETTINGS } from '../../../libraries/client/connected-client.ts'
import { hostOf } from '../../../libraries/client/options/host.ts'
import { wholeMs } from '../../../libraries/client/options/values.ts'
import { SimCluster } from '../../sim/runner/cluster.ts'
import { Operated } from '../../sim/scenarios/operated-cluster.ts'
import { eventually, REAL_TIME, stage } from './fixture.ts'

export interface SimulatedCluster extends AsyncDisposable {
  readonly bootstrap: string
  readonly nodes: readonly {
    kill(): void
    start(): Promise<void>
    pause(): void
    resume(): void
  }[]
  /** Freezes or thaws the process of the client that was connected with this `clientId`. */
  setPaused(clientId: string, isPaused: boolean): void
}

const STEP_MS = 10

export async function startSimulatedCluster(
  nodes: number,
  settings: Readonly<Record<string, string>>,
): Promise<SimulatedCluster> {
  const cluster = new SimCluster(`client ${SEED}`, {
    nodes,
    settings,
    maybeProbability: 0,
    latencyUs: () => 200,
    diskLatencyUs: () => 100,
    isPunctual: true,
  })
  const all = new Operated(cluster)
  await all.start(...cluster.nodes.map(({ id }) => id))
  stage.clock = cluster.clientWorld('test').clock
  stage.connect = async (options) => clientOf(all, options)
  let isStopped = false
  const running = (async () => {
    while (!isStopped) await all.runFor(STEP_MS)
  })()
  return {
    bootstrap: cluster.bootstrap.join(','),
    nodes: cluster.nodes.map((node) => ({
      kill: () => cluster.kill(node),
      start() {
        cluster.start(node)
        return eventually('the node serves', () => node.running?.state === 'running')
      },
      pause: () => node.host.freeze(),
      resume: () => node.host.thaw(),
    })),
    setPaused: (clientId, isPaused) => cluster.sim.host(clientId)[isPaused ? 'freeze' : 'thaw'](),
    async [Symbol.asyncDispose]() {
      isStopped = true
      Object.assign(stage, REAL_TIME)
      await running
      for (const node of cluster.nodes) cluster.kill(node)
      assert.deepEqual(cluster.crashes, [], 'a node crashed')
    },
  }
}

function clientOf(all: Operated, options: ClientOptions): ConnectedClient {
  const { deliveryTimeout = DEFAULT_SETTINGS.deliveryTimeoutMs } = options
  const { random } = all.cluster.clientWorld('test')
  return new ConnectedClient(
    { cluster: all.connect(options.clientId), host: hostOf(options), random },
    { ...DEFAULT_SETTINGS, deliveryTimeoutMs: wholeMs('deliveryTimeout', deliveryTimeout, 1) },
  )
}
