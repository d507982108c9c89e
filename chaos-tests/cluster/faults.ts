/**
 * The faults that can be injected into real nodes. A fault starts on a healthy cluster and undoes
 * itself before its function returns: it restarts the nodes that it stopped, and restores links and
 * disks. The run then waits for all replicas to be in sync before the next fault.
 */
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { churnAsFault } from '../../tools/rig/churn.ts'
import type { LinkFaults } from '../../tools/rig/link.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { POWER_FILE } from './machine.ts'
import { TIER_1 } from './machine-faults.ts'
import {
  type ClusterFault,
  ensureRunning,
  idOf,
  SILENCES_MS,
  SLOW_MS,
  type Stage,
} from './stage.ts'

const DOWN_MAX_MS = 3000
/** A lasting fault measures normal throughput for STEADY_MS, and then lasts for LASTING_MS. */
const STEADY_MS = 15_000
const LASTING_MS = 30_000
const KILLS_IN_A_ROW = 4
/** A fault that kills a process at a disk call picks one of this many upcoming calls. */
const CALLS_MAX = 200
const ENDS_WITHIN_MS = 10_000
const FLIPS = 20
const CHURN_MS = 5000

export const rulesFileOf = (node: { readonly directory: string }): string =>
  join(node.directory, 'storage-faults')

/** Kills the node and restarts it after a random delay. */
async function killed(stage: Stage, node: ServerProcess): Promise<void> {
  await node.kill()
  await sleep(stage.random.below(DOWN_MAX_MS))
  await node.start()
}

/**
 * Builds a fault under which throughput must hold up (progress.ts). The wait before it provides the
 * baseline, and is not recorded as part of the fault. The restart after it ends a demotion.
 */
const lastingFault =
  (during: (node: ServerProcess, stage: Stage) => Promise<void>) =>
  async (stage: Stage): Promise<void> => {
    await sleep(STEADY_MS)
    const node = await stage.target()
    stage.begins()
    await Promise.all([during(node, stage), sleep(LASTING_MS)])
    stage.ends()
    await node.kill()
    rmSync(rulesFileOf(node), { force: true })
    stage.mesh.heal()
    await node.start()
  }

async function starve(node: ServerProcess): Promise<void> {
  for (const untilMs = performance.now() + LASTING_MS; performance.now() < untilMs;) {
    node.signal('SIGSTOP')
    await sleep(500)
    node.signal('SIGCONT')
    await sleep(50)
  }
}

async function paused(stage: Stage, node: ServerProcess): Promise<void> {
  node.signal('SIGSTOP')
  await sleep(stage.random.pick(SILENCES_MS))
  node.signal('SIGCONT')
}

/**
 * Builds a fault that affects some of a node's network links: all of them, the outgoing ones, the
 * incoming ones, or those to and from one peer.
 */
const linksFault =
  (
    faults: (stage: Stage) => Partial<LinkFaults>,
    which: 'all' | 'from' | 'to' | 'one' = 'all',
  ): ((stage: Stage) => Promise<void>) =>
  async (stage) => {
    const { mesh, random } = stage
    const id = idOf(stage, await stage.target())
    const { from, to } = mesh.around(id)
    const at = random.below(from.length)
    const links = {
      all: [...from, ...to],
      from,
      to,
      one: [from[at]!, to[at]!],
    }[which]
    for (const link of links) link.set(faults(stage))
    await sleep(random.pick(SILENCES_MS))
    mesh.heal()
  }

const CUT: Partial<LinkFaults> = { isStalledForth: true, isStalledBack: true }

const clientsFault =
  (faults: Partial<LinkFaults>): ((stage: Stage) => Promise<void>) =>
  async (stage) => {
    const id = idOf(stage, await stage.target())
    stage.mesh.ofClients('writers', id).set(faults)
    stage.mesh.ofClients('readers', id).set(faults)
    await sleep(stage.random.pick(SILENCES_MS))
    stage.mesh.heal()
  }

const diskFault =
  (rules: string): ((stage: Stage) => Promise<void>) =>
  async (stage) => {
    const node = await stage.target()
    writeFileSync(rulesFileOf(node), rules)
    await sleep(SLOW_MS)
    rmSync(rulesFileOf(node))
    // A replica whose disk failed stays offline until the node restarts.
    await node.stop()
    await node.start()
  }

/** Builds a fault that kills the process at a disk call, chosen at random from the next calls. */
const failpoint =
  (rule: string): ((stage: Stage) => Promise<void>) =>
  async (stage) => {
    const node = await stage.target()
    writeFileSync(rulesFileOf(node), `${rule} after=${stage.random.below(CALLS_MAX)}\n`)
    const until = performance.now() + ENDS_WITHIN_MS
    while (node.isRunning && performance.now() < until) await sleep(20)
    rmSync(rulesFileOf(node))
    await ensureRunning(node)
  }

/** Flips random bits in the files of one node. The other nodes keep intact copies. */
function flip(stage: Stage, node: ServerProcess): void {
  const files = filesIn(node.dataDirectory).filter((path) => statSync(path).size > 0)
  for (let i = 0; i < FLIPS; i++) {
    const path = stage.random.pick(files)
    const bytes = readFileSync(path)
    const at = stage.random.below(bytes.length)
    bytes[at] = bytes[at]! ^ (1 << stage.random.below(8))
    stage.note(`${path} at ${at}`)
    writeFileSync(path, bytes)
  }
}

function filesIn(folder: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()
  return names
    .filter((name) => !/(^|\/)(\.lock|LOCK|\.power|lost\+found)$/.test(name))
    .map((name) => join(folder, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile() === true)
}

/** A node may fail to start on a corrupt disk. In that case, wipe the disk and start again. */
async function startOrWipe(stage: Stage, node: ServerProcess): Promise<void> {
  try {
    await node.start()
  } catch {
    stage.note('the node did not start on its corrupt disk, so the disk was wiped')
    await node.kill()
    wipe(node)
    await node.start()
  }
}

function wipe(node: ServerProcess): void {
  for (const name of readdirSync(node.dataDirectory)) {
    if (name === 'lost+found' || name === POWER_FILE) continue // not the node's data
    rmSync(join(node.dataDirectory, name), { recursive: true, force: true })
  }
}

async function churn({ nodes, random, note }: Stage): Promise<void> {
  const client = new Cluster(
    { network: realNetwork, clock: realClock },
    { bootstrap: nodes.map((node) => node.bootstrap), clientId: 'churner', timeoutMs: CHURN_MS },
  )
  const prefix = `churn-${random.below(2 ** 30)}`
  const [{ accepted, rejected }] = await Promise.all([
    churnAsFault(client, {
      prefix,
      count: Number.POSITIVE_INFINITY,
      nodes: nodes.length,
      lanes: 16,
    }),
    sleep(CHURN_MS).then(() => client.close()),
  ])
  note(`${accepted} accepted, ${rejected} rejected`)
}

const TIER_0: readonly ClusterFault[] = [
  {
    name: 'kill',
    about: 'kill -9, then a restart within 3 s',
    inflict: async (stage) => killed(stage, await stage.target()),
  },
  {
    name: 'absence',
    about: 'kill -9 after 15 s of steady load, then a restart 30 s later',
    inflict: lastingFault((node) => node.kill()),
  },
  {
    name: 'hung-disk',
    about: 'after 15 s of steady load, the fsyncs of one node hang for 30 s',
    inflict: lastingFault(async (node) => writeFileSync(rulesFileOf(node), 'sync delay=60000\n')),
  },
  {
    name: 'stalling-disk',
    about: 'after 15 s of steady load, each fsync of one node takes 0.7 s, for 30 s',
    inflict: lastingFault(async (node) => writeFileSync(rulesFileOf(node), 'sync delay=700\n')),
  },
  {
    name: 'slow-link',
    about: 'after 15 s of steady load, the links of one node have 100 ms of latency, for 30 s',
    inflict: lastingFault(async (node, stage) => {
      const { from, to } = stage.mesh.around(idOf(stage, node))
      for (const link of [...from, ...to]) link.set({ delayMs: 100 })
    }),
  },
  {
    name: 'starvation',
    about: 'after 15 s of steady load, one node runs for only 50 of every 550 ms, for 30 s',
    inflict: lastingFault(starve),
  },
  {
    name: 'kill-all',
    isOutage: true,
    about: 'kill -9 of all nodes at the same time',
    inflict: async ({ nodes }) => {
      await Promise.all(nodes.map((node) => node.kill()))
      await Promise.all(nodes.map((node) => node.start()))
    },
  },
  {
    name: 'kill-again',
    about: 'kill -9 several times in a row, including during startup',
    inflict: async (stage) => {
      const node = await stage.target()
      for (let i = 0; i < KILLS_IN_A_ROW; i++) {
        await node.kill()
        await node.launch()
        await sleep(stage.random.below(1000))
      }
      await node.kill()
      await node.start()
    },
  },
  {
    name: 'restart',
    about: 'SIGTERM, then a start',
    inflict: async (stage) => {
      const node = await stage.target()
      await node.stop()
      await sleep(stage.random.below(DOWN_MAX_MS))
      await node.start()
    },
  },
  {
    name: 'rolling-restart',
    about: 'SIGTERM and restart of one node at a time, waiting until each is ready',
    inflict: async ({ nodes }) => {
      for (const node of nodes) {
        await node.stop()
        await node.start()
      }
    },
  },
  {
    name: 'pause',
    about: 'SIGSTOP for 0.3 to 5 s',
    inflict: async (stage) => paused(stage, await stage.target()),
  },
  {
    name: 'pause-all',
    isOutage: true,
    about: 'SIGSTOP of all nodes for 0.3 to 5 s',
    inflict: async (stage) => {
      for (const node of stage.nodes) node.signal('SIGSTOP')
      await sleep(stage.random.pick(SILENCES_MS))
      for (const node of stage.nodes) node.signal('SIGCONT')
    },
  },
  {
    name: 'cut',
    about: 'network partition between two nodes',
    inflict: linksFault(() => CUT, 'one'),
  },
  {
    name: 'cut-one-way',
    about: 'between two nodes, requests arrive but responses do not',
    inflict: linksFault(() => ({ isStalledBack: true }), 'one'),
  },
  {
    name: 'isolate',
    about: 'network partition between one node and all others',
    inflict: linksFault(() => CUT),
  },
  {
    name: 'isolate-one-way',
    about: 'traffic from one node to the others is blocked',
    inflict: async (stage) => {
      const { from, to } = stage.mesh.around(idOf(stage, await stage.target()))
      for (const link of from) link.set({ isStalledForth: true })
      for (const link of to) link.set({ isStalledBack: true })
      await sleep(stage.random.pick(SILENCES_MS))
      stage.mesh.heal()
    },
  },
  {
    name: 'refuse',
    about: 'outgoing connections of one node are reset and refused',
    inflict: linksFault(() => ({ isRefused: true }), 'from'),
  },
  {
    name: 'delay',
    about: '50 ms of latency and 50 ms of jitter on the links of one node',
    inflict: linksFault(() => ({ delayMs: 50, jitterMs: 50 })),
  },
  {
    name: 'bandwidth',
    about: 'the links of a node are limited to 200 kB/s',
    inflict: linksFault(() => ({ bytesPerSecond: 200_000 })),
  },
  {
    name: 'reset',
    about: 'all connections between nodes are reset at once',
    inflict: async ({ mesh }) => {
      for (const link of mesh.inner()) link.reset()
    },
  },
  {
    name: 'cut-clients',
    isOutage: true,
    about: 'network partition between one node and all clients',
    inflict: clientsFault(CUT),
  },
  {
    name: 'slow-clients',
    about: '20 ms of latency and a limit of 500 kB/s for the clients of one node',
    inflict: clientsFault({ delayMs: 20, bytesPerSecond: 500_000 }),
  },
  {
    name: 'reset-clients',
    about: 'connections of clients are reset, ten times',
    inflict: async ({ mesh, nodes, random }) => {
      for (let i = 0; i < 10; i++) {
        mesh.ofClients(random.pick(['writers', 'readers']), 1 + random.below(nodes.length)).reset()
        await sleep(random.below(200))
      }
    },
  },
  {
    name: 'replay',
    about: 'the requests of a producer are sent again on a new connection',
    inflict: async ({ mesh, nodes, note }) => {
      for (let id = 1; id <= nodes.length; id++) {
        note(`${await mesh.ofClients('writers', id).replay()} bytes`)
      }
    },
  },
  {
    name: 'churn',
    about: 'a client creates and abandons producers, groups and transactional IDs for 5 s',
    inflict: churn,
  },
  {
    name: 'slow-disk',
    about: 'on one node, each write takes 20 ms longer and each fsync 200 ms',
    inflict: diskFault('write delay=20\nsync delay=200\n'),
  },
  { name: 'disk-full', about: 'ENOSPC on each write', inflict: diskFault('write ENOSPC\n') },
  {
    name: 'write-error',
    about: 'EIO on some writes',
    inflict: diskFault('write EIO chance=0.05\n'),
  },
  { name: 'read-error', about: 'EIO on some reads', inflict: diskFault('read EIO chance=0.2\n') },
  { name: 'sync-error', about: 'EIO on some syncs', inflict: diskFault('sync EIO chance=0.05\n') },
  { name: 'kill-at-write', about: 'kill -9 before a write', inflict: failpoint('write kill') },
  { name: 'kill-at-sync', about: 'kill -9 before a sync', inflict: failpoint('sync kill') },
  { name: 'kill-at-name', about: 'kill -9 before a rename', inflict: failpoint('name kill') },
  { name: 'tear', about: 'kill -9 in the middle of a write', inflict: failpoint('write tear') },
  {
    name: 'flip',
    about: 'bit flips in files of a stopped node',
    inflict: async (stage) => {
      const node = stage.nodes.at(-1)!
      await node.kill()
      flip(stage, node)
      await startOrWipe(stage, node)
    },
  },
  {
    name: 'wipe',
    about: 'a node restarts with an empty disk',
    inflict: async ({ nodes }) => {
      const node = nodes.at(-1)!
      await node.kill()
      wipe(node)
      await node.start()
    },
  },
]

export const CLUSTER_FAULTS: readonly ClusterFault[] = [...TIER_0, ...TIER_1]
export const TIER_0_NAMES: readonly string[] = TIER_0.map(({ name }) => name)
