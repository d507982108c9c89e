/**
 * A whole cluster in one process on virtual time: each node is the product itself, on a simulated
 * machine. A supervisor starts again what ended by itself, as systemd would, and counts it.
 *
 * Invariant: what happens follows from the seed and the calls; nothing here looks at a real clock.
 */
import { AssertionFailed } from '../../../base/assert.ts'
import type { SimDisk } from '../../../base/sim/disk.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import type { SimHost, SimNodeWorld } from '../../../base/sim/world.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import type { Node } from '../../../node/node.ts'
import { LateMarkers } from '../faults/late-markers.ts'
import { NextReleaseRpc } from '../faults/next-release.ts'
import { type Build, OWN_BUILD } from './builds.ts'

export const KAFKA_PORT = 9092
export const PEER_PORT = 9192
export const DATA_DIRECTORY = '/data'
/** Directories of logs: a node has one, or more of them. */
export const DISKS = [DATA_DIRECTORY, '/data2', '/data3']
export const METADATA_DISK = '/metadata'

const UNLIMITED_BYTES = 2 ** 40
const START_AGAIN_MS = 500
const START_AGAIN_MAX_MS = 4000

type Latency = (random: SimRandom, from: string, to: string) => number

export interface ClusterOptions {
  readonly nodes: number
  /** How often `world.maybe` says yes. */
  readonly maybeProbability: number
  readonly latencyUs?: Latency
  readonly diskLatencyUs?: SimDisk['latencyUs']
  /** Beyond what a node of a test needs. */
  readonly settings: Readonly<Record<string, string>>
  /** Of one node, in place of what it would have: asked at each start. */
  readonly settingsOf?: (nodeId: number) => Readonly<Record<string, string>>
  /** Directories of logs on each node; one when absent. */
  readonly disks?: number | undefined
  readonly hasMetadataDisk?: boolean | undefined
  /** Disks find names in any letter case. */
  readonly ignoresCase?: boolean | undefined
  /** Markers of transactions come when they are sent. */
  readonly isPunctual?: boolean | undefined
  /** Another release: every second node begins with it, and those that are upgraded get it. */
  readonly otherBuild?: Build | undefined
}

/** A process that ended by itself; never expected unless its disk was at fault. */
export interface Crash {
  readonly node: number
  readonly atMs: number
  readonly error: unknown
  /** The node had not finished starting. */
  readonly isStarting: boolean
}

/** A process that has stopped as it was asked to, and still holds something. */
export interface Leak {
  readonly node: number
  readonly atMs: number
  readonly holdings: readonly string[]
}

export class SimNode {
  readonly id: number
  readonly host: SimHost
  /** Present while it serves. */
  running: Node | undefined
  /** Processes that were started; tells one life from the next. */
  boots = 0
  /** When the last process ended that served; undefined while one does. */
  endedAtMs: number | undefined
  /** False: held down by a fault. */
  isWanted = true
  startFailures = 0
  /** Directories of its logs, in the order of the settings; asked at each start. */
  disks: readonly string[]
  /** A directory for the metadata alone, when it has one. */
  metadataDisk: string | undefined
  /** Who votes on metadata, when somebody has changed that in its settings. */
  voterIds: readonly number[] | undefined
  /** Somebody works on it: it starts when that is done. */
  isInRepair = false
  /** Of its own, while a fault lasts; asked at each start. */
  settings: Readonly<Record<string, string>> = {}
  /** Whether another release is installed, by default one after this; asked at each start. */
  isUpgraded = false
  /** Counts what makes its disk forget: a new one, or damage. */
  diskLife = 1
  /**
   * Until then it may be in sync with less than it had: somebody put back a copy that is too young to
   * be found out at the start (node/replicas/disk-generations.ts), so others have to object.
   */
  isOlderUntilMs = 0

  constructor(
    id: number,
    host: SimHost,
    options: Pick<ClusterOptions, 'disks' | 'hasMetadataDisk'>,
  ) {
    this.id = id
    this.host = host
    this.disks = DISKS.slice(0, options.disks ?? 1)
    this.metadataDisk = options.hasMetadataDisk === true ? METADATA_DISK : undefined
  }

  get name(): string {
    return this.host.name
  }

  /** Where the settings have its metadata. */
  get metadataDirectory(): string {
    return this.metadataDisk ?? this.disks[0]!
  }

  get directories(): string[] {
    return [...new Set([this.metadataDirectory, ...this.disks])]
  }
}

/** After its stop a node holds nothing; its connections' ends may still be on their way to it. */
const SETTLED_US = 50_000

export class SimCluster {
  readonly sim: SimWorld
  readonly nodes: readonly SimNode[]
  readonly crashes: Crash[] = []
  readonly leaks: Leak[] = []
  /** Of the links, when no fault bends it. */
  readonly usualLatencyUs: Latency
  /** Of the disks; undefined: as they are made. */
  readonly usualDiskLatencyUs: SimDisk['latencyUs'] | undefined
  /** Times at which a node began to serve, for the report. */
  readonly starts: { readonly node: number; readonly atMs: number; readonly tookMs: number }[] = []
  /** Told of each node that begins to serve. */
  onStarted: (node: SimNode, running: Node) => void = () => {}
  readonly #options: ClusterOptions

  constructor(seed: number | string, options: ClusterOptions) {
    const { maybeProbability, ignoresCase = false } = options
    this.sim = new SimWorld(seed, { maybeProbability, ignoresCase })
    this.#options = options
    this.usualLatencyUs = options.latencyUs ?? this.sim.links.latencyUs
    this.sim.links.latencyUs = this.usualLatencyUs
    this.usualDiskLatencyUs = options.diskLatencyUs
    this.nodes = Array.from({ length: options.nodes }, (_, index) => {
      return new SimNode(index + 1, this.sim.host(`n${index + 1}`), options)
    })
    for (const node of this.nodes) {
      node.isUpgraded = options.otherBuild !== undefined && node.id % 2 === 0
      this.restoreDisk(node)
    }
  }

  get nowMs(): number {
    return this.sim.scheduler.nowMs
  }

  get bootstrap(): string[] {
    return this.nodes.map(({ name }) => `${name}:${KAFKA_PORT}`)
  }

  node(id: number): SimNode {
    const node = this.nodes[id - 1]
    if (node === undefined) throw new Error(`there is no node ${id}`)
    return node
  }

  /** Nodes that serve. */
  get running(): SimNode[] {
    return this.nodes.filter(({ running }) => running !== undefined)
  }

  /** The disk is as quick, large and sound as it was. */
  restoreDisk({ host: { disk, kv } }: SimNode): void {
    disk.fault = () => undefined
    kv.fault = () => undefined
    disk.quotaBytes = UNLIMITED_BYTES
    if (this.usualDiskLatencyUs !== undefined) disk.latencyUs = this.usualDiskLatencyUs
  }

  /** The running node that plays a part just now. */
  playing(part: 'controller' | 'leader' | 'coordinator'): SimNode | undefined {
    if (part === 'controller') return this.controller()
    return this.running.find(({ running }) => {
      for (const partition of running!.partitions.all()) {
        const isOffsets = partition.topic === '__consumer_offsets'
        if (partition.isLeader && isOffsets === (part === 'coordinator')) return true
      }
      return false
    })
  }

  /** Whoever leads the Raft group, and knows it. */
  controller(): SimNode | undefined {
    return this.running.find(({ id, running }) => running!.quorum.leaderId === id)
  }

  /**
   * Is there an intact copy elsewhere of all that this node has? As the controller knows it; not,
   * when there is none.
   */
  isCovered({ id }: SimNode): boolean {
    const image = this.controller()?.running?.quorum.image
    if (image === undefined || this.running.length < this.nodes.length) return false
    for (const { partitions } of image.topics.values()) {
      for (const { replicas, isr } of partitions) {
        if (replicas.includes(id) && !isr.some((other) => other !== id)) return false
      }
    }
    return true
  }

  /** Takes a node's process up, now. Nothing when it is up; see `stop` for one that is ending. */
  start(node: SimNode): void {
    node.isWanted = true
    if (node.host.isRunning || node.isInRepair) return
    const boot = ++node.boots
    const startedMs = this.nowMs
    const isCurrent = () => node.boots === boot && node.host.isRunning
    // Between two events, as every end: code that goes on after its process has ended would use
    // the disk of the next one.
    const onFatal = (error: unknown) => {
      this.sim.scheduler.after(0, 'fatal', () => {
        if (isCurrent()) this.#crashed(node, error)
      })
    }
    const booted = node.host.boot()
    const random = this.sim.random.split(`late markers ${node.name}/${boot}`)
    const isPunctual = this.#options.isPunctual === true
    const own = isPunctual ? booted : { ...booted, rpc: new LateMarkers(booted, random) }
    const { otherBuild } = this.#options
    const build = node.isUpgraded ? (otherBuild ?? OWN_BUILD) : OWN_BUILD
    const isNext = node.isUpgraded && otherBuild === undefined
    const world = isNext ? { ...own, rpc: new NextReleaseRpc(own.rpc) } : own
    build.start(world, this.#settings(node, build), onFatal).then(
      (running) => {
        if (!isCurrent()) return
        node.running = running
        node.endedAtMs = undefined
        this.onStarted(node, running)
        node.startFailures = 0
        this.starts.push({ node: node.id, atMs: this.nowMs, tookMs: this.nowMs - startedMs })
      },
      (error: unknown) => {
        node.startFailures++
        onFatal(error)
      },
    )
  }

  /** kill -9; it stays down until it is started. */
  kill(node: SimNode): void {
    node.isWanted = false
    this.#end(node)
    node.host.kill()
  }

  /** kill -9, and an empty disk; it stays down until it is started. */
  wipe(node: SimNode): void {
    this.kill(node)
    node.host.wipe()
    node.diskLife++
  }

  powerLoss(node: SimNode): void {
    node.isWanted = false
    this.#end(node)
    node.host.powerLoss()
  }

  /**
   * SIGTERM: what is left after `graceMs` is killed. It stays down until it is started; one that is
   * wanted again before it has ended starts when it has.
   */
  stop(node: SimNode, graceMs = 10_000): void {
    node.isWanted = false
    const { running, boots } = node
    if (running === undefined) {
      this.kill(node)
      return
    }
    const end = () => {
      if (node.boots !== boots || !node.host.isRunning) return
      const { isWanted } = node
      this.kill(node)
      if (isWanted) this.start(node)
    }
    const stopped = () => {
      // What was closed is told so in the moments after it.
      this.sim.scheduler.after(SETTLED_US, 'settled', () => {
        if (node.host.isFrozen) {
          stopped()
          return
        }
        this.#lookForLeaks(node, boots)
        end()
      })
    }
    running.stop().then(stopped, (error: unknown) => {
      if (error instanceof AssertionFailed) this.crashes.push(this.#crash(node, error))
      end()
    })
    node.running = undefined
    this.sim.scheduler.after(graceMs * 1000, 'grace', end)
  }

  /** Whatever is started is stopped: timers, connections, streams, files. */
  #lookForLeaks(node: SimNode, boots: number): void {
    if (node.boots !== boots || !node.host.isRunning) return
    const holdings = node.host.holdings()
    if (holdings.length > 0) this.leaks.push({ node: node.id, atMs: this.nowMs, holdings })
  }

  /** The world of a process of a client, on a machine of its own. */
  clientWorld(name: string): SimNodeWorld {
    return this.sim.host(name).world
  }

  #crashed(node: SimNode, error: unknown): void {
    this.crashes.push(this.#crash(node, error))
    this.#end(node)
    node.host.kill()
    const pauseMs = Math.min(
      START_AGAIN_MS * 2 ** Math.min(node.startFailures, 5),
      START_AGAIN_MAX_MS,
    )
    const { boots } = node
    this.sim.scheduler.after(pauseMs * 1000, 'supervisor', () => {
      // Who was started by somebody else meanwhile has a supervisor of its own.
      if (node.isWanted && node.boots === boots) this.start(node)
    })
  }

  #crash(node: SimNode, error: unknown): Crash {
    return { node: node.id, atMs: this.nowMs, error, isStarting: node.running === undefined }
  }

  #end(node: SimNode): void {
    node.running = undefined
    node.endedAtMs ??= this.nowMs
  }

  #settings(node: SimNode, { loadSettings }: Build) {
    const voters = this.nodes.map(({ id, name }) => `${id}@${name}:${PEER_PORT}`).join(',')
    return loadSettings({
      profile: 'test',
      flags: {
        'process.roles': 'broker,controller',
        'node.id': String(node.id),
        listeners: `PLAINTEXT://${node.name}:${KAFKA_PORT},CONTROLLER://${node.name}:${PEER_PORT}`,
        'controller.listener.names': 'CONTROLLER',
        ...(this.nodes.length > 1 ? { 'controller.quorum.voters': voters } : {}),
        'log.dirs': node.disks.join(','),
        ...(node.metadataDisk === undefined ? {} : { 'metadata.log.dir': node.metadataDisk }),
        'http.address': '',
        'transaction.state.log.num.partitions': '3',
        ...this.#options.settings,
        ...this.#options.settingsOf?.(node.id),
        ...votersOf(node),
        ...node.settings,
      },
    })
  }
}

function votersOf({ id, voterIds }: SimNode): Readonly<Record<string, string>> {
  if (voterIds === undefined) return {}
  return {
    'controller.quorum.voters': voterIds.map((one) => `${one}@n${one}:${PEER_PORT}`).join(','),
    'process.roles': voterIds.includes(id) ? 'broker,controller' : 'broker',
  }
}
