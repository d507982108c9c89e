/** A simulated cluster of three nodes, each with two log directories. */
import assert from 'node:assert/strict'
import type { SimDisk } from '../../../base/sim/disk.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { createTopics } from '../../../kafka/api/19-create-topics.ts'
import { simNodeSettings } from '../../../kafka/config/testing/node-settings.ts'
import type { PartitionImage } from '../../../kafka/metadata/image/image.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { Node } from '../../node.ts'

export const IDS = [1, 2, 3]
export const A = '/a'
export const B = '/b'
const WITHIN_MS = 60_000

export class Bench {
  readonly world: SimWorld
  readonly nodes = new Map<number, Node>()
  readonly #directories = new Map<number, string>()
  #produced = 0

  constructor(seed: number, directories: string) {
    this.world = new SimWorld(seed)
    for (const id of IDS) this.#directories.set(id, directories)
  }

  static async start(seed: number, directories = `${A},${B}`): Promise<Bench> {
    const bench = new Bench(seed, directories)
    await bench.start(...IDS)
    return bench
  }

  disk(id: number): SimDisk {
    return this.world.host(`n${id}`).disk
  }

  /** Sets `log.dirs` for the next start. */
  setDirectories(id: number, directories: string): void {
    this.#directories.set(id, directories)
  }

  /** Resolves when the nodes serve clients. */
  async start(...ids: number[]): Promise<void> {
    const starts = ids.map(async (id) => {
      const world = this.world.host(`n${id}`).boot()
      const fatal = (error: unknown) => {
        throw error
      }
      this.nodes.set(id, await Node.start(world, this.#settings(id), fatal))
    })
    await this.world.complete(Promise.all(starts), WITHIN_MS)
  }

  async stop(...ids: number[]): Promise<void> {
    await this.world.complete(Promise.all(ids.map((id) => this.nodes.get(id)!.stop())), WITHIN_MS)
    this.kill(...ids)
  }

  kill(...ids: number[]): void {
    for (const id of ids) {
      this.world.host(`n${id}`).kill()
      this.nodes.delete(id)
    }
  }

  end(): void {
    this.kill(...this.nodes.keys())
    this.world.host('client').kill()
  }

  /** Creates a topic with this replica assignment and waits until all are in sync. */
  async create(topic: string, ...assignments: number[][]): Promise<void> {
    const [node] = this.nodes.values()
    const made = {
      name: topic,
      numPartitions: -1,
      replicationFactor: -1,
      assignments: assignments.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
      configs: [],
    }
    const request = { topics: [made], timeoutMs: 5000, validateOnly: false }
    const answer = await this.complete(node!.member.client.ask(createTopics, request))
    assert.equal(answer.topics[0]?.errorCode, 0)
    await this.healthy(topic)
  }

  partition(topic: string, index = 0): PartitionImage {
    const [node] = this.nodes.values()
    const partition = node!.quorum.image.topics.get(topic)?.partitions[index]
    assert.ok(partition !== undefined, 'the partition is there')
    return partition
  }

  async healthy(topic: string, isIt = true): Promise<void> {
    const isInSync = () => {
      const [node] = this.nodes.values()
      const partitions = node!.quorum.image.topics.get(topic)?.partitions ?? []
      const areInSync = partitions.every(({ isr, replicas }) => isr.length === replicas.length)
      return partitions.length > 0 && areInSync === isIt
    }
    await this.world.runUntil(isInSync, WITHIN_MS)
  }

  /** Produces the same number of records to each partition with acks=all. */
  async produce(topic: string, count: number, partitions = 1): Promise<void> {
    const records = Array.from({ length: count * partitions }, (_, at) => ({
      value: Buffer.from(`${this.#produced++}`),
      partition: at % partitions,
    }))
    await this.withClient((cluster) => new Producer(cluster).send(topic, records))
  }

  /** Reads a whole partition and returns the number of records. */
  read(topic: string, partition = 0): Promise<number> {
    return this.withClient(async (cluster) => {
      const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 20 })
      await consumer.assign([{ topic, partition }])
      const end = await consumer.offset(topic, partition, 'latest')
      const found = new Set<string>()
      while (consumer.positions()[0]!.offset < end) {
        for (const { value } of await consumer.poll()) found.add(String(value))
      }
      return found.size
    })
  }

  async withClient<T>(run: (cluster: Cluster) => Promise<T>): Promise<T> {
    const host = this.world.host('client')
    const { clock, network } = host.isRunning ? host.world : host.boot()
    const bootstrap = [...this.nodes.keys()].map((id) => `n${id}:9092`)
    const options = { bootstrap, clientId: 'test', timeoutMs: 10_000 }
    const cluster = new Cluster({ clock, network }, options)
    const result = await this.complete(run(cluster))
    await this.complete(cluster.close())
    return result
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.world.complete(promise, WITHIN_MS)
  }

  #settings(id: number) {
    return simNodeSettings(
      { id, host: `n${id}` },
      {
        'controller.quorum.voters': IDS.map((one) => `${one}@n${one}:9093`).join(','),
        'log.dirs': this.#directories.get(id)!,
        'metadata.log.dir': '/metadata',
      },
    )
  }
}
