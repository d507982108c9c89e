/** Keeps the description of an application in the cluster, and checks each release against it. */
import { bytesOf } from '../../base/byte-text.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { topicExists } from '../client/admin/setup.ts'
import type { Cluster } from '../client/cluster.ts'
import { hasCode } from '../client/errors.ts'
import type { Log } from '../client/observe/log.ts'
import { Producer } from '../client/producer.ts'
import { logRecreated } from './error-messages.ts'
import { type Definition, inputsOf, startAtOf } from './graph/definition.ts'
import { internalTopicsOf } from './graph/topics.ts'
import { prepareInternalTopic } from './internal-topic.ts'
import type { Position, TopicPartition } from './partition.ts'
import { committedPositions } from './predecessors.ts'
import { checkKeyFunctions } from './release-check.ts'
import { stateFetcher, TopicChangelog } from './state/changelog.ts'
import type { SchemaWaiter } from './stores/schema-codecs.ts'
import { RecordQueue } from './tasks/record-queue.ts'
import { isWatermark } from './time/reports.ts'
import { stampOf } from './time/stamp-headers.ts'
import { partitionsOfMade } from './topic-setup.ts'
import {
  addedFollowersOf,
  checkLeftovers,
  compareTopology,
  missedChanges,
  newNamesOf,
  type OperatorState,
  stateTopicsOf,
  type Topology,
  topologyTopicOf,
} from './topology.ts'

const KEY = 'topology'
const REPARTITION = /-(repartition|subscription-(registration|response)-topic)$/
const startIdOf = (topic: string): string => `${topic} start`

export class StoredTopology {
  topology: Topology = {}
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #log: Log
  readonly #topic: string
  /** The records of the topic as they were last read or written, by key. */
  #stored = new Map<string, string>()
  /** The notes that have not been written. They wait until the program has started. */
  readonly #notes = new Map<string, string>()
  #isConfirmed = false
  #followers: readonly string[] = []

  constructor(cluster: Cluster, app: Definition, log: Log) {
    this.#cluster = cluster
    this.#app = app
    this.#log = log
    this.#topic = topologyTopicOf(app.name)
  }

  /**
   * Compares the program with the stored description and state, and writes nothing unless it fits.
   * Call this before the internal topics are created. Throws UserError, KafkaError or ClientError.
   */
  async check(waiter: SchemaWaiter): Promise<void> {
    const [cluster, app] = [this.#cluster, this.#app]
    for (const topic of inputsOf(app)) if (!this.#isOwn(topic)) await cluster.refresh(topic)
    const positions = await committedPositions(cluster, app)
    const topics = stateTopicsOf(app)
    await this.refresh()
    const text = this.#stored.get(KEY)
    const existing = await Promise.all(topics.map((topic) => this.#exists(topic)))
    // Without offsets there is no state yet, whichever topics an administrator has created.
    const hasRun = positions.some(({ offset }) => offset > 0)
    const stored = JSON.parse(text ?? '{}') as Topology
    const exists = (topic: string) => !hasRun || existing[topics.indexOf(topic)] === true
    const next = compareTopology(app, {
      stored: hasRun ? stored : {},
      exists,
      positions,
      log: this.#log,
    })
    await checkLeftovers(app, stored, next, {
      withRecords: (isChosen) => this.#withRecords(positions, isChosen),
      hasEntries: (changelog) => this.#hasEntries(changelog),
    })
    const deps = { cluster, waiter, exists: (topic: string) => this.#exists(topic) }
    await checkKeyFunctions(deps, app, positions)
    this.topology = { ...next, ...(await this.#startsOf(stored, positions)) }
    this.#followers = addedFollowersOf(app, next)
    // Once its topics exist, nothing else tells that an operator is new.
    const added = Object.entries(next).filter(([name, { addedCount }]) => {
      return addedCount !== undefined && addedCount !== stored[name]?.addedCount
    })
    if (added.length === 0) return
    const unknown = Object.entries(next).filter(([name]) => newNamesOf(app, exists).includes(name))
    const topology = { ...stored, ...Object.fromEntries([...unknown, ...added]) }
    await this.#write([[KEY, JSON.stringify(topology)]])
  }

  /** Notes the partitions that begin at their end, as those that are added later must not. */
  async #startsOf(stored: Topology, positions: readonly Position[]): Promise<Topology> {
    const starts: Record<string, OperatorState> = {}
    for (const topic of inputsOf(this.#app)) {
      if (startAtOf(this.#app, topic) !== 'latest') continue
      const hasStarted = positions.some((position) => position.topic === topic)
      const known = hasStarted ? stored[startIdOf(topic)]?.partitionCount : undefined
      const partitionCount = known ?? (await this.#cluster.topic(topic)).partitions.length
      starts[startIdOf(topic)] = { form: 'a start at the end', keys: topic, partitionCount }
    }
    return starts
  }

  /** Returns where to begin in a partition for which the application has no offset. */
  startOf({ topic, partition }: TopicPartition): ReturnType<typeof startAtOf> {
    const startAt = startAtOf(this.#app, topic)
    const isAdded = partition >= (this.topology[startIdOf(topic)]?.partitionCount ?? Infinity)
    return startAt === 'latest' && isAdded ? 'earliest' : startAt
  }

  /** Returns a position as this program commits it. */
  noted(position: Position): Position {
    return { ...position, followers: this.#followers.length > 0 ? this.#followers : undefined }
  }

  /**
   * Throws UserError if a program without an operator has had a partition since the operator was
   * built. A process that was started before the operator was added does not store a description.
   */
  checkFollowed(name: string, { topic, partition, timeMs, followers = [] }: Position): void {
    if (timeMs === undefined || followers.includes(name)) return
    throw missedChanges(name, `while a process without it was reading ${topic}-${partition}`)
  }

  /**
   * Stores the description. Call this once the program has started, so that a failure leaves none.
   */
  async confirm(): Promise<void> {
    if (Object.keys(this.topology).length === 0) return
    this.#notes.set(KEY, JSON.stringify(this.topology))
    for (const topic of new Set([...inputsOf(this.#app), ...internalTopicsOf(this.#app)])) {
      this.#compareId(topic)
    }
    this.#isConfirmed = true
    await this.#writeNotes()
  }

  /** A new ID stops nothing, because a topic that was restored or mirrored has one too. */
  #compareId(topic: string): void {
    const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
    if (id === ZERO_UUID) return
    if ((this.noteOf(`id ${topic}`) ?? id) !== id) logRecreated(this.#log, this.#app, topic)
    this.#notes.set(`id ${topic}`, id)
  }

  /** Returns a fact that is stored beside the description, where other releases leave it alone. */
  noteOf(key: string): string | undefined {
    return this.#notes.get(key) ?? this.#stored.get(key)
  }

  async note(key: string, value: string): Promise<void> {
    this.#notes.set(key, value)
    if (this.#isConfirmed) await this.#writeNotes()
  }

  async refresh(): Promise<void> {
    if (await this.#exists(this.#topic)) this.#stored = await this.read()
  }

  async #writeNotes(): Promise<void> {
    try {
      const notes = [...this.#notes]
      await this.#write(notes)
      for (const [key] of notes) this.#notes.delete(key)
    } catch (error) {
      if (!(error instanceof UserError || hasCode(error, [TOPIC_AUTHORIZATION_FAILED]))) throw error
      const text = `${this.#app.name} cannot compare later releases with this one`
      this.#log(`${text}: ${messageOf(error)}`, { event: 'streams.topology_not_stored' })
    }
  }

  /** Returns the committed records of the topic, by key. */
  read(): Promise<Map<string, string>> {
    return this.#read(this.#topic, 0)
  }

  async #hasEntries(topic: string): Promise<boolean> {
    if (!(await this.#exists(topic))) return false
    for (const partition of (await this.#cluster.refresh(topic)).partitions.keys()) {
      if ((await this.#read(topic, partition)).size > 0) return true
    }
    return false
  }

  async #read(topic: string, partition: number): Promise<Map<string, string>> {
    const source = { name: KEY, changelog: topic }
    const changelog = await TopicChangelog.open(this.#cluster, source, partition, async () => {})
    const found = new Map<string, string>()
    for await (const { changes } of changelog.read(
      await changelog.start(),
      await changelog.end(),
    )) {
      for (const [key, kept] of changes) {
        if (kept === null) found.delete(key)
        else found.set(key, String(bytesOf(kept.value)))
      }
    }
    return found
  }

  /** Whether every record of the repartition topics has been processed and committed. */
  async isDrained(): Promise<boolean> {
    const before = await committedPositions(this.#cluster, this.#app)
    return (await this.#withRecords(before, () => true)) === undefined
  }

  #isOwn(topic: string): boolean {
    const source = this.#app.parts
      .flatMap(({ sources }) => sources)
      .find((node) => node.source!.topic.name === topic)?.source
    return source?.isOwn ?? (topic.startsWith(`${this.#app.name}-`) && REPARTITION.test(topic))
  }

  async #exists(topic: string): Promise<boolean> {
    try {
      return await topicExists(this.#cluster, topic)
    } catch (error) {
      if (hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) return false
      throw error
    }
  }

  async #write(entries: readonly (readonly [key: string, text: string])[]): Promise<void> {
    const changed = entries.filter(([key, text]) => this.#stored.get(key) !== text)
    if (changed.length === 0) return
    const own = { name: this.#topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } }
    await prepareInternalTopic(this.#cluster, own, this.#log)
    await partitionsOfMade(this.#cluster, this.#topic)
    const records = changed.map(([key, text]) => {
      return { key: Buffer.from(key), value: Buffer.from(text), partition: 0 }
    })
    await new Producer(this.#cluster).send(this.#topic, records)
    for (const [key, text] of changed) this.#stored.set(key, text)
  }

  /** Returns one of the chosen repartition topics that has an unprocessed record. */
  async #withRecords(positions: readonly Position[], isChosen: (topic: string) => boolean) {
    for (const position of positions) {
      const { topic } = position
      if (!this.#isOwn(topic) || !isChosen(topic) || !(await this.#exists(topic))) continue
      if (await this.#hasRecord(position)) return topic
    }
    return undefined
  }

  async #hasRecord(position: Position): Promise<boolean> {
    const { topic, partition } = position
    const consumer = stateFetcher(this.#cluster)
    const endOffset = await consumer.offset(topic, partition, 'latest')
    const queue = new RecordQueue(position, stampOf)
    await consumer.assign([position])
    while (consumer.positions()[0]!.offset < endOffset) {
      for (const batches of await consumer.pollBatches()) queue.add(batches, -1, -1)
      for (; queue.reader !== undefined; queue.shift()) if (!isWatermark(queue.reader)) return true
    }
    return false
  }
}
