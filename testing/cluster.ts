/**
 * An in-process cluster for testing Kafka applications. It runs real nodes with in-memory disks (or
 * a directory) and a network that can be partitioned, behind real TCP ports that any Kafka client
 * can use. It is the simulation in `base/sim`, driven by the real clock.
 *
 * ```ts
 * import { startCluster } from 'odradek/testing'
 * await using cluster = await startCluster({ nodes: 3 })
 * const kafka = new Kafka({ brokers: cluster.brokers })
 * await cluster.nodes[0].kill()
 * ```
 */

import { assert } from '../base/assert.ts'
import { UserError } from '../base/errors.ts'
import type { ObjectStore, StoreLocation } from '../base/object-store.ts'
import { realClock, testDateMs } from '../base/real/clock.ts'
import { RealDisk } from '../base/real/disk.ts'
import { HeldPorts } from '../base/real/held-ports.ts'
import { realNetwork } from '../base/real/network.ts'
import { openObjectStore as openRealStore } from '../base/real/object-stores.ts'
import { realRandom } from '../base/real/random.ts'
import type { MadeCertificate } from '../base/security/certificate-maker.ts'
import { SIM_EPOCH_MS } from '../base/sim/clock.ts'
import { type SimHost, SimWorld } from '../base/sim/world.ts'
import { loadSettings } from '../kafka/config/load.ts'
import { localStoreSettings } from '../kafka/config/object-store.ts'
import { rejectForeignLocation } from '../kafka/metadata/identity/foreign-directories.ts'
import { newUuid } from '../kafka/metadata/identity/meta-properties.ts'
import { Node } from '../node/node.ts'
import { Bridge } from './bridge.ts'
import type { Declared } from './declared.ts'
import { FolderDisk } from './folder-disk.ts'
import { hostOf, KAFKA_PORT, nodeSettings } from './node-settings.ts'
import { checkOptions, NODE_PORT_STEP, NODES_DEFAULT, type TestClusterOptions } from './options.ts'
import { provision } from './provisioning.ts'
import { Pump } from './pump.ts'
import type { RegistryListener } from './registry-listener.ts'
import { encryptedNetwork, newAuthority } from './tls.ts'

export type { TestClusterOptions, TestTopic } from './options.ts'

const READY_WITHIN_MS = 60_000
const STORE = '/store'

/** `listener` is a RegistryListener, a type that the published declarations must not refer to. */
export async function startCluster(
  options: TestClusterOptions = {},
  listener?: unknown,
): Promise<TestCluster> {
  checkRuntime()
  checkOptions(options)
  const path = options.file
  const file = path === undefined ? path : (await import('./declared.ts')).declared(path, options)
  const cluster = new TestCluster(options, listener, file)
  try {
    await cluster.start()
  } catch (error) {
    await cluster.stop()
    throw error
  }
  return cluster
}

/** The scheduler drains the microtask queue through an internal function that only Node.js has. */
function checkRuntime(): void {
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions)
  if (runtime === undefined) return
  throw new UserError(
    `odradek/testing needs Node.js and does not run on ${runtime}; run the tests with Node.js, ` +
      'or connect them to a cluster that you start with `npx odradek dev --ephemeral`',
  )
}

function isNew(directory: string | undefined): boolean {
  const disk = new RealDisk()
  return directory === undefined || !disk.exists(directory) || disk.list(directory).length === 0
}

export class TestCluster {
  readonly nodes: readonly TestNode[]
  readonly #world: SimWorld
  readonly #heldPorts = new HeldPorts()
  readonly #pump: Pump
  readonly #options: TestClusterOptions
  readonly #declared: Declared | undefined
  readonly #authority: MadeCertificate | undefined
  readonly #warnings = new Set<string>()

  /** Use `startCluster`. */
  constructor(options: TestClusterOptions, listener?: unknown, declared?: unknown) {
    this.#declared = declared as Declared | undefined
    const { nodes = NODES_DEFAULT, directory, seed = 1, port } = options
    if (directory !== undefined) rejectForeignLocation(new RealDisk(), directory)
    // The same seed would repeat the incarnation and topic IDs that the directory already contains.
    this.#world = new SimWorld(isNew(directory) ? seed : `${seed} ${newUuid(realRandom)}`)
    this.#pump = new Pump(this.#world.scheduler, realClock)
    this.#options = options
    this.#authority = options.tls ? newAuthority() : undefined
    const settings: Record<string, string> = {}
    // All other IDs derive from the seed, so clients could otherwise confuse two new clusters.
    if (isNew(directory)) settings['cluster.id'] = newUuid(realRandom)
    if (options.tiered === true) Object.assign(settings, localStoreSettings(STORE))
    assert(!options.schemaRegistry || listener !== undefined, 'the registry needs its listener')
    const registry = options.schemaRegistry ? listener : undefined
    this.nodes = Array.from({ length: nodes }, (_, at) => {
      const id = at + 1
      return new TestNode({
        id,
        name: hostOf(id),
        port: port === undefined ? 0 : port + NODE_PORT_STEP * at,
        world: this.#world,
        pump: this.#pump,
        heldPorts: this.#heldPorts,
        authority: this.#authority,
        settingsAt: (bound) => ({
          ...settings,
          ...nodeSettings(
            options,
            { id, port: bound },
            (message) => this.#warn(message),
            this.#declared?.file,
          ),
        }),
        folder: directory && `${directory}/${hostOf(id)}`,
        registry,
      })
    })
  }

  #warn(message: string): void {
    if (!this.#warnings.has(message)) process.emitWarning(message, 'OdradekWarning')
    this.#warnings.add(message)
  }

  /** The CA certificate that clients must trust, in PEM format. Throws UserError without `tls`. */
  get ca(): string {
    if (this.#authority !== undefined) return this.#authority.certificate
    throw new UserError('the cluster does not use TLS; pass { tls: true }')
  }

  /** The 'host:port' address of each node, for clients. */
  get brokers(): string[] {
    return this.nodes.map((node) => node.bootstrap)
  }

  /** The same addresses as a comma-separated string. */
  get bootstrap(): string {
    return this.brokers.join(',')
  }

  /** The schema registry of the first node. Throws UserError without the option for it. */
  get schemaRegistryUrl(): string {
    return this.nodes[0]!.schemaRegistryUrl
  }

  async start(): Promise<void> {
    for (const node of this.nodes) await node.listen()
    const deps = { clock: this.#world.host('outside').world.clock, pump: this.#pump }
    const running: Node[] = []
    const boots = this.nodes.map((node, at) =>
      node.boot((ready) => {
        running[at] = ready as Node
      }),
    )
    const starts = Promise.all(boots).then(() =>
      provision(running, this.#options, deps, this.#declared),
    )
    // No client is connected yet, so virtual time can run ahead unless a real disk is in use.
    const isInMemory = this.#options.directory === undefined
    if (isInMemory && !(await this.#pump.runAhead(starts, READY_WITHIN_MS))) {
      const lines = this.nodes.map((node) => `\n${node.name}: ${node.log().at(-1)}`).join('')
      throw new UserError(`the cluster did not become ready; its last log lines are:${lines}`)
    }
    const { nowMs } = this.#world.scheduler
    for (const node of this.nodes) node.setClock(testDateMs(), nowMs)
    this.#pump.start()
    await starts
    for (const node of this.nodes) await node.serveRegistry()
  }

  /** Partitions the network between two nodes. Clients can still reach both. */
  cut(a: TestNode, b: TestNode): void {
    this.#world.links.cut(a.name, b.name)
    this.#world.links.cut(b.name, a.name)
  }

  /** Restores all links between nodes. */
  heal(): void {
    for (const a of this.nodes) {
      for (const b of this.nodes) if (a !== b) this.#world.links.heal(a.name, b.name)
    }
  }

  /** Stops all nodes. Data held in memory is lost. Safe to call more than once. */
  async stop(): Promise<void> {
    this.#heldPorts.close()
    for (const node of this.nodes) await node.kill()
    await this.#pump.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}

interface TestNodeDeps {
  readonly id: number
  readonly name: string
  readonly world: SimWorld
  readonly pump: Pump
  readonly heldPorts: HeldPorts
  /** The real port, or 0 for a free one. */
  readonly port: number
  /** Undefined if clients do not use TLS. */
  readonly authority: MadeCertificate | undefined
  settingsAt(port: number): Readonly<Record<string, string>>
  /** The directory for the node's disk; undefined for an in-memory disk. */
  readonly folder: string | undefined
  readonly registry: unknown
}

export class TestNode {
  readonly id: number
  readonly name: string
  readonly #deps: TestNodeDeps
  readonly #host: SimHost
  readonly #bridge: Bridge
  /** The disk of the running process. */
  #folderDisk: FolderDisk | undefined
  #store: ObjectStore | undefined
  #failure: unknown
  #node: Node | undefined
  #registry: Awaited<ReturnType<RegistryListener>> | undefined

  constructor(deps: TestNodeDeps) {
    const { id, name, world, port, authority } = deps
    this.id = id
    this.name = name
    this.#deps = deps
    this.#host = world.host(name)
    // Cluster time would ignore a later jump to this date, so that nothing would expire.
    this.#host.setClock(testDateMs() - SIM_EPOCH_MS)
    const onRefused = (remote: string, reason: string) => {
      if (!this.isRunning) return
      this.#host.world.logger.warn('TLS handshake with a client failed', {
        event: 'tls.handshake_failed',
        remote,
        reason,
      })
    }
    this.#bridge = new Bridge({
      real: authority === undefined ? realNetwork : encryptedNetwork(authority, onRefused),
      port,
      inside: world.host('outside').world.network,
      target: { host: name, port: KAFKA_PORT },
    })
  }

  get bootstrap(): string {
    return `127.0.0.1:${this.#bridge.port}`
  }

  /** Stays the same when the node restarts. Throws UserError without the option for it. */
  get schemaRegistryUrl(): string {
    if (this.#registry !== undefined) return `http://127.0.0.1:${this.#registry.port}`
    throw new UserError('the cluster has no schema registry; pass { schemaRegistry: true }')
  }

  get isRunning(): boolean {
    return this.#host.isRunning
  }

  /**
   * Kills the node as `kill -9` would. An in-memory disk also loses power, and with it all data
   * that was not fsynced.
   */
  async kill(): Promise<void> {
    this.#host.kill()
    this.#host.disk.powerLoss()
    this.#store?.close()
    const disk = this.#folderDisk
    this.#folderDisk = undefined
    await disk?.end()
    await this.#bridge.close()
    this.#deps.heldPorts.hold(this.#bridge.port)
    await this.#registry?.close()
    this.#deps.heldPorts.hold(this.#registry?.port ?? 0)
  }

  /** Restarts a killed node from its disk. Resolves when it serves clients. */
  async start(): Promise<void> {
    assert(!this.isRunning, 'the node is already running')
    this.#deps.heldPorts.release(this.#bridge.port)
    await this.#bridge.open()
    await this.boot()
    await this.serveRegistry()
  }

  /** Internal: opens the port of the schema registry once the node runs. */
  async serveRegistry(): Promise<void> {
    const listen = this.#deps.registry as RegistryListener | undefined
    if (listen === undefined) return
    const node = this.#node!
    const { clock, logger } = this.#host.world
    const resume = () => new Promise<void>((resolve) => clock.after(0, resolve))
    await resume()
    node.schemas.follow()
    const port = this.#registry?.port ?? 0
    this.#deps.heldPorts.release(port)
    this.#registry = await listen({
      settings: node.settings,
      logger,
      port,
      run: (work) => resume().then(() => work(node, resume)),
    })
  }

  /** Pauses the node as SIGSTOP would: connections stay open, but it does not respond. */
  pause(): void {
    this.#host.freeze()
  }

  resume(): void {
    this.#host.thaw()
  }

  /** Returns the node's log lines so far. */
  log(): string[] {
    return this.#host.logLines.map(({ level, message, fields }) => {
      return `${level} ${message} ${JSON.stringify(fields)}`
    })
  }

  /** Internal: opens the node's port before anything runs. */
  listen(): Promise<void> {
    return this.#bridge.open()
  }

  /** Internal: starts a new process, and passes its node to `onReady` when that serves clients. */
  async boot(onReady?: (node: unknown) => void): Promise<void> {
    this.#failure = undefined
    const world = this.#host.boot()
    const disk = this.#makeDisk()
    this.#folderDisk = disk
    const onFatal = (error: unknown) => {
      if (this.#folderDisk !== disk) return // a process that was killed meanwhile
      this.#failure = error
      this.#host.kill()
      void disk?.end()
    }
    const openObjectStore = (location: StoreLocation) => {
      const isOwn = location.kind === 'directory' && location.root === STORE
      return isOwn && disk === undefined
        ? world.openObjectStore!(location)
        : this.#realStore(location, isOwn)
    }
    this.#node = await Node.start(
      { ...world, openObjectStore, waitFor: this.#waiter(), ...(disk && { disk }) },
      loadSettings({ profile: 'test', flags: this.#deps.settingsAt(this.#bridge.port) }),
      onFatal,
    )
    if (this.#failure !== undefined) throw this.#failure
    onReady?.(this.#node)
  }

  /** Internal: sets the wall clock to show `wallMs` at the virtual time `virtualMs`. */
  setClock(wallMs: number, virtualMs: number): void {
    const { clock } = this.#host.world
    this.#host.setClock(
      wallMs - (clock.nowMs() - clock.offsetMs) - (virtualMs - clock.monotonicMs()),
    )
  }

  /** Returns a function that passes real results to the running process, unless it is killed. */
  #waiter(): <T>(result: Promise<T>) => Promise<T> {
    const { clock } = this.#host.world
    return (result) =>
      new Promise((resolve) => {
        const settle = () => clock.soon(() => resolve(result))
        this.#deps.pump.waitFor(result).then(settle, settle)
      })
  }

  /** Opens the store next to the nodes' directories, or the one that the settings name. */
  #realStore(location: StoreLocation, isOwn: boolean): ObjectStore {
    const { folder } = this.#deps
    const root = `${folder?.slice(0, folder.lastIndexOf('/'))}${STORE}`
    if (isOwn && !new RealDisk().exists(root)) new RealDisk().makeDirectory(root)
    const real = openRealStore(isOwn ? { kind: 'directory', root } : location)
    this.#store = real
    const deliver = this.#waiter()
    return {
      name: real.name,
      put: (key, bytes) => deliver(real.put(key, bytes)),
      get: (key, range) => deliver(real.get(key, range)),
      list: (prefix, token) => deliver(real.list(prefix, token)),
      delete: (key) => deliver(real.delete(key)),
      close: () => real.close(),
    }
  }

  #makeDisk(): FolderDisk | undefined {
    const { folder } = this.#deps
    if (folder === undefined) return undefined
    // A result is deferred while the process is paused.
    const tell = (settle: () => void) => this.#host.disk.tell(settle)
    return new FolderDisk({ disk: new RealDisk(), folder, deliver: tell })
  }
}
