/**
 * A simulated cluster that a test operates step by step. By default it has three voters and two
 * more brokers. The test chooses each topic's replicas, and reads the records back at the end.
 * busy-cluster.ts adds a running producer.
 */

import assert from 'node:assert/strict'
import type { Disk } from '../../../base/disk.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { readMetaProperties } from '../../../kafka/metadata/identity/meta-properties.ts'
import type { MetadataImage, PartitionImage } from '../../../kafka/metadata/image/image.ts'
import { forceQuorum } from '../../../kafka/metadata/quorum/forced-quorum.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { check, KafkaError } from '../../../libraries/client/errors.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { IntegrityWatch } from '../observers/integrity.ts'
import { watchRejections } from '../observers/unhandled-rejections.ts'
import { DATA_DIRECTORY, PEER_PORT, SimCluster, type SimNode } from '../runner/cluster.ts'

const LIMIT_MS = 60_000
const GROUP_TIMEOUT_MS = 10_000
const LINK_US = 200
const DISK_US = 100
const VOTER_IDS = [1, 2, 3]

export interface OperatedOptions {
  readonly nodes?: number
  readonly voterIds?: readonly number[]
  /** The nodes to start before the scenario begins. Default: all. */
  readonly startIds?: readonly number[]
  readonly settingsOf?: (nodeId: number) => Readonly<Record<string, string>>
  /** Uses constant latencies, for tests that measure durations. */
  readonly isEven?: boolean
}

export class Operated {
  readonly cluster: SimCluster
  #clients = 0
  #written = 0

  constructor(cluster: SimCluster) {
    this.cluster = cluster
  }

  static #clusterOf(seed: string, options: OperatedOptions): SimCluster {
    const { nodes = 5, voterIds = VOTER_IDS } = options
    const voters = voterIds.map((id) => `${id}@n${id}:${PEER_PORT}`).join(',')
    return new SimCluster(seed, {
      nodes,
      maybeProbability: 0,
      settings: { 'controller.quorum.voters': voters },
      ...(options.isEven === true && {
        latencyUs: () => LINK_US,
        diskLatencyUs: () => DISK_US,
        isPunctual: true,
      }),
      settingsOf: (id) => ({
        'process.roles': voterIds.includes(id) ? 'broker,controller' : 'broker',
        ...options.settingsOf?.(id),
      }),
    })
  }

  static play(
    seed: string,
    scenario: (operated: Operated) => Promise<void>,
    options: OperatedOptions = {},
  ): Promise<void> {
    const operated = new Operated(Operated.#clusterOf(seed, options))
    return operated.run(async () => {
      await operated.start(...(options.startIds ?? operated.cluster.nodes.map(({ id }) => id)))
      await scenario(operated)
    })
  }

  /** Runs a scenario. Unhandled rejections, node crashes and integrity violations fail the test. */
  protected async run(scenario: () => Promise<void>): Promise<void> {
    const { cluster } = this
    const errors: unknown[] = []
    const complete = async () => {
      await scenario()
      assert.deepEqual(new IntegrityWatch(cluster).violations(), [])
      for (const node of cluster.nodes) cluster.kill(node)
    }
    await watchRejections(complete, (error) => errors.push(error))
    assert.deepEqual(errors, [], 'unhandled rejections')
    assert.deepEqual(cluster.crashes, [], 'a node crashed')
  }

  /** Starts the nodes and waits until all of them are serving. */
  async start(...ids: number[]): Promise<void> {
    this.boot(...ids)
    await this.until(`nodes ${ids.join(', ')} are serving`, () =>
      ids.every((id) => this.#isServing(id)),
    )
  }

  /** Starts the nodes without waiting for them. */
  boot(...ids: number[]): void {
    for (const id of ids) this.cluster.start(this.cluster.node(id))
  }

  #isServing(id: number): boolean {
    return this.image?.brokers.get(id)?.isFenced === false && this.node(id).running !== undefined
  }

  kill(...ids: number[]): void {
    for (const id of ids) this.cluster.kill(this.node(id))
  }

  /** Kills the node if it runs, and starts it without waiting for it. */
  restart(id: number): void {
    if (this.node(id).host.isRunning) this.kill(id)
    this.boot(id)
  }

  /** Sets the round trip between a node and each of the others. */
  setDistance(id: number, roundTripMs: number): void {
    const { nodes, sim } = this.cluster
    for (const other of nodes) {
      if (other.id !== id) sim.links.setRoundTrip(this.node(id).name, other.name, roundTripMs)
    }
  }

  /** Makes the node the controller. */
  async giveControl(id: number): Promise<void> {
    await this.ask(this.cluster.controller()!.running!.quorum.transferLeadership(id))
    await this.until(`node ${id} is the controller`, () => this.cluster.controller()?.id === id)
  }

  /** Kills the nodes and erases their disks. */
  wipe(...ids: number[]): void {
    for (const id of ids) this.cluster.wipe(this.node(id))
  }

  node(id: number): SimNode {
    return this.cluster.node(id)
  }

  /** The controller's metadata image. */
  get image(): MetadataImage | undefined {
    return this.cluster.controller()?.running?.quorum.image
  }

  partition(topic: string): PartitionImage | undefined {
    return this.image?.topics.get(topic)?.partitions[0]
  }

  ask<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.sim.complete(promise, LIMIT_MS)
  }

  runFor(durationMs: number): Promise<void> {
    return this.cluster.sim.runFor(durationMs)
  }

  async until(what: string, condition: () => boolean, limitMs = LIMIT_MS): Promise<void> {
    const deadlineMs = this.cluster.nowMs + limitMs
    while (!condition()) {
      assert.ok(this.cluster.nowMs < deadlineMs, `Timed out waiting until: ${what}`)
      await this.cluster.sim.runFor(20)
    }
  }

  /** Creates a client on a new machine. The caller must close it. */
  connect(name = `client-${++this.#clients}`): Cluster {
    const { bootstrap } = this.cluster
    const options = { bootstrap, clientId: name, timeoutMs: 20_000 }
    return new Cluster(this.cluster.clientWorld(name), options)
  }

  async withClient<T>(run: (client: Cluster) => Promise<T>): Promise<T> {
    const client = this.connect()
    const response = await this.ask(run(client))
    await this.ask(client.close())
    return response
  }

  /** Runs `run` against a group's coordinator, retrying until one is available. */
  async withCoordinator<T>(group: string, run: (link: CoordinatorLink) => Promise<T>): Promise<T> {
    const deadlineMs = this.cluster.nowMs + LIMIT_MS
    for (;;) {
      try {
        return await this.withClient((client) => run(new CoordinatorLink(client, group)))
      } catch (error) {
        if (!(error instanceof KafkaError) || this.cluster.nowMs > deadlineMs) throw error
        await this.cluster.sim.runFor(100)
      }
    }
  }

  /** Commits an offset without joining the group, as admin tools do. */
  async commit(group: string, topic: string, committedOffset: number): Promise<void> {
    const partition = { partitionIndex: 0, committedOffset, committedMetadata: '' }
    const topics = [{ name: topic, partitions: [partition] }]
    const body = { groupId: group, generationIdOrMemberEpoch: -1, memberId: '', topics }
    const options = { timeoutMs: GROUP_TIMEOUT_MS, newestVersion: COMMIT_BY_NAME }
    await this.withCoordinator(group, async (link) => {
      const response = await link.ask(offsetCommit, () => body, options)
      check(response.topics[0]!.partitions[0]!.errorCode, group)
    })
  }

  /** Returns the committed offset of the group's first partition, or undefined if it has none. */
  committed(group: string): Promise<number | undefined> {
    return this.withCoordinator(group, async (link) => {
      const options = { requireStable: false, timeoutMs: GROUP_TIMEOUT_MS }
      const found = await fetchCommitted(await link.connection(), group, null, options)
      return found[0]?.partitions[0]?.committedOffset
    })
  }

  /** Creates a topic with one partition on the given brokers, and waits for a full ISR. */
  async make(topic: string, brokerIds: readonly number[], minInSync = 1): Promise<void> {
    await this.withClient(async (client) => {
      const assignments = [{ partitionIndex: 0, brokerIds }]
      const configs = [{ name: 'min.insync.replicas', value: String(minInSync) }]
      const one = { name: topic, numPartitions: -1, replicationFactor: -1, assignments, configs }
      const request = { topics: [one], timeoutMs: 5000, validateOnly: false }
      const { topics } = await client.request(undefined, createTopics, request)
      assert.equal(topics[0]!.errorCode, 0, topics[0]!.errorMessage ?? '')
    })
    await this.until(`all replicas of ${topic} are in sync`, () => {
      return this.partition(topic)?.isr.length === brokerIds.length
    })
  }

  /** Writes `count` records with acks=all and returns their values. */
  async write(topic: string, count: number): Promise<string[]> {
    const values = Array.from({ length: count }, () => `v${++this.#written}`)
    await this.withClient((client) => {
      const records = values.map((value) => ({
        key: null,
        value: Buffer.from(value),
        partition: 0,
      }))
      return new Producer(client, { deliveryTimeoutMs: 30_000 }).send(topic, records)
    })
    return values
  }

  async read(topic: string): Promise<string[]> {
    return await this.withClient(async (client) => {
      const consumer = new Fetcher(client, { startAt: 'earliest' })
      const endOffset = await consumer.offset(topic, 0, 'latest')
      await consumer.assign([{ topic, partition: 0 }])
      const values: string[] = []
      while (consumer.positions()[0]!.offset < endOffset) {
        for (const { value } of await consumer.poll()) values.push(String(value))
      }
      return values
    })
  }

  /** Starts a reassignment, or cancels one if `replicas` is null. */
  async move(topic: string, replicas: readonly number[] | null): Promise<void> {
    await this.withClient(async (client) => {
      const partitions = [{ partitionIndex: 0, replicas }]
      const request = { timeoutMs: 5000, topics: [{ name: topic, partitions }] }
      const response = await client.request(undefined, alterPartitionReassignments, request)
      assert.equal(response.responses[0]!.partitions[0]!.errorCode, 0)
    })
  }

  async moved(topic: string, replicas: readonly number[]): Promise<void> {
    await this.move(topic, replicas)
    await this.until('the reassignment has completed', () => {
      const { replicas: now = [], addingReplicas = [] } = this.partition(topic) ?? {}
      return addingReplicas.length === 0 && now.join() === replicas.join()
    })
  }

  async newProducerId(): Promise<number> {
    const request = {
      transactionalId: null,
      transactionTimeoutMs: 0,
      producerId: -1,
      producerEpoch: -1,
    }
    const response = await this.withClient((client) =>
      client.request(undefined, initProducerId, request),
    )
    assert.equal(response.errorCode, 0)
    return response.producerId
  }

  /** Does what `odradek cluster recover` does, on a stopped node. */
  async recover(id: number, lostIds?: readonly number[]) {
    const { host } = this.node(id)
    const { disk, clock, random, logger } = host.boot()
    const directory = DATA_DIRECTORY
    const { directoryId } = readMetaProperties(disk, directory)!
    const probe = new LogProbe()
    const forced = await this.ask(
      forceQuorum({
        disk,
        clock,
        random,
        logger,
        probe,
        maybe: () => false,
        directory,
        directoryId,
        nodeId: id,
        ...(lostIds !== undefined && { lostIds }),
      }),
    )
    host.kill()
    return forced
  }

  /** Runs `run` on the disk of a stopped node. */
  async onDisk(id: number, run: (disk: Disk) => Promise<void>): Promise<void> {
    const { host } = this.node(id)
    host.disk.wasDamaged = true
    await this.ask(run(host.boot().disk))
    host.kill()
  }

  /** Lists a node's partition directories. Quarantined ones end in `-stray`. */
  logs(id: number): string[] {
    const { disk } = this.node(id).host
    return disk
      .list(DATA_DIRECTORY)
      .filter(({ name, isDirectory }) => isDirectory && /-\d+(\.[0-9a-f]{32}-stray)?$/.test(name))
      .map(({ name }) => name.replace(/\.[0-9a-f]{32}/, ''))
      .filter((name) => !name.startsWith('__'))
      .sort()
  }

  /** Returns a node's log lines, each as level, message and JSON fields. */
  lines(id: number): string[] {
    return this.node(id).host.logLines.map(({ level, message, fields }) => {
      return `${level} ${message} ${JSON.stringify(fields)}`
    })
  }

  async says(id: number, pattern: RegExp): Promise<void> {
    const isLogged = () => this.lines(id).some((line) => !/^debug/.test(line) && pattern.test(line))
    await this.until(`node ${id} logs ${pattern}`, isLogged)
  }
}
