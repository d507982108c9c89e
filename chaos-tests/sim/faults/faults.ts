/**
 * Implements the faults. Each fault acts on a target and is undone after its duration. `healAll`
 * undoes any that are still active.
 */

import { assert } from '../../../base/assert.ts'
import type { StorageCode } from '../../../base/errors.ts'
import type { DiskOperation } from '../../../base/sim/disk.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { churnAsFault } from '../../../tools/rig/churn.ts'
import { KAFKA_PORT, type SimCluster, type SimNode } from '../runner/cluster.ts'
import { DESTRUCTIVE_FAULTS, type FaultName, type FaultStep, type Target } from '../runner/plan.ts'
import { fetchWithoutReading } from '../workloads/stalled-clients.ts'
import { breakSector, corruptStore, cutFile, flipBits, makeStale, misdirect } from './corruption.ts'
import { blockAround } from './link-graphs.ts'
import { type CapturedFrames, replay } from './replays.ts'
import { SLOWNESSES, slowDown, starve } from './slowness.ts'
import { breakEnds } from './unreadable-ends.ts'

/** The interface through which faults act on clients. */
export interface ClientMachines {
  readonly names: readonly string[]
  /** The clients that are consumer group members. */
  readonly members: readonly string[]
  /** Recent Produce requests, for the `late-replay` fault. */
  readonly kept: CapturedFrames
  /** Kills the client's process and restarts it. */
  crash(name: string): void
  /** Powers off the client's machine without closing its connections, and restarts it later. */
  vanish(name: string): void
}

export interface FaultDeps {
  readonly cluster: SimCluster
  readonly clients: ClientMachines
  readonly random: SimRandom
}

/** Undoes a fault. */
type Undo = () => void

type DiskFaultRule = (operation: DiskOperation, path: string) => StorageCode | undefined

const FREE_BYTES_WHEN_FULL = 2000
const NEEDS_DESCRIPTOR: ReadonlySet<DiskOperation> = new Set(['open', 'list', 'syncDirectory'])
/** Appended to a fault's target if the fault was skipped to protect the only copy of data. */
export const SPARED = '(spared)'
/** Time from SIGTERM to SIGKILL. */
const GRACE_MS = 5000
const ROLL_POLL_US = 500_000
/** A slow node alternates between running and being suspended for these times. */
const RUNS_US = 10_000
const SUSPENDED_US = 60_000
/**
 * The longest time for which traffic is held back. It is short, because healing the faults does not
 * speed up messages that are already in flight.
 */
const CLOG_MAX_MS = 2000
/** The machine that replays captured requests. */
const REPLAYER = 'replayer'
const DEAF = 'deaf'
const CHURNER = 'churner'
/** One `churn` fault creates up to this many each of producers, groups and transactional IDs. */
const CHURN_MAX = 100

/** Matches the faults that end processes. */
const ENDING = /^(kill|power-loss|restart|rolling-restart|upgrade|wipe|unreadable-ends)/

/** The faults that ignore their target node, and what they affect instead. */
const UNTARGETED = [
  [/^(kill-all|power-loss-all|rolling-restart|unreadable-ends)$/, 'all'],
  [/^(split|bandwidth|slow-links|jitter|loss)$/, 'the network'],
  [/^(client-crash|client-pause|half-open|slow-reader|churn)$/, 'a client'],
] as const

export class Faults {
  readonly #cluster: SimCluster
  readonly #clients: ClientMachines
  readonly #random: SimRandom
  readonly #active = new Set<Undo>()
  /** Nodes that had disk errors or corruption. The operator restarts them when the faults end. */
  readonly #suspects = new Set<SimNode>()
  /** Nodes with corrupt files. */
  readonly #corrupted = new Set<SimNode>()
  readonly #brokenLogs = new Set<string>()

  constructor(deps: FaultDeps) {
    this.#cluster = deps.cluster
    this.#clients = deps.clients
    this.#random = deps.random
  }

  /** Starts a fault and schedules its end. Returns the target's name for the history. */
  begin(step: FaultStep): string {
    const node = this.#resolve(step.target)
    // Destroy only data that is intact elsewhere, so that recovery is always possible.
    if (DESTRUCTIVE_FAULTS.has(step.name) && !this.#cluster.isCovered(node))
      return `${node.name} ${SPARED}`
    // Killing a node now would interrupt the operator's metadata recovery.
    const isWorkedOn = this.#cluster.nodes.some(({ isInRepair }) => isInRepair)
    if (isWorkedOn && ENDING.test(step.name)) return 'no node (skipped during a repair)'
    const undo = this.#apply(step, node)
    const target = UNTARGETED.find(([names]) => names.test(step.name))?.[1] ?? node.name
    if (undo === undefined) return target
    this.#active.add(undo)
    this.#cluster.sim.scheduler.after(step.forMs * 1000, 'fault ends', () => this.#undo(undo))
    return target
  }

  /** Registers an undo function that only `healAll` runs. */
  untilHealed(undo: Undo): void {
    this.#active.add(undo)
  }

  /** Ends all faults, starts all nodes, and restarts those that had disk errors. */
  healAll(): void {
    for (const undo of [...this.#active]) this.#undo(undo)
    this.#cluster.sim.links.healAll()
    for (const node of this.#cluster.nodes) {
      if (this.#suspects.delete(node)) this.#cluster.kill(node)
      this.#cluster.start(node)
    }
  }

  /**
   * Gives an empty disk to each node that cannot start because of corruption, as an operator would.
   * Returns the names of those nodes.
   */
  replaceCorruptDisks(): string[] {
    const replaced: string[] = []
    for (const node of this.#corrupted) {
      if (node.running !== undefined || !node.isWanted) continue
      this.#cluster.wipe(node)
      this.#cluster.start(node)
      replaced.push(node.name)
    }
    this.#corrupted.clear()
    return replaced
  }

  #undo(undo: Undo): void {
    if (this.#active.delete(undo)) undo()
  }

  #resolve(target: Target): SimNode {
    if (typeof target === 'number') return this.#cluster.node(target)
    return this.#cluster.playing(target) ?? this.#random.pick(this.#cluster.nodes)
  }

  #apply(step: FaultStep, node: SimNode): Undo | undefined {
    const act = ACTIONS[step.name]
    return act({
      cluster: this.#cluster,
      clients: this.#clients,
      random: this.#random,
      suspects: this.#suspects,
      corrupted: this.#corrupted,
      brokenLogs: this.#brokenLogs,
      untilHealed: (undo) => this.#active.add(undo),
      node,
      step,
    })
  }
}

interface Act {
  readonly cluster: SimCluster
  readonly clients: ClientMachines
  readonly random: SimRandom
  readonly suspects: Set<SimNode>
  readonly corrupted: Set<SimNode>
  /** The logs that `unreadable-ends` has damaged. A second fault could destroy the last copy. */
  readonly brokenLogs: Set<string>
  /** Registers an undo function for effects that outlast the step's duration. */
  untilHealed(undo: Undo): void
  readonly node: SimNode
  readonly step: FaultStep
}

type Action = (act: Act) => Undo | undefined

const ACTIONS: Readonly<Record<FaultName, Action>> = {
  kill: ({ cluster, node }) => {
    cluster.kill(node)
    return () => cluster.start(node)
  },
  'kill-all': ({ cluster }) => {
    for (const node of cluster.nodes) cluster.kill(node)
    return () => startAll(cluster)
  },
  'power-loss': ({ cluster, node }) => {
    cluster.powerLoss(node)
    return () => cluster.start(node)
  },
  'power-loss-all': ({ cluster }) => {
    for (const node of cluster.nodes) cluster.powerLoss(node)
    return () => startAll(cluster)
  },
  restart: ({ cluster, node }) => {
    cluster.stop(node, GRACE_MS)
    return () => restart(cluster, node)
  },
  'rolling-restart': ({ cluster, untilHealed }) => {
    const waiting = [...cluster.nodes]
    let isOver = false
    const next = () => {
      const node = isOver ? undefined : waiting.shift()
      if (node === undefined) return
      cluster.stop(node, GRACE_MS)
      const poll = () => {
        if (isOver) return
        if (!node.host.isRunning) cluster.start(node)
        const isBack = node.running !== undefined
        cluster.sim.scheduler.after(ROLL_POLL_US, 'rolling restart', isBack ? next : poll)
      }
      poll()
    }
    next()
    untilHealed(() => {
      isOver = true
    })
    return undefined
  },
  pause: ({ node }) => {
    node.host.freeze()
    return () => node.host.thaw()
  },
  stall: ({ cluster, node, step, untilHealed }) => {
    node.host.freeze()
    const stallUs = 500_000 + Math.floor(step.draw * 9_500_000)
    cluster.sim.scheduler.after(stallUs, 'stall ends', () => node.host.thaw())
    untilHealed(() => node.host.thaw())
    return undefined
  },
  wipe: ({ cluster, node }) => {
    cluster.wipe(node)
    return () => cluster.start(node)
  },
  'slow-node': ({ cluster, node }) => starve(cluster, node, SUSPENDED_US, RUNS_US),
  'sick-node': ({ cluster, node, step }) =>
    slowDown(cluster, node, SLOWNESSES[Math.floor(step.draw * SLOWNESSES.length)]!),
  // A node that runs out of a resource is not restarted afterwards: it must recover by itself.
  'no-descriptors': (act) =>
    sometimes(act, (operation) => (NEEDS_DESCRIPTOR.has(operation) ? 'EMFILE' : undefined)),
  'low-memory': ({ cluster, node, step }) => {
    // As with an out-of-memory kill, the process dies and restarts with less memory.
    const bytes = Math.ceil(20_000 + step.draw * 500_000)
    node.settings = { 'queued.max.request.bytes': `${bytes}` }
    restart(cluster, node)
    return () => {
      node.settings = {}
      restart(cluster, node)
    }
  },
  upgrade: ({ cluster, node }) => {
    node.isUpgraded = true
    cluster.stop(node, GRACE_MS)
    cluster.start(node)
    return () => {
      node.isUpgraded = false
      cluster.stop(node, GRACE_MS)
      cluster.start(node)
    }
  },
  reset: ({ cluster, clients, node, random }) => {
    cluster.sim.reset(random.pick(clients.names), node.name)
    return undefined
  },
  'reset-all': ({ cluster, clients, node }) => {
    for (const name of [...clients.names, ...others(cluster, node)]) {
      cluster.sim.reset(name, node.name)
    }
    return undefined
  },
  'cut-client': ({ cluster, clients, node, random }) => {
    return cut(cluster, [random.pick(clients.names)], [node.name], 'both')
  },
  cut: ({ cluster, node, step }) => {
    return cut(cluster, [node.name], [otherOf(cluster, node, step)], 'both')
  },
  'cut-one-way': ({ cluster, node, step }) => {
    return cut(cluster, [node.name], [otherOf(cluster, node, step)], 'from')
  },
  isolate: ({ cluster, node }) => cut(cluster, [node.name], others(cluster, node), 'both'),
  'isolate-one-way': ({ cluster, node, step }) => {
    return cut(cluster, [node.name], others(cluster, node), step.draw < 0.5 ? 'from' : 'to')
  },
  split: ({ cluster, random }) => {
    const left = cluster.nodes.filter(() => random.chance(0.5)).map(({ name }) => name)
    const right = cluster.nodes.map(({ name }) => name).filter((name) => !left.includes(name))
    return cut(cluster, left, right, 'both')
  },
  bridge: ({ cluster, node, random }) => {
    // Partition the other nodes into two halves, both of which still reach this node.
    const rest = others(cluster, node)
    const left = rest.filter((_, index) => index % 2 === (random.chance(0.5) ? 0 : 1))
    const right = rest.filter((name) => !left.includes(name))
    return cut(cluster, left, right, 'both')
  },
  firewall: ({ cluster, node, random }) => blockAround(cluster, node, random),
  clog: ({ cluster, node, step }) => {
    // Hold back all traffic to the node, and deliver it in a burst when the link clears.
    const freeUs = cluster.sim.scheduler.nowUs + Math.min(step.forMs, CLOG_MAX_MS) * 1000
    return withLatency(cluster, (usual, _, to) => {
      const leftUs = to === node.name ? freeUs - cluster.sim.scheduler.nowUs : 0
      return usual + Math.max(0, leftUs)
    })
  },
  bandwidth: ({ cluster, step }) => {
    const { links } = cluster.sim
    links.bytesPerSecond = Math.ceil(20_000 + step.draw * 500_000)
    return () => {
      links.bytesPerSecond = 0
    }
  },
  'slow-links': ({ cluster, step }) => {
    const extraUs = Math.floor(step.draw * 200_000)
    return withLatency(cluster, (usual) => usual + extraUs)
  },
  jitter: ({ cluster, random, step }) => {
    const mostUs = Math.ceil(1000 + step.draw * 500_000)
    return withLatency(cluster, (usual) => (random.chance(0.2) ? random.below(mostUs) : usual))
  },
  loss: ({ cluster, step }) => {
    const { links } = cluster.sim
    links.lossProbability = step.draw * 0.2
    return () => {
      links.lossProbability = 0
    }
  },
  'slow-disk': ({ cluster, node, step, random }) => {
    const mostUs = Math.ceil(10_000 + step.draw * 2_000_000)
    node.host.disk.latencyUs = () => random.below(mostUs)
    return () => cluster.restoreDisk(node)
  },
  'disk-full': ({ cluster, node }) => {
    const { disk } = node.host
    disk.quotaBytes = disk.usedBytes() + FREE_BYTES_WHEN_FULL
    node.host.kv.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    return () => cluster.restoreDisk(node)
  },
  'short-write': (act) => {
    // Part of the write succeeds, and the next write may find free space again.
    return sometimes(act, (operation) => (operation === 'write' ? 'ENOSPC' : undefined))
  },
  'write-error': (act) => failing(act, (operation) => (operation === 'write' ? 'EIO' : undefined)),
  'sync-error': (act) =>
    failing(act, (operation) => {
      return operation === 'sync' || operation === 'syncDirectory' ? 'EIO' : undefined
    }),
  'read-error': (act) => failing(act, (operation) => (operation === 'read' ? 'EIO' : undefined)),
  flip: ({ node, random, suspects, corrupted }) => {
    return corrupt({ node, suspects, corrupted }, () => flipBits(node.host.disk, random))
  },
  'misdirected-write': ({ node, random, suspects, corrupted }) => {
    return corrupt({ node, suspects, corrupted }, () => misdirect(node.host.disk, random))
  },
  'stale-read': ({ node, random, suspects, corrupted }) => {
    return corrupt({ node, suspects, corrupted }, () => makeStale(node.host.disk, random))
  },
  'bad-sector': ({ node, random, suspects, corrupted }) => {
    return corrupt({ node, suspects, corrupted }, () => breakSector(node.host.disk, random))
  },
  'file-loss': ({ node, random, suspects, corrupted }) => {
    return corrupt({ node, suspects, corrupted }, () => cutFile(node, random))
  },
  // No operator restarts these nodes or replaces their disks.
  'unreadable-ends': ({ cluster, random, step, brokenLogs }) => {
    const { topics } = cluster.controller()!.running!.quorum.image
    for (const node of cluster.nodes) {
      if (step.draw < 0.5) cluster.kill(node)
      else cluster.powerLoss(node)
      node.diskLife++
    }
    for (const { name: topic, partitions } of topics.values()) {
      for (const { index, replicas, isr } of partitions) {
        const name = `${topic}-${index}`
        if (replicas.length < 3 || isr.length < replicas.length || brokenLogs.has(name)) continue
        const disks = replicas.map((id) => cluster.node(id).host.disk)
        if (breakEnds(disks, name, random).length > 0) brokenLogs.add(name)
      }
    }
    return () => startAll(cluster)
  },
  'store-damage': ({ node, random, step }) => {
    corruptStore(node.host.kv, `${node.metadataDirectory}/state`, random, step.draw)
    return undefined
  },
  'store-error': ({ cluster, node, random, step }) => {
    node.host.kv.fault = () => (random.chance(step.draw) ? 'EIO' : undefined)
    return () => cluster.restoreDisk(node)
  },
  'clock-jump': ({ node, step }) => {
    node.host.setClock(Math.floor((step.draw - 0.5) * 2 * 86_400_000))
    return () => node.host.setClock(0)
  },
  'clock-skew': ({ node, step }) => {
    node.host.setClock(0, (step.draw - 0.5) * 400)
    return () => node.host.setClock(0)
  },
  'clock-strobe': ({ cluster, node, random }) => {
    let isOver = false
    const strobe = () => {
      if (isOver) return
      node.host.setClock(random.between(-2000, 2000))
      cluster.sim.scheduler.after(20_000, 'strobe', strobe)
    }
    strobe()
    return () => {
      isOver = true
      node.host.setClock(0)
    }
  },
  'client-crash': ({ clients, random }) => {
    clients.crash(random.pick(clients.names))
    return undefined
  },
  'half-open': ({ clients, random }) => {
    clients.vanish(random.pick(clients.names))
    return undefined
  },
  'late-replay': ({ cluster, clients, node, random }) => {
    const { kept } = clients
    const frames = Array.from({ length: 1 + random.below(5) }, () => {
      return kept.at(random.below(Math.max(1, kept.count)))
    }).filter((frame) => frame !== undefined)
    if (frames.length === 0) return undefined
    const to = { host: node.name, port: KAFKA_PORT }
    const sending = replay(cluster.clientWorld(REPLAYER).network, to, frames)
    return () => {
      void sending.then((connection) => connection?.destroy())
    }
  },
  'client-pause': ({ cluster, clients, random }) => {
    const { names, members } = clients
    const isMember = members.length > 0 && random.chance(0.5)
    const host = cluster.sim.host(random.pick(isMember ? members : names))
    host.freeze()
    return () => host.thaw()
  },
  'deaf-client': ({ cluster, node }) => {
    const places = [...(node.running?.partitions.all() ?? [])]
      .filter(({ isLeader }) => isLeader)
      .map(({ topic, index }) => ({ topic, partition: index }))
    const to = { host: node.name, port: KAFKA_PORT }
    const fetching = fetchWithoutReading(cluster.clientWorld(DEAF).network, to, places)
    return () => {
      void fetching.then((connection) => connection?.destroy())
    }
  },
  churn: ({ cluster, step }) => {
    const bootstrap = cluster.nodes.map(({ name }) => `${name}:${KAFKA_PORT}`)
    const client = new Cluster(cluster.clientWorld(CHURNER), {
      bootstrap,
      clientId: CHURNER,
      timeoutMs: 2000,
    })
    const count = Math.ceil(step.draw * CHURN_MAX)
    void churnAsFault(client, {
      prefix: `churn-${step.atMs}`,
      count,
      nodes: bootstrap.length,
      lanes: 2,
    })
    return () => void client.close()
  },
  'slow-reader': ({ cluster, clients, random }) => {
    const name = random.pick(clients.names)
    return withLatency(cluster, (usual, from, to) =>
      from === name || to === name ? usual + 150_000 : usual,
    )
  },
}

/** Corrupts a disk, and marks its node for a restart and, if necessary, a disk replacement. */
function corrupt(
  { node, suspects, corrupted }: Pick<Act, 'node' | 'suspects' | 'corrupted'>,
  act: () => void,
): undefined {
  act()
  node.diskLife++
  suspects.add(node)
  corrupted.add(node)
}

function restart(cluster: SimCluster, node: SimNode): void {
  if (node.host.isRunning) cluster.kill(node)
  cluster.start(node)
}

function startAll(cluster: SimCluster): void {
  for (const node of cluster.nodes) cluster.start(node)
}

function others(cluster: SimCluster, node: SimNode): string[] {
  return cluster.nodes.filter((other) => other !== node).map(({ name }) => name)
}

function otherOf(cluster: SimCluster, node: SimNode, step: FaultStep): string {
  const names = others(cluster, node)
  assert(names.length > 0, 'a network fault needs at least two nodes')
  return names[Math.floor(step.draw * names.length)]!
}

function cut(
  cluster: SimCluster,
  left: readonly string[],
  right: readonly string[],
  direction: 'both' | 'from' | 'to',
): Undo {
  const { links } = cluster.sim
  const pairs = left.flatMap((a) => right.map((b) => [a, b] as const))
  for (const [a, b] of pairs) {
    if (direction !== 'to') links.cutOneWay(a, b)
    if (direction !== 'from') links.cutOneWay(b, a)
  }
  return () => {
    for (const [a, b] of pairs) links.heal(a, b)
  }
}

function withLatency(
  cluster: SimCluster,
  change: (usualUs: number, from: string, to: string) => number,
): Undo {
  const { links } = cluster.sim
  const usual = cluster.usualLatencyUs
  links.latencyUs = (random, from, to) => change(usual(random, from, to), from, to)
  return () => {
    links.latencyUs = usual
  }
}

/** Like `sometimes`, but the operator restarts the node when the faults end. */
function failing(act: Act, rule: DiskFaultRule): Undo {
  act.suspects.add(act.node)
  return sometimes(act, rule)
}

/** Makes a random fraction of a node's disk operations fail according to `rule`. */
function sometimes({ cluster, node, random, step }: Act, rule: DiskFaultRule): Undo {
  const { disk } = node.host
  const chance = step.draw < 0.3 ? 1 : step.draw * 0.2
  const isInData = step.draw < 0.7
  disk.fault = (operation, path) => {
    if (isInData && operation !== 'open' && !/\.(log|index|timeindex)$/.test(path)) return undefined
    return random.chance(chance) ? rule(operation, path) : undefined
  }
  return () => cluster.restoreDisk(node)
}
