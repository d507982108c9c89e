/**
 * A seeded simulation of the schema registry on four nodes. Clients register, delete and look up
 * schemas through every node, while nodes fail and the registry's topic is compacted.
 *
 * Invariants: an ID only ever returns one schema, a new ID is higher than every ID acknowledged
 * before, an acknowledged ID is found until it is deleted permanently, and then stays deleted.
 */
import { SimRandom } from '../../../base/sim/random.ts'
import { ANONYMOUS } from '../../../kafka/client-permissions.ts'
import { analyze } from '../../../kafka/registry/analysis.ts'
import { REGISTRY_TOPIC } from '../../../kafka/registry/records.ts'
import { serveRest } from '../../../kafka/registry/rest/routes.ts'
import { RestClient } from '../../../libraries/schemas/rest-client.ts'
import { RegistryError, UNAVAILABLE } from '../../../libraries/schemas/rest-types.ts'
import { Operated } from '../scenarios/operated-cluster.ts'

const NODE_IDS = [1, 2, 3, 4]
const WRITERS = 3
const FAULTS = 6
const REQUEST_TIMEOUT_MS = 10_000
const SETTINGS = {
  'min.insync.replicas': '2',
  'log.roll.ms': '1000',
  'log.cleaner.backoff.ms': '500',
  'log.cleaner.delete.retention.ms': '1000',
  'log.cleaner.min.cleanable.ratio': '0.01',
}

interface Acknowledged {
  readonly schema: string
  /** `deleting` means that a permanent deletion was sent, and may take effect at any time. */
  state: 'live' | 'deleting' | 'deleted'
}

export async function simulateRegistry(seed: number) {
  let run: RegistryRun | undefined
  const play = (all: Operated) => {
    run = new RegistryRun(all, new SimRandom(`registry ${seed}`))
    return run.play()
  }
  await Operated.play(`registry ${seed}`, play, { nodes: 4, settingsOf: () => SETTINGS })
  const { violations, acknowledged, isCompacted } = run!
  return { violations, ids: acknowledged.size, isCompacted }
}

/** An expected failure is an outage, or the repetition of a change that has timed out. */
function ignoreFailure(error: unknown): 'failed' {
  if (!(error instanceof RegistryError)) throw error
  return 'failed'
}

/** Calls the REST API of a node. A node that dies never responds. */
export function registryClient(
  all: Operated,
  nodeId: number,
  pause: (delayMs: number) => Promise<void>,
): RestClient {
  return new RestClient((request) => {
    const node = all.node(nodeId).running
    const silence = () => Promise.reject(new RegistryError(UNAVAILABLE, 'no response'))
    if (node === undefined) return silence()
    const session = {
      registry: node.schemas,
      permissions: node.server.permissionsOf({ principal: ANONYMOUS, host: '' }),
      analyzer: async (job: Parameters<typeof analyze>[0]) => analyze(job),
      clusterId: '',
      version: '',
    }
    const timeout = pause(REQUEST_TIMEOUT_MS).then(silence)
    return Promise.race([serveRest(session, request), timeout])
  })
}

class RegistryRun {
  readonly violations: string[] = []
  readonly acknowledged = new Map<number, Acknowledged>()
  isCompacted = false
  readonly #all: Operated
  readonly #random: SimRandom
  readonly #pause: (delayMs: number) => Promise<void>
  #highestId = 0
  #names = 0
  #isOver = false

  constructor(all: Operated, random: SimRandom) {
    const client = all.connect()
    this.#all = all
    this.#random = random
    this.#pause = (delayMs) => client.pause(delayMs)
  }

  async play(): Promise<void> {
    const all = this.#all
    const writers = Array.from({ length: WRITERS }, () => this.#write())
    const readers = NODE_IDS.map((nodeId) => this.#read(nodeId))
    for (let i = 0; i < FAULTS; i++) await this.#injectFault()
    this.#isOver = true
    await all.ask(Promise.all([...writers, ...readers]))
    await all.until('every replica is in sync', () => this.#partition?.isr.length === 3)
    await this.#checkAll()
    // The highest ID is now deleted, and only the compacted log remembers it.
    await all.ask(this.#useSubject(true))
    for (let i = 0; i < 4; i++) {
      // A segment is compacted only after a later write has closed it.
      await all.cluster.sim.runFor(1500)
      await all.ask(this.#clientOf().call('PUT', '/config', { compatibility: 'BACKWARD' }))
    }
    await this.#restartAll()
    await all.ask(this.#useSubject(false))
    await this.#checkAll()
  }

  get #partition() {
    return this.#all.partition(REGISTRY_TOPIC.name)
  }

  #clientOf(nodeId = this.#random.pick(NODE_IDS)): RestClient {
    return registryClient(this.#all, nodeId, this.#pause)
  }

  async #write(): Promise<void> {
    while (!this.#isOver) {
      await this.#useSubject(this.#random.below(2) === 0).catch(ignoreFailure)
      await this.#pause(this.#random.below(300))
    }
  }

  /** Registers versions of a new subject, each of them with a schema that is new too. */
  async #useSubject(isDeleted: boolean): Promise<void> {
    const subject = `s${this.#names++}`
    const added: Acknowledged[] = []
    for (let version = 1 + this.#random.below(2); version > 0; version--) {
      const type = { type: 'record', name: 'R', doc: `${subject} ${version}`, fields: [] }
      const one: Acknowledged = { schema: JSON.stringify(type), state: 'live' }
      const highestId = this.#highestId
      const { id } = await this.#clientOf().register(subject, { schema: one.schema })
      if (id <= highestId || this.acknowledged.has(id)) this.violations.push(`ID ${id} is reused`)
      this.#highestId = Math.max(this.#highestId, id)
      this.acknowledged.set(id, one)
      added.push(one)
    }
    if (!isDeleted) return
    await this.#clientOf().call('DELETE', `/subjects/${subject}`)
    for (const one of added) one.state = 'deleting'
    await this.#clientOf().call('DELETE', `/subjects/${subject}?permanent=true`)
    for (const one of added) one.state = 'deleted'
  }

  async #read(nodeId: number): Promise<void> {
    while (!this.#isOver) {
      await this.#pause(this.#random.below(100))
      const ids = [...this.acknowledged.keys()].slice(this.#random.pick([0, -3]))
      if (ids.length > 0) await this.#check(nodeId, this.#random.pick(ids)).catch(ignoreFailure)
    }
  }

  /** Returns whether the node has the ID. */
  async #check(nodeId: number, id: number): Promise<boolean> {
    const found = await this.#clientOf(nodeId).schema(id)
    const { schema, state } = this.acknowledged.get(id)!
    if (found === undefined ? state === 'live' : found.schema !== schema) {
      this.violations.push(`node ${nodeId} returned ${found?.schema} for ID ${id}, not ${schema}`)
    }
    return found !== undefined
  }

  async #checkAll(): Promise<void> {
    for (const nodeId of NODE_IDS) {
      const check = async () => {
        // Listing brings the node's copy up to date, which a lookup of a known ID does not.
        await this.#clientOf(nodeId).subjects()
        for (const [id, { state }] of this.acknowledged) {
          if (!(await this.#check(nodeId, id)) || state !== 'deleted') continue
          this.violations.push(`node ${nodeId} still has the deleted ID ${id}`)
        }
      }
      await this.#all.ask(check())
    }
  }

  async #restartAll(): Promise<void> {
    const { cluster } = this.#all
    for (const node of cluster.nodes) {
      this.isCompacted ||= (node.running?.store.probe.cleanedRecords ?? 0) > 0
      cluster.powerLoss(node)
    }
    await this.#all.start(...NODE_IDS)
    await this.#all.until('every replica is in sync', () => this.#partition?.isr.length === 3)
  }

  async #injectFault(): Promise<void> {
    const all = this.#all
    const { cluster } = all
    const random = this.#random
    await cluster.sim.runFor(1000 + random.below(3000))
    const leader = this.#partition?.leader ?? -1
    const node = all.node(leader > 0 && random.below(3) > 0 ? leader : random.pick(NODE_IDS))
    const kind = random.pick(['kill', 'power', 'freeze', 'isolate', 'all'] as const)
    if (kind === 'all') return this.#restartAll()
    if (kind === 'kill') cluster.kill(node)
    else if (kind === 'power') cluster.powerLoss(node)
    else if (kind === 'freeze') node.host.freeze()
    else {
      for (const other of cluster.nodes.filter((one) => one !== node)) {
        cluster.sim.links.cut(node.name, other.name)
        cluster.sim.links.cut(other.name, node.name)
      }
    }
    await cluster.sim.runFor(200 + random.below(8000))
    cluster.sim.links.healAll()
    if (kind === 'freeze') node.host.thaw()
    if (kind === 'kill' || kind === 'power') await all.start(node.id)
  }
}
