/** The process that generates churn. It takes a job, and reports its counts until it is killed. */
import { randomUUID } from 'node:crypto'
import type { Connection } from '../../../base/network.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { WrappedConnection, WrappedNetwork } from '../../../base/testing/wrapped-network.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Churn, type ChurnKind } from '../../rig/churn.ts'

export interface Workload {
  readonly kind: ChurnKind
  /** The number of applications. */
  readonly count: number
  readonly partitions: number
  /** The number of applications that run concurrently, and of their connections to each node. */
  readonly concurrency: number
  readonly lanes: number
  /** The rate at which further applications arrive after those, so that the pressure lasts. */
  readonly perSecond: number
}

const REPORT_MS = 200
/** The time in which a new topic reaches every node. */
const PROPAGATION_MS = 1000
const FLINK_SUBTASKS = 8

/** Writes the requests of one turn of the event loop in one system call. */
class CoalescingConnection extends WrappedConnection {
  readonly #frames: Buffer[] = []

  override write(buffers: readonly Uint8Array[]): void {
    if (this.#frames.push(Buffer.concat(buffers)) > 1) return
    setImmediate(() => super.write([Buffer.concat(this.#frames.splice(0))]))
  }
}

class CoalescingNetwork extends WrappedNetwork {
  wrap(connection: Connection): Connection {
    return new CoalescingConnection(connection)
  }
}

function nameOf(kind: ChurnKind, index: number): string {
  if (kind !== 'flink') return `app-${randomUUID()}`
  return `flink-sink-${index % FLINK_SUBTASKS}-${Math.floor(index / FLINK_SUBTASKS)}`
}

async function generate(bootstrap: string[], workload: Workload): Promise<void> {
  const { kind, count, partitions, concurrency, lanes, perSecond } = workload
  const cluster = new Cluster(
    { network: new CoalescingNetwork(realNetwork), clock: realClock },
    { bootstrap, clientId: 'churn', timeoutMs: 30_000 },
  )
  const churn = new Churn(cluster, { partitions, replicas: bootstrap.length })
  if (!(await churn.prepare()))
    throw new Error(`Failed to create the topic: ${Object.keys(churn.counts.errors)}`)
  await cluster.pause(PROPAGATION_MS)
  setInterval(() => process.send!(churn.counts), REPORT_MS)
  let started = 0
  const loops = Array.from({ length: concurrency }, async (_, at) => {
    // The load rises gradually, because the nodes' code is not compiled yet.
    while (started < 2 * at) await cluster.pause(REPORT_MS)
    const runNext = () => churn.run(kind, nameOf(kind, started++), at % lanes)
    while (started < count) await runNext()
    const intervalMs = (1000 * concurrency) / perSecond
    await cluster.pause((intervalMs * at) / concurrency)
    for (;;) await Promise.all([runNext(), cluster.pause(intervalMs)])
  })
  await Promise.all(loops)
}

process.once('disconnect', () => process.exit())
await generate(process.argv[2]!.split(','), JSON.parse(process.argv[3]!))
