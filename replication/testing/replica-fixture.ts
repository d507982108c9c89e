/**
 * One real replica on node 0. The test plays the controller and the other nodes, so it decides what
 * they respond and when, which a whole cluster leaves to chance.
 */
import type { RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import { SIM_EPOCH_MS } from '../../base/sim/clock.ts'
import { Turn } from '../../base/turn.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import type { LogConfig, PartitionLog } from '../../storage/log/partition-log.ts'
import {
  LogFixture,
  type LogFixtureOptions,
  pathOf,
  TINY,
} from '../../storage/log/write/testing/log-fixture.ts'
import { Fetchers } from '../follower/fetcher-manager.ts'
import type { IsrChange, IsrVerdict } from '../leader/isr.ts'
import { ReplicaService } from '../leader/service.ts'
import { Partition, type PartitionDeps } from '../partition.ts'
import { ReplicationProbe } from '../probe.ts'
import { noCopy } from '../repair/range-copy.ts'
import type { Leadership } from '../role.ts'
import {
  type FollowerSink,
  type LeaderSink,
  MessageWriter,
  readFollowerMessage,
  readLeaderMessage,
  type Subscribe,
} from '../stream/messages.ts'
import { TOPIC, TOPIC_ID } from './cluster.ts'
import { defaultDeps } from './default-deps.ts'

/** The first leader epoch of a fixture. */
export const EPOCH = 5

/** Encodes a word such as 'ab2': one batch with the records 'a' and 'b', in leader epoch 2. */
export function batchAt(baseOffset: number, word: string): Buffer {
  const records = [...word.slice(0, -1)].map((value, i) => {
    return {
      timestampMs: SIM_EPOCH_MS + baseOffset + i,
      key: Buffer.from('k'),
      value: Buffer.from(value),
    }
  })
  return encodeBatch(records, { baseOffset, leaderEpoch: Number(word.at(-1)) })
}

/** Returns a durable log with a batch for each word, all after its recovery point. */
export async function logOf(
  words: string,
  config: Partial<LogConfig> = {},
  options: LogFixtureOptions = {},
): Promise<LogFixture> {
  const storage = await LogFixture.of('', config, options)
  for (const word of words.match(/\S+/g) ?? []) {
    const batch = batchAt(storage.log.logEndOffset, word)
    storage.log.appendAsFollower(batch, 0, batch.length)
  }
  await storage.commit()
  return storage
}

/** Corrupts the first batch of a segment, and has the log find the hole. */
export async function makeHole(storage: LogFixture, offset: number): Promise<void> {
  storage.disk.flip(pathOf(offset), 65)
  storage.log.integrity.suspectRange({ fromOffset: offset, toOffset: offset + 1 })
  await storage.done(storage.log.repair.run({ donors: [], skippable: [] }))
}

type Sink = FollowerSink & LeaderSink

/** The other end of a replication stream. */
export class Peer implements RpcStream {
  readonly remote = 'peer'
  handler!: RpcStreamHandler
  isOpen = true
  /** While this is set, the stream signals backpressure. */
  isFull = false
  /** The size of each message that the replica's node has sent. */
  readonly sizes: number[] = []
  #entries: { name: string | symbol; values: unknown[] }[] = []
  readonly #read: (message: Buffer, sink: Sink) => void

  constructor(read: (message: Buffer, sink: Sink) => void) {
    this.#read = read
  }

  send(message: Uint8Array): boolean {
    const get =
      (_: Sink, name: string | symbol) =>
      (...values: unknown[]) =>
        this.#entries.push({ name, values })
    this.#read(Buffer.from(message), new Proxy({} as Sink, { get }))
    this.sizes.push(message.length)
    return !this.isFull
  }

  end(): void {
    this.isOpen = false
  }

  cancel(): void {
    this.isOpen = false
  }

  /** Sends one message to the replica's node. */
  write(fill: (writer: MessageWriter) => void): void {
    const writer = new MessageWriter()
    fill(writer)
    this.handler.onMessage(writer.take())
  }

  /** Removes and returns the received entries of one type. */
  take<Name extends keyof Sink>(name: Name): Parameters<Sink[Name]>[] {
    const taken = this.#entries.filter((entry) => entry.name === name)
    this.#entries = this.#entries.filter((entry) => entry.name !== name)
    return taken.map(({ values }) => values as Parameters<Sink[Name]>)
  }
}

type Deps = { -readonly [Key in keyof PartitionDeps]: PartitionDeps[Key] }

export interface ReplicaOptions extends Partial<PartitionDeps> {
  readonly highWatermark?: number
  readonly minInsyncReplicas?: number
  readonly sizeDivisor?: number
}

export class ReplicaFixture {
  readonly storage: LogFixture
  readonly log: PartitionLog
  readonly partition: Partition
  readonly partitions: Partition[] = []
  /** By default, the controller agrees to everything, and other nodes verify any range. */
  readonly deps: Deps
  readonly service: ReplicaService
  readonly fetchers: Fetchers
  /** The reasons of `onImpairment`, and 'objection', 'failure' and 'reopen', in order. */
  readonly reports: string[] = []
  readonly proposals: { change: IsrChange; respond(verdict: IsrVerdict): void }[] = []
  /** The streams that the node has opened to leaders. */
  readonly leaders: Peer[] = []
  brokerEpoch = 1
  #partitionEpoch = 0
  #streams = 0

  constructor(storage: LogFixture, options: ReplicaOptions = {}) {
    const { clock, logger } = storage.host.world
    const { sizeDivisor } = options
    const node = {
      nodeId: 0,
      clock,
      logger,
      sizeDivisor,
      turn: new Turn(clock),
      probe: new ReplicationProbe(),
    }
    this.storage = storage
    this.log = storage.log
    this.service = new ReplicaService({ ...node, find: (_, index) => this.partitions[index] })
    const open = (_leaderId: number, handler: RpcStreamHandler): Peer => {
      const peer = new Peer(readFollowerMessage)
      peer.handler = handler
      this.leaders.push(peer)
      return peer
    }
    this.fetchers = new Fetchers({
      ...node,
      openStream: open,
      brokerEpoch: () => this.brokerEpoch,
    })
    this.deps = {
      ...node,
      ...defaultDeps((index) => this.partitions[index]!),
      reopen: () => this.reports.push('reopen'),
      isr: {
        alterPartition: (change) =>
          new Promise((respond) => this.proposals.push({ change, respond })),
      },
      lagMaxMs: () => 10_000,
      isEligible: () => true,
      readRange: async (_nodeId, { isVerifyOnly, toOffset }) =>
        isVerifyOnly ? noCopy('INTACT', toOffset) : noCopy('UNAVAILABLE'),
      onImpairment: async (_replica, reason) => this.reports.push(reason) > 0,
      onLeaderLacks: async () => this.reports.push('objection') > 0,
      onYield: async () => false,
      onFailure: () => this.reports.push('failure'),
      onWaiting() {},
      onWatch() {},
      onRole: (partition) => {
        this.fetchers.update(partition)
        this.service.reconsider(partition)
      },
      ...options,
    }
    this.partition = this.add(storage.log, options)
  }

  static async leading(
    words: string,
    leadership: Partial<Leadership> = {},
    options: ReplicaOptions = {},
  ): Promise<ReplicaFixture> {
    return new ReplicaFixture(await logOf(words), options).lead(leadership).run()
  }

  static following(words: string, options: ReplicaOptions = {}): Promise<ReplicaFixture> {
    return ReplicaFixture.leading(words, { leaderId: 1 }, options)
  }

  /** Adds a replica of the next partition to the node. */
  add(
    log: PartitionLog,
    { highWatermark = 0, minInsyncReplicas = 1 }: ReplicaOptions = {},
  ): Partition {
    const name = { topic: TOPIC, topicId: TOPIC_ID, index: this.partitions.length }
    const partition = new Partition({
      ...name,
      log,
      highWatermark,
      minInsyncReplicas,
      deps: this.deps,
    })
    this.partitions.push(partition)
    return partition
  }

  /** Applies new metadata. By default, node 0 leads three in-sync replicas in `EPOCH`. */
  lead(leadership: Partial<Leadership> = {}): this {
    const usual = { leaderId: 0, leaderEpoch: EPOCH, replicas: [0, 1, 2], isr: [0, 1, 2] }
    const partitionEpoch = ++this.#partitionEpoch
    for (const partition of this.partitions)
      partition.lead({ ...usual, partitionEpoch, ...leadership })
    return this
  }

  async run(durationMs = 50): Promise<this> {
    await this.storage.world.runFor(durationMs)
    return this
  }

  done<T>(work: Promise<T>): Promise<T> {
    return this.storage.done(work)
  }

  /** Accepts a follower's stream. */
  accept(provenId?: number): Peer {
    const peer = new Peer(readLeaderMessage)
    peer.handler = this.service.accept(peer, provenId)
    return peer
  }

  /** Returns the subscription, with handle 1, of a follower that has this log up to `offset`. */
  subscription(offset: number, more: Partial<Subscribe> = {}): Subscribe {
    const { leaderEpoch, log } = this.partition
    const end = { fetchOffset: offset, position: offset, lastEpoch: log.epochForOffset(offset - 1) }
    return {
      handle: 1,
      topicId: TOPIC_ID,
      index: 0,
      leaderEpoch,
      logStartOffset: 0,
      ...end,
      ...more,
    }
  }

  /** Connects a follower and subscribes it. */
  subscribe(nodeId: number, offset: number, more: Partial<Subscribe> = {}): Peer {
    const peer = this.accept()
    peer.write((writer) => {
      writer.hello(nodeId, 1, ++this.#streams)
      writer.subscribe(this.subscription(offset, more))
    })
    return peer
  }

  events(name: string): number {
    return this.storage.host.logLines.filter(({ fields }) => fields['event'] === name).length
  }

  /** Makes every disk operation throw as a programming error would. */
  injectBug(): void {
    this.storage.disk.fault = () => {
      throw new TypeError('bug')
    }
  }
}

/** Returns a log that has lost the batches in parentheses in a crash, as in `a1 (b1) c1`. */
export async function tornLogOf(
  words: string,
  options: LogFixtureOptions = {},
): Promise<LogFixture> {
  const storage = await logOf(words.replace(/[()]/g, ''), TINY, options)
  if (!words.includes('(')) return storage
  for (const [offset, word] of words.split(' ').entries()) {
    if (word.startsWith('(')) storage.disk.replace(pathOf(offset), undefined)
  }
  await storage.restart()
  return storage
}
