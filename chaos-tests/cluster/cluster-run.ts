/**
 * One chaos run against real nodes. It runs a workload with our own clients and optionally kafkajs,
 * injects one fault at a time, and finally reads back all data. `recorder` holds the history for
 * the checkers, and `schedule` lists the injected faults.
 */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { until } from '../../base/testing/until.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { lookUpCoordinator } from '../../libraries/client/coordinator.ts'
import type { ClientKind } from '../../tools/rig/link-mesh.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { type ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { entriesOf } from '../checkers/history.ts'
import { readEverything } from '../sim/observers/final-state.ts'
import { Recorder } from '../sim/observers/recorder.ts'
import { ClientContext } from '../sim/workloads/client-context.ts'
import { type MemberSpec, runMember } from '../sim/workloads/groups.ts'
import { type ProducerSpec, runProducer } from '../sim/workloads/producers.ts'
import { type ReaderSpec, runReader } from '../sim/workloads/readers.ts'
import { runTransactor, type TransactorSpec } from '../sim/workloads/transactional-producers.ts'
import { runKafkajsWorkload } from './kafkajs-workload.ts'
import type { LoopDisk } from './machine.ts'
import { Deck } from './presets.ts'
import { runQueue } from './queue-workload.ts'
import type { ClusterFault, Stage } from './stage.ts'

export const TARGETS = ['leader', 'follower', 'controller', 'coordinator', 'any'] as const
export type Target = (typeof TARGETS)[number]

export interface RunOptions {
  readonly seed: number
  readonly faults: readonly ClusterFault[]
  readonly targets: readonly Target[]
  readonly minutes: number
  /** Maximum number of faults to inject. */
  readonly count: number
  readonly groups: number
  readonly hasStranger: boolean
  /** Each node's loop device. Empty unless a selected fault needs one. */
  readonly disks: ReadonlyMap<ServerProcess, LoopDisk>
  /** Called after each fault with a line that describes it. */
  onProgress(line: string): void
}

export interface InjectedFault {
  readonly name: string
  readonly target: string
  atMs: number
  forMs: number
  /** Time from the end of the fault until all replicas were in sync again. */
  wholeAfterMs?: number
  readonly notes: string[]
}

const TOPIC = 'chaos'
const STRANGER_TOPIC = 'chaos-stranger'
const QUEUE = { name: 'chaos-jobs', partitions: 3 }
const PARTITIONS = 6
const STRANGER_PARTITIONS = 2
const GROUP = 'chaos-group'
const MEMBERS = 2
const REPLICAS = 3
const BETWEEN_MIN_MS = 500
const BETWEEN_MAX_MS = 3000
const SYNC_TIMEOUT_MS = 60_000
const READ_WITHIN_MS = 120_000
const STOPPED_WITHIN_MS = 90_000
const TIMEOUT_MS = 1000
const POLL_MS = 250

export class ClusterRun {
  readonly recorder: Recorder
  readonly schedule: InjectedFault[] = []
  readonly #group: ServerGroup
  readonly #options: RunOptions
  readonly #random: SimRandom
  readonly #actors: { readonly context: ClientContext; readonly ended: Promise<void> }[] = []
  readonly #observer: Cluster
  readonly #leaders = new Set<string>()
  #isOver = false

  /** `group` must have been prepared with `isLinked`, so that its nodes connect through proxies. */
  constructor(group: ServerGroup, options: RunOptions) {
    const beganMs = performance.now()
    this.#group = group
    this.#options = options
    this.#random = new SimRandom(options.seed)
    this.recorder = new Recorder(() => performance.now() - beganMs)
    const client = { bootstrap: this.#bootstrap, clientId: 'observer', timeoutMs: TIMEOUT_MS }
    this.#observer = new Cluster({ network: realNetwork, clock: realClock }, client)
  }

  get #bootstrap(): string[] {
    return this.#group.nodes.map((node) => node.bootstrap)
  }

  /** Injects faults until the time or count limit. Throws if the cluster fails to recover. */
  async play(): Promise<void> {
    const { minutes, faults, count } = this.#options
    const deck = new Deck(faults, this.#random)
    await this.#createTopics()
    this.#startWorkload()
    const watching = this.#watch()
    try {
      await this.#waitForSync()
      await this.#waitForWorkload()
      const untilMs = performance.now() + minutes * 60_000
      while (performance.now() < untilMs && this.schedule.length < count) {
        await sleep(BETWEEN_MIN_MS + this.#random.below(BETWEEN_MAX_MS - BETWEEN_MIN_MS))
        await this.#inflict(deck.draw())
        await this.#waitForSync()
        await this.#waitForWrites()
      }
      await this.#stopWorkload()
    } catch (error) {
      // The writes that are still in flight have waited until now.
      const atMs = this.recorder.nowMs
      this.recorder.add({ op: 'fault', name: 'load ends', target: 'all', atMs, forMs: 0 })
      throw error
    } finally {
      this.#isOver = true
      for (const { context } of this.#actors) context.isOver = true
      await watching
    }
    await this.#readAll()
  }

  async close(): Promise<void> {
    await this.#observer.close()
  }

  async #inflict(fault: ClusterFault): Promise<void> {
    const { recorder } = this
    const entry: InjectedFault = {
      name: fault.name,
      target: '',
      atMs: recorder.nowMs,
      forMs: 0,
      notes: [],
    }
    const names: string[] = []
    this.schedule.push(entry)
    try {
      await fault.inflict(this.#stage(entry, names))
    } finally {
      if (entry.forMs === 0) entry.forMs = Math.ceil(recorder.nowMs - entry.atMs)
      const target = names.join(', ') || 'all'
      Object.assign(entry, { target })
      const { name, atMs, forMs } = entry
      recorder.add({ op: 'fault', name, target, atMs, forMs })
    }
    this.#options.onProgress(`${fault.name} of ${entry.target}, ${entry.forMs} ms`)
  }

  #stage(entry: InjectedFault, names: string[]): Stage {
    const { nodes, mesh } = this.#group
    return {
      nodes,
      mesh: mesh!,
      random: this.#random,
      diskOf: (node) => this.#options.disks.get(node),
      target: async () => {
        const target = this.#random.pick(this.#options.targets)
        const node = await this.#find(target)
        names.push(`${target} (node ${nodes.indexOf(node) + 1})`)
        entry.atMs = this.recorder.nowMs
        return node
      },
      begins: () => {
        entry.atMs = this.recorder.nowMs
      },
      ends: () => {
        entry.forMs = Math.round(this.recorder.nowMs - entry.atMs)
      },
      note: (what) => entry.notes.push(what),
    }
  }

  async #find(target: Target): Promise<ServerProcess> {
    const { nodes } = this.#group
    const id = await this.#idOf(target).catch(() => undefined)
    return nodes[(id ?? 0) - 1] ?? this.#random.pick(nodes)
  }

  async #idOf(target: Target): Promise<number | undefined> {
    const partition = this.#random.below(PARTITIONS)
    if (target === 'leader') return (await this.#observer.leaders(TOPIC))[partition]
    if (target === 'follower') {
      const { topics } = await this.#observer.metadata([TOPIC])
      const { leaderId, replicaNodes } = topics[0]!.partitions[partition]!
      return this.#random.pick(replicaNodes.filter((id) => id !== leaderId))
    }
    if (target === 'controller') return (await this.#quorum())?.leader
    if (target === 'coordinator') return (await lookUpCoordinator(this.#observer, GROUP)).nodeId
    return undefined
  }

  /** Returns the quorum state reported by the first node that responds. */
  async #quorum(): Promise<{ leader: number; epoch: number } | undefined> {
    for (const node of this.#group.nodes) {
      try {
        const response = await fetch(`http://127.0.0.1:${node.ports.http}/api/v1/quorum`, {
          signal: AbortSignal.timeout(POLL_MS),
        })
        return (await response.json()) as { leader: number; epoch: number }
      } catch {
        // Try the next node.
      }
    }
    return undefined
  }

  async #waitForSync(): Promise<void> {
    const beganMs = performance.now()
    await waitUntilInSync(this.#observer, null, SYNC_TIMEOUT_MS)
    const last = this.schedule.at(-1)
    if (last !== undefined) last.wholeAfterMs ??= Math.round(performance.now() - beganMs)
  }

  /** Waits until every client has succeeded once, and every group has formed. */
  async #waitForWorkload(): Promise<void> {
    const { entries } = this.recorder
    await this.#waitForWrites()
    await untilNone('the workload has started', () => {
      const active = new Set([
        ...entriesOf(entries, 'send')
          .filter(({ outcome }) => outcome === 'ok')
          .map(({ client }) => client),
        ...entriesOf(entries, 'poll').map(({ client }) => client),
        ...entriesOf(entries, 'committed-read').map(({ client }) => client),
        ...entriesOf(entries, 'job').flatMap(({ client, runs }) => (runs > 0 ? client : [])),
        ...entriesOf(entries, 'assign').map(({ group }) => group),
      ])
      // A member may have no partitions, so its group stands for it.
      const clients = this.#actors.map(({ context }) => context.name)
      const expected = [...clients.filter((name) => !name.startsWith('member')), ...this.#groups()]
      return expected.filter((name) => !active.has(name))
    })
  }

  /** Waits until every partition acknowledges a write, so that no gap spans two faults. */
  async #waitForWrites(): Promise<void> {
    const silent = new Set(Array.from({ length: PARTITIONS }, (_, at) => `${TOPIC}-${at}`))
    this.recorder.onAcknowledged = ({ topic, partition }) => silent.delete(`${topic}-${partition}`)
    await untilNone('every partition acknowledges a write', () => [...silent])
  }

  async #createTopics(): Promise<void> {
    const replicationFactor = Math.min(REPLICAS, this.#group.nodes.length)
    const counts = new Map([
      [TOPIC, PARTITIONS],
      [STRANGER_TOPIC, STRANGER_PARTITIONS],
      [QUEUE.name, QUEUE.partitions],
    ])
    const response = await this.#observer.request(
      undefined,
      createTopics,
      {
        topics: [...counts].map(([name, numPartitions]) => {
          return { name, numPartitions, replicationFactor, assignments: [], configs: [] }
        }),
        timeoutMs: SYNC_TIMEOUT_MS,
        validateOnly: false,
      },
      SYNC_TIMEOUT_MS,
    )
    const failed = response.topics.find(({ errorCode }) => errorCode !== 0)
    if (failed !== undefined) {
      throw new Error(`failed to create topic ${failed.name}: error code ${failed.errorCode}`)
    }
  }

  #startWorkload(): void {
    const common = { topic: TOPIC, partitions: PARTITIONS, timeoutMs: TIMEOUT_MS }
    const producer: ProducerSpec = {
      kind: 'producer',
      ...common,
      isIdempotent: true,
      compression: 'none',
      batchMax: 40,
      paddingMax: 200,
      pauseMs: 3,
      lanes: PARTITIONS,
      deliveryTimeoutMs: SYNC_TIMEOUT_MS,
    }
    const reader: ReaderSpec = { kind: 'reader', ...common, pauseMs: 20, maxWaitMs: 100 }
    for (let i = 0; i < 2; i++) {
      this.#start(`producer-${i}`, 'writers', (one) => runProducer(one, producer))
    }
    for (const [at, group] of this.#groups().entries()) {
      const spec = memberOf(group)
      for (let i = 0; i < MEMBERS; i++) {
        this.#start(`member-${at}-${i}`, 'readers', (one) => runMember(one, spec))
      }
    }
    this.#start('reader', 'readers', (one) => runReader(one, reader))
    const transactor: TransactorSpec = {
      kind: 'transactor',
      topic: 'chaos-transactions',
      replicas: Math.min(REPLICAS, this.#group.nodes.length),
      abortChance: 0.2,
      successionChance: 0.1,
      isPunctual: true,
      pauseMs: 200,
      timeoutMs: TIMEOUT_MS,
      deliveryTimeoutMs: SYNC_TIMEOUT_MS,
    }
    this.#start('transactor', 'writers', (one) => runTransactor(one, transactor))
    this.#start('queue', 'readers', (one) => runQueue(one, QUEUE))
    if (!this.#options.hasStranger) return
    const { mesh } = this.#group
    this.#start('stranger', 'readers', (one) => {
      return runKafkajsWorkload(one, {
        topic: STRANGER_TOPIC,
        partitions: STRANGER_PARTITIONS,
        pauseMs: 20,
        group: 'stranger-group',
        portOf: (port) => mesh!.portOf('readers', port),
      })
    })
  }

  #groups(): string[] {
    const { groups } = this.#options
    return Array.from({ length: groups }, (_, at) => (at === 0 ? GROUP : `${GROUP}-${at}`))
  }

  #start(name: string, kind: ClientKind, run: (context: ClientContext) => Promise<void>): void {
    const context = this.#context(name, kind)
    const ended = run(context)
    ended.catch(() => undefined) // #stopWorkload() reports the error
    this.#actors.push({ context, ended })
  }

  #context(name: string, kind: ClientKind): ClientContext {
    return new ClientContext({
      name,
      world: { network: this.#group.mesh!.networkOf(kind, realNetwork), clock: realClock },
      random: this.#random.split(name),
      recorder: this.recorder,
      bootstrap: this.#bootstrap,
    })
  }

  async #stopWorkload(): Promise<void> {
    for (const { context } of this.#actors) Object.assign(context, { isOver: true, isCalm: true })
    const all = Promise.all(this.#actors.map(({ ended }) => ended))
    await within(all, STOPPED_WITHIN_MS, 'the workload did not stop')
  }

  async #readAll(): Promise<void> {
    const topics = [{ name: TOPIC, partitions: PARTITIONS, configs: {} }]
    if (this.#options.hasStranger) {
      topics.push({ name: STRANGER_TOPIC, partitions: STRANGER_PARTITIONS, configs: {} })
    }
    const reading = readEverything(this.#context('finale', 'readers'), topics, this.#groups())
    await within(reading, READ_WITHIN_MS, 'the final read did not finish')
  }

  /** Polls the Raft and partition leaders and records each change in the history. */
  async #watch(): Promise<void> {
    const client = { bootstrap: this.#bootstrap, clientId: 'watch', timeoutMs: TIMEOUT_MS }
    const cluster = new Cluster({ network: realNetwork, clock: realClock }, client)
    while (!this.#isOver) {
      try {
        const quorum = await this.#quorum()
        if (quorum !== undefined && quorum.leader > 0) {
          this.#recordLeader('raft', quorum.epoch, quorum.leader)
        }
        const { topics } = await cluster.metadata([TOPIC, STRANGER_TOPIC], { timeoutMs: POLL_MS })
        for (const { name, partitions } of topics) {
          for (const { partitionIndex, leaderEpoch, leaderId } of partitions) {
            if (leaderId > 0) this.#recordLeader(`${name}-${partitionIndex}`, leaderEpoch, leaderId)
          }
        }
      } catch {
        // No node is responding at the moment.
      }
      await sleep(POLL_MS)
    }
    await cluster.close()
  }

  #recordLeader(scope: string, epoch: number, node: number): void {
    const key = `${scope}/${epoch}/${node}`
    if (this.#leaders.has(key)) return
    this.#leaders.add(key)
    this.recorder.add({ op: 'leader', scope, epoch, node, atMs: this.recorder.nowMs })
  }
}

const memberOf = (group: string): MemberSpec => ({
  kind: 'member',
  group,
  topic: TOPIC,
  pauseMs: 50,
  timeoutMs: TIMEOUT_MS,
  sessionTimeoutMs: 6000,
  commitChance: 0.5,
  leaveChance: 0.002,
})

/** Polls until `missing` returns no name. */
function untilNone(description: string, missing: () => readonly string[]): Promise<void> {
  const describe = () => `${description}; missing: ${missing().join(', ')}`
  const options = { timeoutMs: SYNC_TIMEOUT_MS, intervalMs: POLL_MS }
  return until(describe, () => missing().length === 0, options)
}

async function within(work: Promise<unknown>, limitMs: number, message: string): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${message} within ${limitMs} ms`)), limitMs)
  })
  try {
    await Promise.race([work, late])
  } finally {
    clearTimeout(timer)
  }
}
