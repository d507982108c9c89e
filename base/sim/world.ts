/**
 * A deterministic simulation of machines with disks, clocks, processes and network links. The same
 * seed and the same calls reproduce a run exactly.
 */

import { assert } from '../assert.ts'
import type { Workers } from '../workers.ts'
import type { World } from '../world.ts'
import { SimClock } from './clock.ts'
import { SimDisk } from './disk.ts'
import { type SimKvCopy, SimKvStores } from './kv.ts'
import { SimLogger, type SimLogLine } from './logger.ts'
import { Links, Machine, type ProcessEnd, SimProcess } from './machine.ts'
import { Fabric, SimNetwork } from './network.ts'
import { SimBucket } from './object-store.ts'
import { SimRandom } from './random.ts'
import { RpcFabric, SimRpc } from './rpc.ts'
import { Scheduler } from './scheduler.ts'

/** Decides the results of `world.maybe`, and records which call sites were triggered. */
class Maybes {
  probability: number
  /** The names of the call sites for which `maybe` has returned true. */
  readonly reached = new Set<string>()

  constructor(probability: number) {
    this.probability = probability
  }

  ask(name: string, random: SimRandom): boolean {
    if (this.probability === 0 || !random.chance(this.probability)) return false
    this.reached.add(name)
    return true
  }
}

export interface SimWorldOptions {
  /** The probability that `world.maybe` returns true. */
  readonly maybeProbability?: number
  /** Creates the worker threads of a process. By default, processes have no such threads. */
  readonly workers?: ((clock: SimClock, random: SimRandom) => Workers) | undefined
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
  /** Makes file names case-insensitive. */
  readonly ignoresCase?: boolean
  /** Shares the time and the object stores of another world, but not its machines and network. */
  readonly beside?: SimWorld | undefined
}

/** The `World` of a process on a simulated machine. */
export interface SimNodeWorld extends World {
  readonly clock: SimClock
}

export class SimWorld {
  readonly seed: number | string
  readonly scheduler: Scheduler
  readonly random: SimRandom
  readonly links: Links
  readonly #fabric: Fabric
  readonly #rpc: RpcFabric
  readonly #hosts = new Map<string, SimHost>()
  readonly #buckets: Map<string, SimBucket>
  readonly #ignoresCase: boolean
  readonly #workers: SimWorldOptions['workers']
  readonly #sizeDivisor: number | undefined
  readonly maybes: Maybes

  constructor(seed: number | string, options: SimWorldOptions = {}) {
    const { beside } = options
    this.seed = seed
    this.scheduler = beside?.scheduler ?? new Scheduler()
    this.#buckets = beside === undefined ? new Map() : beside.#buckets
    this.random = new SimRandom(seed)
    this.links = new Links(this.random.split('links'))
    this.#fabric = new Fabric(this.scheduler, this.links)
    this.#rpc = new RpcFabric(this.#fabric)
    this.maybes = new Maybes(options.maybeProbability ?? 0)
    this.#workers = options.workers
    this.#sizeDivisor = options.sizeDivisor
    this.#ignoresCase = options.ignoresCase ?? false
  }

  /** Returns the machine with this name, creating it if needed. The name is also its address. */
  host(name: string): SimHost {
    let host = this.#hosts.get(name)
    if (host === undefined) {
      const machine = new Machine(name)
      this.#fabric.machines.set(name, machine)
      host = new SimHost(machine, {
        scheduler: this.scheduler,
        random: this.random.split(name),
        links: this.links,
        fabric: this.#fabric,
        rpc: this.#rpc,
        maybes: this.maybes,
        sizeDivisor: this.#sizeDivisor,
        workers: this.#workers,
        bucket: (name) => this.bucket(name),
        ignoresCase: this.#ignoresCase,
      })
      this.#hosts.set(name, host)
    }
    return host
  }

  /** Returns the object store that nodes reach by this bucket name or root directory. */
  bucket(name: string): SimBucket {
    let bucket = this.#buckets.get(name)
    if (bucket === undefined) {
      const clock = new SimClock(this.scheduler, undefined, name)
      bucket = new SimBucket(name, clock, this.random.split(`bucket ${name}`))
      this.#buckets.set(name, bucket)
    }
    return bucket
  }

  /** Resets the connections between two machines. Part of the data in flight is delivered. */
  reset(a: string, b: string): void {
    this.#fabric.reset(a, b)
  }

  /** Closes connections whose peer lost power, which real TCP keepalive does after minutes. */
  keepAlive(): void {
    this.#fabric.keepAlive()
  }

  run(untilMs: number): Promise<void> {
    return this.scheduler.run(untilMs)
  }

  runFor(durationMs: number): Promise<void> {
    return this.scheduler.runFor(durationMs)
  }

  runUntil(condition: () => boolean, limitMs: number): Promise<void> {
    return this.scheduler.runUntil(condition, limitMs)
  }

  complete<T>(promise: Promise<T>, limitMs?: number): Promise<T> {
    return this.scheduler.complete(promise, limitMs)
  }

  traceHash(): string {
    return this.scheduler.traceHash()
  }
}

/** A copy of a file or directory, including the key-value stores in it. */
export interface SimCopy {
  readonly files: ReturnType<SimDisk['copy']>
  readonly stores: SimKvCopy
}

interface HostDeps {
  readonly scheduler: Scheduler
  readonly random: SimRandom
  readonly links: Links
  readonly fabric: Fabric
  readonly rpc: RpcFabric
  readonly maybes: Maybes
  readonly sizeDivisor: number | undefined
  readonly workers: SimWorldOptions['workers']
  readonly ignoresCase: boolean
  bucket(name: string): SimBucket
}

/** One machine. It runs one process at a time, and its disk outlives the processes. */
export class SimHost {
  readonly disk: SimDisk
  readonly kv: SimKvStores
  /** The log lines of all processes that have run on this machine. */
  readonly logLines: SimLogLine[] = []
  readonly #machine: Machine
  readonly #deps: HostDeps
  #process: SimProcess | undefined
  #world: SimNodeWorld | undefined
  #bootCount = 0
  #clockOffsetMs = 0
  #clockSkew = 0

  constructor(machine: Machine, deps: HostDeps) {
    this.#machine = machine
    this.#deps = deps
    const { random, scheduler, ignoresCase } = deps
    this.disk = new SimDisk({
      ignoresCase,
      random: random.split('disk'),
      scheduler,
      nowMs: () => this.#newClock().nowMs(),
    })
    this.kv = new SimKvStores(random.split('kv'), scheduler)
    const tell = (settle: () => void) => this.#process?.run(settle)
    this.disk.tell = tell
    this.kv.tell = tell
  }

  get name(): string {
    return this.#machine.name
  }

  get isRunning(): boolean {
    return this.#process?.isAlive === true
  }

  /** The world of the running process. Starts a process if none is running. */
  get world(): SimNodeWorld {
    if (this.isRunning && this.#world !== undefined) return this.#world
    return this.boot()
  }

  /** Powers the machine on and starts a process. */
  boot(): SimNodeWorld {
    assert(!this.isRunning, 'one process at a time')
    this.#machine.isPowered = true
    this.disk.beginProcess()
    const process = new SimProcess(this.#machine)
    const random = this.#deps.random.split(`process ${this.#bootCount++}`)
    const maybes = random.split('maybe')
    const clock = this.#newClock(process)
    this.#process = process
    this.#world = {
      clock,
      random: random.split('node'),
      disk: this.disk,
      kv: this.kv,
      network: new SimNetwork(this.#deps.fabric, process),
      rpc: new SimRpc(this.#deps.rpc, process),
      logger: new SimLogger(() => this.#deps.scheduler.nowMs, {}, this.logLines),
      maybe: (name) => this.#deps.maybes.ask(name, maybes),
      sizeDivisor: this.#deps.sizeDivisor,
      workers: this.#deps.workers?.(clock, random.split('workers')),
      openObjectStore: (location) =>
        this.#deps.bucket(location.kind === 's3' ? location.bucket : location.root).connect(clock),
    }
    return this.#world
  }

  /** Lists the resources that the process holds, which must be none after a clean shutdown. */
  holdings(): string[] {
    const process = this.#process
    if (process === undefined || this.#world === undefined) return []
    const { fabric, rpc } = this.#deps
    const { pendingTimers } = this.#world.clock
    const connections = [...fabric.endpoints].filter((end) => end.isOf(process)).length
    const streams = [...rpc.ends].filter((end) => end.isOf(process)).length
    return [
      ...(pendingTimers > 0 ? [`${pendingTimers} timers`] : []),
      ...(connections > 0 ? [`${connections} connections`] : []),
      ...(streams > 0 ? [`${streams} streams`] : []),
      ...this.disk.openPaths(),
      ...this.kv.openDirectories(),
    ]
  }

  /**
   * Returns the unsent bytes of the process: the total for connections, and the maximum for
   * streams.
   */
  unsentBytes(): { readonly connections: number; readonly longestStream: number } {
    const process = this.#process
    let connections = 0
    let longestStream = 0
    if (process === undefined) return { connections, longestStream }
    for (const end of this.#deps.fabric.endpoints) {
      if (end.isOf(process)) connections += end.queuedBytes()
    }
    for (const end of this.#deps.rpc.ends) {
      if (end.isOf(process)) longestStream = Math.max(longestStream, end.unsentBytes)
    }
    return { connections, longestStream }
  }

  get isFrozen(): boolean {
    return this.#process?.isFrozen === true
  }

  /** Simulates SIGSTOP. Has no effect if no process is running. */
  freeze(): void {
    this.#process?.freeze()
    this.#deps.links.silence()
  }

  /** Simulates SIGCONT. */
  thaw(): void {
    this.#process?.thaw(this.#deps.scheduler)
  }

  /** Replaces the machine's disk with an empty one. */
  wipe(): void {
    assert(!this.isRunning, 'no process is using the disk')
    this.disk.wipe()
    this.kv.wipe()
  }

  /** Copies everything at a path, without stopping the process. */
  copy(path: string): SimCopy {
    return { files: this.disk.copy(path), stores: this.kv.copy(path) }
  }

  /** Replaces `path` with a copy, or removes it if `copy` is undefined. */
  replace(path: string, copy: SimCopy | undefined): void {
    assert(!this.isRunning, 'no process is using the disk')
    this.disk.replace(path, copy?.files)
    this.kv.replace(path, copy?.stores ?? new Map())
  }

  /** Simulates kill -9: sockets and files are closed, and written data is kept. */
  kill(): void {
    this.#end('kill')
    this.disk.killProcess()
    this.kv.killProcess()
  }

  /**
   * Simulates a power failure: the machine stops responding, and unsynced data is kept, lost or
   * torn.
   */
  powerLoss(): void {
    this.#machine.isPowered = false
    this.#end('power')
    this.disk.powerLoss()
    this.kv.powerLoss()
    this.#deps.links.silence()
  }

  /** Sets the offset and drift of the wall clock. Timers are not affected. */
  setClock(offsetMs: number, skewMsPerSecond = 0): void {
    this.#clockOffsetMs = offsetMs
    this.#clockSkew = skewMsPerSecond
    if (this.#world !== undefined) this.#apply(this.#world.clock)
  }

  #end(how: ProcessEnd): void {
    this.#process?.end(how)
    this.#process = undefined
    this.#world = undefined
  }

  #newClock(process?: SimProcess): SimClock {
    const clock = new SimClock(this.#deps.scheduler, process, this.name)
    this.#apply(clock)
    return clock
  }

  #apply(clock: SimClock): void {
    clock.offsetMs = this.#clockOffsetMs
    clock.skewMsPerSecond = this.#clockSkew
  }
}
