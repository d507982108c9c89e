/**
 * An operated cluster with a running producer, for tests that inject a single fault and check
 * the logs and the responses to clients. At the end, the ISR must be full again, everything is read
 * back, and the checkers verify that no acknowledged record was lost.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import type { PartitionImage, TopicImage } from '../../../kafka/metadata/image/image.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { checkAll } from '../../checkers/all.ts'
import { batchesOf, STORED_WITHIN_MS, segmentsOf } from '../observers/disk-contents.ts'
import { readEverything } from '../observers/final-state.ts'
import { Recorder } from '../observers/recorder.ts'
import { Watch } from '../observers/watch.ts'
import { SimCluster, type SimNode } from '../runner/cluster.ts'
import { DISKS, LATENCIES } from '../runner/shapes.ts'
import { ClientContext } from '../workloads/client-context.ts'
import { type ProducerSpec, runProducer } from '../workloads/producers.ts'
import { Operated, type OperatedOptions } from './operated-cluster.ts'

export const TOPIC = 'orders'
/** Rolls segments quickly, so that the scrubber has closed segments to read. */
const SHORT_SEGMENTS = { name: 'segment.ms', value: '1000' }

const WRITER: ProducerSpec = {
  kind: 'producer',
  topic: TOPIC,
  partitions: 1,
  isIdempotent: true,
  compression: 'none',
  batchMax: 3,
  paddingMax: 300,
  pauseMs: 50,
  lanes: 1,
  timeoutMs: 1000,
  deliveryTimeoutMs: 30_000,
}

export interface BusyOptions extends Pick<OperatedOptions, 'nodes' | 'startIds' | 'settingsOf'> {
  readonly settings?: Readonly<Record<string, string>>
  /** Nodes that belong to another cluster, and that the checkers ignore. */
  readonly strangerIds?: readonly number[]
}

export class BusyCluster extends Operated {
  /** A client for the test's own requests, on a separate machine. */
  readonly client: Cluster
  readonly #recorder: Recorder
  readonly #watch: Watch
  readonly #writer: ClientContext
  readonly #strangerIds: readonly number[]
  #writing: Promise<void> = Promise.resolve()

  private constructor(seed: string, options: BusyOptions) {
    const cluster = new SimCluster(seed, {
      nodes: options.nodes ?? 3,
      maybeProbability: 0,
      latencyUs: LATENCIES.typical,
      diskLatencyUs: DISKS.typical,
      settings: { 'min.insync.replicas': '2', ...options.settings },
      ...(options.settingsOf === undefined ? {} : { settingsOf: options.settingsOf }),
    })
    super(cluster)
    this.#strangerIds = options.strangerIds ?? []
    this.#recorder = new Recorder(() => this.cluster.nowMs)
    this.#watch = new Watch(this.cluster, this.#recorder)
    this.#writer = this.#contextOf('writer', 'writer')
    const { bootstrap } = this.cluster
    const client = { bootstrap, clientId: 'test', timeoutMs: 3000 }
    this.client = new Cluster(this.cluster.clientWorld('test'), client)
  }

  /** Runs a scenario on a cluster with a topic and a producer, then checks for lost records. */
  static override play(
    seed: string,
    scenario: (day: BusyCluster) => Promise<void>,
    options: BusyOptions = {},
  ): Promise<void> {
    const day = new BusyCluster(seed, options)
    return day.run(async () => {
      await day.#begin(options)
      await scenario(day)
      await day.#end()
    })
  }

  async #begin({ startIds }: BusyOptions): Promise<void> {
    const { nodes, sim } = this.cluster
    const first = nodes.filter(({ id }) => startIds?.includes(id) ?? true)
    for (const node of first) this.cluster.start(node)
    this.#watch.start()
    await this.until('all serve', () => first.every(({ running }) => running !== undefined))
    await this.until(
      'the brokers are unfenced',
      () => this.#unfenced() >= Math.min(3, first.length),
    )
    const topic = { name: TOPIC, numPartitions: 1, replicationFactor: 3 }
    const response = await this.ask(
      this.client.request(undefined, createTopics, {
        topics: [{ ...topic, assignments: [], configs: [SHORT_SEGMENTS] }],
        timeoutMs: 3000,
        validateOnly: false,
      }),
    )
    assert.equal(response.topics[0]!.errorCode, 0)
    await this.ask(this.client.metadata([TOPIC]))
    this.#writing = runProducer(this.#writer, WRITER)
    await sim.runFor(500)
    assert.ok(this.acknowledged > 0, 'records are acknowledged')
  }

  async #end(): Promise<void> {
    const { cluster } = this
    cluster.sim.links.healAll()
    await this.until('all replicas are in sync', () => this.partition().isr.length === 3)
    const before = this.acknowledged
    await this.until('records are acknowledged', () => this.acknowledged > before)
    this.#writer.isOver = true
    await this.ask(this.#writing)
    const topics = [{ name: TOPIC, partitions: 1, configs: {} }]
    await this.ask(readEverything(this.#contextOf('final', 'final'), topics, []))
    this.#watch.stop()
    await this.ask(this.client.close())
    await cluster.sim.runFor(STORED_WITHIN_MS)
    for (const { id, host, running } of cluster.running) {
      for (const one of running!.partitions.all()) {
        if (one.topic !== TOPIC) continue
        const batches = segmentsOf(host.disk, TOPIC, 0).flatMap((path) => {
          return batchesOf(host.disk.readFile(path))
        })
        const { logStartOffset, highWatermark } = one
        const ends = { logStartOffset, highWatermark }
        this.#recorder.add({
          op: 'replica',
          topic: TOPIC,
          partition: 0,
          node: id,
          ...ends,
          batches,
        })
      }
    }
    const entries = this.#recorder.entries.filter((one) => {
      return !('node' in one && this.#strangerIds.includes(one.node))
    })
    assert.deepEqual(checkAll(entries), [])
    assert.deepEqual(this.#watch.integrity.violations(), [])
  }

  #unfenced(): number {
    return [...(this.image?.brokers.values() ?? [])].filter(({ isFenced }) => !isFenced).length
  }

  #contextOf(host: string, name: string): ClientContext {
    return new ClientContext({
      name,
      world: this.cluster.clientWorld(host),
      random: new SimRandom(`${name}/client`),
      recorder: this.#recorder,
      bootstrap: this.cluster.bootstrap,
    })
  }

  /** The topic's only partition, according to the controller. */
  override partition(topic = TOPIC): PartitionImage {
    return super.partition(topic) ?? NONE
  }

  get topicId(): string {
    assert.ok(this.#topic !== undefined, 'the topic exists')
    return this.#topic.id
  }

  get #topic(): TopicImage | undefined {
    return this.image?.topics.get(TOPIC)
  }

  get leader(): SimNode {
    return this.cluster.node(this.partition().leader)
  }

  get followers(): SimNode[] {
    const { leader, replicas } = this.partition()
    return replicas.filter((id) => id !== leader).map((id) => this.cluster.node(id))
  }

  /** Number of batches acknowledged with acks=all. */
  get acknowledged(): number {
    return this.#recorder.entries.filter((one) => one.op === 'send' && one.outcome === 'ok').length
  }

  /** Sends one record without a producer ID to `node`, and returns the partition's response. */
  async produceAt(node: SimNode, acks: number, timeoutMs = 3000) {
    const batch = encodeBatch([{ timestampMs: 0, key: null, value: Buffer.from('x'), headers: [] }])
    const body = {
      acks,
      timeoutMs,
      topicData: [
        { name: TOPIC, topicId: this.topicId, partitionData: [{ index: 0, records: batch }] },
      ],
    }
    const response = await this.client.request(node.id, produce, body, 30_000)
    return response.responses[0]!.partitionResponses[0]!
  }

  /** Reads the whole topic with a new consumer. */
  async readFromStart(): Promise<void> {
    const topics = [{ name: TOPIC, partitions: 1, configs: {} }]
    await readEverything(this.#contextOf('reader', 'reader'), topics, [])
  }

  /** Waits until several more batches have been acknowledged. */
  async expectProgress(): Promise<void> {
    const before = this.acknowledged
    await this.until('records are acknowledged', () => this.acknowledged > before + 5, 10_000)
  }
}

const NONE = { leader: -1, replicas: [], isr: [], leaderEpoch: -1 } as unknown as PartitionImage
