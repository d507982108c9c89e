/**
 * Runs every kind of client on a cluster, with enough of each to use every node as a leader and as
 * a coordinator. A test can require progress from each one, and the checkers run at the end.
 */
import assert from 'node:assert/strict'
import { AssertionFailed } from '../../../base/assert.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import { TRANSACTIONS_TOPIC } from '../../../kafka/coordinator/transaction/records.ts'
import { REGISTRY_TOPIC } from '../../../kafka/registry/records.ts'
import { createTopic, writeConfigs } from '../../../libraries/client/admin/setup.ts'
import { checkAll } from '../../checkers/all.ts'
import type { Entry } from '../../checkers/history.ts'
import { readEverything } from '../observers/final-state.ts'
import { Recorder } from '../observers/recorder.ts'
import { Watch } from '../observers/watch.ts'
import { registryClient } from '../registry/simulation.ts'
import { SimQueue } from '../share/sim-queue.ts'
import { ClientContext } from '../workloads/client-context.ts'
import { runProducer } from '../workloads/producers.ts'
import { runWatcher } from '../workloads/readers.ts'
import { Shop } from '../workloads/streams-app.ts'
import { runSubscriber } from '../workloads/subscribers.ts'
import { runTransactor } from '../workloads/transactional-producers.ts'
import { Operated } from './operated-cluster.ts'

const PAUSE_MS = 1000
const TIMING = { pauseMs: 1.5 * PAUSE_MS, timeoutMs: 3000, deliveryTimeoutMs: 60_000 }

export class EveryClient {
  readonly #all: Operated
  readonly #recorder: Recorder
  readonly #watch: Watch
  readonly #shop: Shop
  readonly #contexts: ClientContext[] = []
  readonly #running: Promise<void>[] = []
  /** For each client, a function that returns the times at which it made progress. */
  readonly #progress = new Map<string, () => readonly number[]>()
  readonly #topics: string[] = []
  readonly #groups: string[] = []
  readonly #workers: { close(): Promise<unknown> }[] = []
  readonly #addedJobs = new Set<string>()
  readonly #doneJobs = new Set<string>()

  private constructor(all: Operated) {
    this.#all = all
    this.#recorder = new Recorder(() => all.cluster.nowMs)
    this.#watch = new Watch(all.cluster, this.#recorder)
    this.#shop = new Shop(all, PAUSE_MS)
  }

  /** Node 1 is the controller when the scenario begins, and the scenario repairs its faults. */
  static play(
    seed: string,
    ids: readonly number[],
    scenario: (all: Operated, clients: EveryClient) => Promise<void>,
  ): Promise<void> {
    const count = String(ids.length)
    const settings = {
      // The default of three replicas would not survive the loss of two out of five nodes.
      'default.replication.factor': count,
      'offsets.topic.replication.factor': count,
      'offsets.topic.num.partitions': count,
      'transaction.state.log.replication.factor': count,
      'transaction.state.log.num.partitions': count,
      'share.coordinator.state.topic.replication.factor': count,
      'share.coordinator.state.topic.num.partitions': count,
      'min.insync.replicas': '2',
      'group.min.session.timeout.ms': '1000',
      'leader.imbalance.check.interval.seconds': '2',
    }
    const run = async (all: Operated) => {
      const clients = new EveryClient(all)
      if (all.cluster.controller()?.id !== 1) await all.giveControl(1)
      await clients.#start(ids)
      await clients.expectProgress(30_000)
      // Three replicas would not survive the loss of two out of five nodes.
      if (ids.length > 3) await all.moved(REGISTRY_TOPIC.name, ids)
      await scenario(all, clients)
      await clients.#finish()
      await all.until('every preferred leader leads a full ISR', () => isRestored(all))
    }
    return Operated.play(seed, run, {
      nodes: ids.length,
      voterIds: ids,
      isEven: true,
      settingsOf: () => settings,
    })
  }

  /** Returns the longest time since `fromMs` in which each client made no progress. */
  pausesMs(fromMs: number): [client: string, pauseMs: number][] {
    return [...this.#progress].map(([name, timesMs]) => {
      const later = timesMs().filter((atMs) => atMs > fromMs)
      const marks = [fromMs, ...later.sort((a, b) => a - b), this.#recorder.nowMs]
      return [name, Math.round(Math.max(...marks.slice(1).map((atMs, i) => atMs - marks[i]!)))]
    })
  }

  /** Waits until each client has made progress. */
  async expectProgress(limitMs: number): Promise<void> {
    const fromMs = this.#recorder.nowMs
    const stopped = () =>
      [...this.#progress].flatMap(([name, timesMs]) =>
        timesMs().some((atMs) => atMs > fromMs) ? [] : name,
      )
    while (stopped().length > 0 && this.#recorder.nowMs < fromMs + limitMs)
      await this.#all.runFor(200)
    assert.deepEqual(stopped(), [], `these clients made no progress: ${stopped().join(', ')}`)
  }

  async #start(ids: readonly number[]): Promise<void> {
    this.#watch.start()
    await this.#shop.open(true)
    await this.#shop.start()
    this.#progress.set('streams', () => this.#shop.seen.map(({ atMs }) => atMs))
    const ledBy = (id: number) => ids.map((_, at) => ids[(id - 1 + at) % ids.length]!)
    const { partitions } = this.#all.image!.topics.get(TRANSACTIONS_TOPIC.name)!
    for (const id of ids) {
      await this.#all.make(`records-${id}`, ledBy(id), 2)
      // A transaction writes to two nodes other than its coordinator.
      const { leader } = partitions[partitionOf(`transactor-${id}`, ids.length)]!
      await this.#all.make(`transactor-${id}-a`, ledBy(leader + 1), 2)
      await this.#all.make(`transactor-${id}-b`, ledBy(leader + 2), 2)
      this.#startWorkloads(id, `records-${id}`)
      await this.#startQueue(`jobs-${id}`)
      await this.#startRequests(id)
    }
  }

  /** Consecutive names have consecutive coordinator partitions. */
  #startWorkloads(id: number, topic: string): void {
    const replicas = this.#all.cluster.nodes.length
    const common = { ...TIMING, topic, partitions: 1 }
    this.#topics.push(topic)
    this.#record(`producer-${id}`, (context) => {
      const batches = { compression: 'none', batchMax: 1, paddingMax: 1, lanes: 1 } as const
      return runProducer(context, { kind: 'producer', ...common, ...batches, isIdempotent: true })
    })
    this.#record(`watcher-${id}`, (context) => runWatcher(context, { kind: 'watcher', ...common }))
    this.#record(`transactor-${id}`, (context) => {
      const own = { topic: context.name, replicas, abortChance: 0, successionChance: 0 }
      return runTransactor(context, { kind: 'transactor', isPunctual: true, ...TIMING, ...own })
    })
    for (const [name, protocol] of [
      ['classic', { sessionTimeoutMs: 6000 }],
      ['kip-848', {}],
    ] as const) {
      const group = `${name}-${id}`
      const own = { group, concurrency: 1, batch: 100, pauseMs: 0, lifeMs: 3_600_000, ...protocol }
      this.#groups.push(group)
      this.#record(group, (context) =>
        runSubscriber(context, { kind: 'subscriber', ...common, ...own }),
      )
    }
  }

  async #startQueue(name: string): Promise<void> {
    const queue = await SimQueue.open(this.#all, name)
    const timesMs: number[] = []
    this.#progress.set(`worker of ${name}`, () => timesMs)
    const worker = await queue.work({}, (job) => {
      if (!this.#doneJobs.has(job)) timesMs.push(this.#recorder.nowMs)
      this.#doneJobs.add(job)
    })
    this.#workers.push(worker)
    this.#repeat(this.#contextOf(name), async (count) => {
      await queue.add(`${name} ${count}`)
      this.#addedJobs.add(`${name} ${count}`)
    })
  }

  /** These clients begin at the given node. The registry's tries the next URL after an error. */
  async #startRequests(id: number): Promise<void> {
    const admin = this.#contextOf(`admin-${id}`, id)
    const client = admin.connect(TIMING.timeoutMs)
    await this.#all.ask(createTopic(client, admin.name, 1, {}))
    this.#repeat(admin, (count) =>
      writeConfigs(client, { topic: admin.name }, { 'retention.ms': `${count}000` }),
    )
    const registry = this.#contextOf(`registry-${id}`)
    let nodeId = id
    this.#repeat(registry, async (count) => {
      const schema = JSON.stringify({ type: 'fixed', name: `F${id}`, size: count })
      const rest = registryClient(this.#all, nodeId, (delayMs) => registry.pause(delayMs))
      await rest.register(`s${id}-${count}`, { schema }).catch((error: unknown) => {
        nodeId = 1 + (nodeId % this.#all.cluster.nodes.length)
        throw error
      })
    })
  }

  #record(name: string, run: (context: ClientContext) => Promise<void>): void {
    this.#running.push(run(this.#contextOf(name)))
    this.#progress.set(name, () =>
      this.#recorder.entries.flatMap((entry) => successMs(entry, name) ?? []),
    )
  }

  #repeat(context: ClientContext, step: (count: number) => Promise<void>): void {
    const timesMs: number[] = []
    this.#progress.set(context.name, () => timesMs)
    const run = async () => {
      for (let count = 1; !context.isOver; count++) {
        try {
          await step(count)
          timesMs.push(this.#recorder.nowMs)
        } catch (error) {
          if (error instanceof TypeError || error instanceof AssertionFailed) throw error
        }
        await context.pause(PAUSE_MS)
      }
    }
    this.#running.push(run())
  }

  #contextOf(name: string, firstId?: number): ClientContext {
    const { cluster } = this.#all
    const context = new ClientContext({
      name,
      world: cluster.clientWorld(name),
      random: cluster.sim.random.split(name),
      recorder: this.#recorder,
      bootstrap: firstId === undefined ? cluster.bootstrap : [cluster.bootstrap[firstId - 1]!],
    })
    this.#contexts.push(context)
    return context
  }

  async #finish(): Promise<void> {
    const all = this.#all
    for (const context of this.#contexts) context.isOver = true
    await this.#shop.close()
    this.#shop.check()
    await all.ask(Promise.all(this.#running))
    await all.until('every job has run', () =>
      [...this.#addedJobs].every((job) => this.#doneJobs.has(job)),
    )
    for (const worker of this.#workers) await worker.close()
    const topics = this.#topics.map((name) => ({ name, partitions: 1, configs: {} }))
    await all.ask(readEverything(this.#contextOf('final'), topics, this.#groups))
    this.#watch.stop()
    assert.deepEqual(checkAll(this.#recorder.entries), [])
  }
}

export function isRestored({ image }: Operated): boolean {
  if (image === undefined) return false
  return [...image.topics.values()]
    .flatMap(({ partitions }) => partitions)
    .every(({ leader, replicas, isr }) => leader === replicas[0] && isr.length === replicas.length)
}

/** Returns when the entry ended, if it is a successful operation of the client. */
function successMs(entry: Entry, client: string): number | undefined {
  if (!('startMs' in entry) || entry.client !== client) return undefined
  if ('outcome' in entry)
    return ['ok', 'committed'].includes(entry.outcome) ? entry.endMs : undefined
  return entry.op === 'poll' || entry.op === 'latest' ? entry.endMs : undefined
}
