/**
 * Runs a whole cluster in one process on virtual time. Each node is the production code on a
 * simulated machine. Like systemd, a supervisor restarts nodes that crash, and records the crashes.
 *
 * Everything that happens follows from the seed and the calls made; no real clock is read.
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
import { RecentLosses } from './recent-losses.ts'
import { simWorkers } from './workers.ts'

export const KAFKA_PORT = 9092
export const PEER_PORT = 9192
export const DATA_DIRECTORY = '/data'
/** The log directories that a node can start with. */
export const DISKS = [DATA_DIRECTORY, '/data2', '/data3']
export const METADATA_DISK = '/metadata'

const UNLIMITED_BYTES = 2 ** 40
const START_AGAIN_MS = 500
const START_AGAIN_MAX_MS = 4000

type Latency = (random: SimRandom, from: string, to: string) => number

export interface ClusterOptions {
  readonly nodes: number
  /** Probability that `world.maybe` returns true. */
  readonly maybeProbability: number
  readonly workerDelayMs?: number | undefined
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
  readonly latencyUs?: Latency
  readonly diskLatencyUs?: SimDisk['latencyUs']
  /** Settings for all nodes, on top of the test defaults. */
  readonly settings: Readonly<Record<string, string>>
  /** Returns per-node overrides. Called at each start. */
  readonly settingsOf?: (nodeId: number) => Readonly<Record<string, string>>
  /** Number of log directories on each node. Default: 1. */
  readonly disks?: number | undefined
  readonly hasMetadataDisk?: boolean | undefined
  /** Makes the file systems case-insensitive. */
  readonly ignoresCase?: boolean | undefined
  /** Disables the random delay of transaction markers. */
  readonly isPunctual?: boolean | undefined
  /**
   * The build of another release. Every second node starts with this build, and the `upgrade` fault
   * installs it on a node.
   */
  readonly otherBuild?: Build | undefined
  /** See `SimWorldOptions.beside`. */
  readonly beside?: SimWorld
}

/** A node process that exited on its own. Only disk faults can justify that. */
export interface Crash {
  readonly node: number
  readonly atMs: number
  readonly error: unknown
  /** The node had not finished starting. */
  readonly isStarting: boolean
}

/** Resources that a process still held after a graceful shutdown. */
export interface Leak {
  readonly node: number
  readonly atMs: number
  readonly holdings: readonly string[]
}

export class SimNode {
  readonly id: number
  readonly host: SimHost
  /** The node, while it is serving. */
  running: Node | undefined
  /** Number of times the process has been started. */
  boots = 0
  /** When the node last stopped serving; undefined while it is serving. */
  endedAtMs: number | undefined
  /** False while a fault keeps the node down. */
  isWanted = true
  startFailures = 0
  /** The node's `log.dirs`. Read at each start. */
  disks: readonly string[]
  /** The node's `metadata.log.dir`, if it has one. */
  metadataDisk: string | undefined
  /** Overrides the node's `controller.quorum.voters` after the operator has changed them. */
  voterIds: readonly number[] | undefined
  /** True while the operator works on the node, which prevents it from starting. */
  isInRepair = false
  /** Settings that a fault overrides on this node. Read at each start. */
  settings: Readonly<Record<string, string>> = {}
  /**
   * Whether the node runs another release, which by default is a simulated next release. The value
   * is read each time the node starts.
   */
  isUpgraded = false
  /** Incremented whenever the disk may lose state, by being replaced or corrupted. */
  diskLife = 1
  readonly recentLosses: RecentLosses

  constructor(
    id: number,
    host: SimHost,
    options: Pick<ClusterOptions, 'disks' | 'hasMetadataDisk'>,
  ) {
    this.id = id
    this.host = host
    this.recentLosses = new RecentLosses(host.disk)
    this.disks = DISKS.slice(0, options.disks ?? 1)
    this.metadataDisk = options.hasMetadataDisk === true ? METADATA_DISK : undefined
  }

  get name(): string {
    return this.host.name
  }

  /** The directory that the settings name for the metadata log. */
  get metadataDirectory(): string {
    return this.metadataDisk ?? this.disks[0]!
  }

  get directories(): string[] {
    return [...new Set([this.metadataDirectory, ...this.disks])]
  }
}

/** How long to wait for connection closes to arrive before checking a stopped node for leaks. */
const SETTLED_US = 50_000

export class SimCluster {
  readonly sim: SimWorld
  readonly nodes: readonly SimNode[]
  readonly observed: Record<string, number> = {}
  readonly crashes: Crash[] = []
  readonly leaks: Leak[] = []
  /** Network latency when no fault is active. */
  readonly usualLatencyUs: Latency
  /** Disk latency when no fault is active; undefined uses the simulated disk's default. */
  readonly usualDiskLatencyUs: SimDisk['latencyUs'] | undefined
  /** Times at which a node began to serve, for the report. */
  readonly starts: { readonly node: number; readonly atMs: number; readonly tookMs: number }[] = []
  /** Called whenever a node starts serving. */
  onStarted: (node: SimNode, running: Node) => void = () => {}
  readonly #options: ClusterOptions

  constructor(seed: number | string, options: ClusterOptions) {
    const { maybeProbability, sizeDivisor, workerDelayMs, ignoresCase = false, beside } = options
    this.sim = new SimWorld(seed, {
      maybeProbability,
      sizeDivisor,
      workers: workerDelayMs
        ? (clock, random) => simWorkers(clock, random, workerDelayMs)
        : undefined,
      ignoresCase,
      beside,
    })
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

  /**
   * Returns a stopped cluster with the same settings and object store, on other machines. A clone
   * gets a copy of every disk. A rebuilt cluster gets empty disks, and only the cluster ID.
   */
  twin(
    kind: 'clone' | 'rebuilt',
    name: string,
    overrides: Record<string, string> = {},
  ): SimCluster {
    const clusterId = this.running
      .map(({ running }) => running!.quorum.image.clusterId)
      .find(Boolean)
    const id = kind === 'rebuilt' && clusterId !== undefined ? { 'cluster.id': clusterId } : {}
    const settingsOf = (nodeId: number) => {
      return { ...this.#options.settingsOf?.(nodeId), ...id, ...overrides }
    }
    const options = { ...this.#options, maybeProbability: 0, settingsOf, beside: this.sim }
    const twin = new SimCluster(`${this.sim.seed}/${name}`, options)
    for (const { id, host, directories } of kind === 'clone' ? this.nodes : []) {
      for (const path of directories) twin.node(id).host.replace(path, host.copy(path))
    }
    return twin
  }

  get nowMs(): number {
    return this.sim.scheduler.nowMs
  }

  get hasOtherBuild(): boolean {
    return this.#options.otherBuild !== undefined
  }

  get bootstrap(): string[] {
    return this.nodes.map(({ name }) => `${name}:${KAFKA_PORT}`)
  }

  node(id: number): SimNode {
    const node = this.nodes[id - 1]
    if (node === undefined) throw new Error(`Node ${id} does not exist`)
    return node
  }

  /** The nodes that are serving. */
  get running(): SimNode[] {
    return this.nodes.filter(({ running }) => running !== undefined)
  }

  /** Removes injected errors, latency and capacity limits from a node's disk. */
  restoreDisk({ host: { disk, kv } }: SimNode): void {
    disk.fault = () => undefined
    kv.fault = () => undefined
    disk.quotaBytes = UNLIMITED_BYTES
    if (this.usualDiskLatencyUs !== undefined) disk.latencyUs = this.usualDiskLatencyUs
  }

  /** Returns a running node that currently has the given role. */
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

  /** Returns a running node that considers itself the Raft leader, in the highest epoch. */
  controller(): SimNode | undefined {
    const epochOf = ({ running }: SimNode) => running!.quorum.leaderEpoch
    const leaders = this.running.filter(({ id, running }) => running!.quorum.leaderId === id)
    return leaders.sort((one, other) => epochOf(other) - epochOf(one))[0]
  }

  /**
   * Returns whether all nodes are running and each of this node's partitions has another in-sync
   * replica, according to the controller. Returns false if there is no controller.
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

  /** Starts a node's process, unless it is running. See `stop` for a node that is stopping. */
  start(node: SimNode): void {
    node.isWanted = true
    if (node.host.isRunning || node.isInRepair) return
    const boot = ++node.boots
    node.recentLosses.onStart()
    const startedMs = this.nowMs
    const isCurrent = () => node.boots === boot && node.host.isRunning
    // Kill the process between two scheduler events. Otherwise its code could keep running after
    // the kill, and use the disk while the restarted process is using it.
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

  /** Simulates `kill -9`. The node stays down until it is started. */
  kill(node: SimNode): void {
    node.isWanted = false
    this.#end(node)
    node.host.kill()
  }

  /** Kills the node and erases its disk. The node stays down until it is started. */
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
   * Simulates SIGTERM, followed by SIGKILL after `graceMs`. The node stays down until it is
   * started. If `start` is called during the shutdown, the node restarts as soon as it has stopped.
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
      // Close events are delivered shortly after the shutdown completes.
      this.sim.scheduler.after(SETTLED_US, 'settled', () => {
        if (node.host.isFrozen) {
          stopped()
          return
        }
        this.#checkForLeaks(node, boots)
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

  /** Counts one check for violations with this code, so that the report can show it. */
  countCheck(code: string): void {
    this.observed[code] = (this.observed[code] ?? 0) + 1
  }

  /** Records any timers, connections, streams or files that a stopped node still holds. */
  #checkForLeaks(node: SimNode, boots: number): void {
    if (node.boots !== boots || !node.host.isRunning) return
    this.countCheck('leak')
    const holdings = node.host.holdings()
    if (holdings.length > 0) this.leaks.push({ node: node.id, atMs: this.nowMs, holdings })
  }

  /** Returns the world of a client process, which runs on its own machine. */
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
      // Skip the restart if something else has restarted the node in the meantime.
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
