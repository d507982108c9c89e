/** Runs a single node of the current code in this process. */
import { SILENT } from '../../base/logger.ts'
import { UNSCRAPED } from '../../base/metrics.ts'
import { realClock } from '../../base/real/clock.ts'
import { realWorld } from '../../base/real/world.ts'
import { Cluster } from '../../client/cluster.ts'
import { nodeSettings } from '../../config/testing/node-settings.ts'
import { Node } from '../../node/node.ts'
import { GrpcRpc } from '../../proto/rpc.ts'
import { settingsFor } from './contents.ts'

export const CLIENT_ID = 'upgrade'

const world = realWorld({
  logger: SILENT,
  metrics: UNSCRAPED,
  rpc: new GrpcRpc({ clock: realClock }),
})

export function startNode(directory: string, format: number): Promise<Node> {
  const settings = nodeSettings({ 'log.dirs': directory, ...settingsFor(format) })
  return Node.start(world, settings, (error) => {
    throw error
  })
}

export function clientOf(port: number): Cluster {
  const bootstrap = [`127.0.0.1:${port}`]
  return new Cluster(world, { bootstrap, clientId: CLIENT_ID, timeoutMs: 10_000 })
}
