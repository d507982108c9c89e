/** Keeps the description of an application in the cluster, and checks each release against it. */

import { bytesOf } from '../../../base/byte-text.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { topicExists } from '../../client/admin/setup.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { CHECKPOINTS, isRepartitionTopic } from '../../client/admin/stream-topics.ts'
import type { Cluster } from '../../client/cluster.ts'
import { hasCode } from '../../client/errors.ts'
import { Producer } from '../../client/producer.ts'
import { lostTopic } from '../error-messages.ts'
import { isDeclared } from '../graph/dataflow.ts'
import {
  type Definition,
  hasState,
  inputsOf,
  isPinned,
  sourcesOf,
  startAtOf,
} from '../graph/definition.ts'
import { internalTopicsOf } from '../graph/topics.ts'
import type { Output, Position, TopicPartition } from '../partition.ts'
import { committedPositions, type GroupPosition } from '../predecessors.ts'
import { stateFetcher, TopicChangelog } from '../state/changelog.ts'
import { StateError } from '../state-error.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import { RecordQueue } from '../tasks/record-queue.ts'
import { isWatermark } from '../time/reports.ts'
import { stampOf } from '../time/stamp-headers.ts'
import { prepareInternalTopic } from '../topics/internal-topic.ts'
import { PLACEMENT_NOTE } from '../topics/placed-state.ts'
import { partitionsOfMade } from '../topics/topic-setup.ts'
import type { Checkpoints } from './checkpoints.ts'
import { awaitHandover, changedOperators, type HandoverOptions } from './handover.ts'
import { checkFunctions } from './release-check.ts'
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
  withInherited,
} from './topology.ts'

const KEY = 'topology'
/** Tells the other processes of a release that the members of the group are their own. */
const HANDOVER_NOTE = 'handover'
/** The checkpoint topic is described like a store, by which commands find it. */
const CHECKPOINT_STORE = { form: 'checkpoints', keys: '' }
/** `odradek streams reset` needs to know the inputs that the application writes itself. */
const writesKeyOf = (topic: string): string => `writes ${topic}`
/** It also needs to know the topics whose records in the state cannot be read again. */
const lostKeyOf = (topic: string): string => `lost ${topic}`
const firstCountKeyOf = (topic: string): string => `partitions ${topic}`
const idKeyOf = (topic: string): string => `id ${topic}`
const startIdOf = (topic: string): string => `${topic} start`

export class StoredTopology {
  topology: Topology = {}
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #topic: string
  /** The records of the topic as they were last read or written, by key. */
  #stored = new Map<string, string>()
  /** The notes that have not been written. They wait until the program has started. */
  readonly #notes = new Map<string, string>()
  #isConfirmed = false
  #isPrepared = false
  /** The input topics to which the application is not known to write. */
  readonly #unwritten = new Set<string>()
  #followers: readonly string[] = []

  constructor(cluster: Cluster, app: Definition) {
    this.#cluster = cluster
    this.#app = app
    this.#topic = topologyTopicOf(app.name)
  }

  /** The description of the last release that has started, as of the last `refresh`. */
  get #description(): Topology {
    return JSON.parse(this.#stored.get(KEY) ?? '{}') as Topology
  }

  /**
   * Compares the program with the stored description and state, and writes nothing unless it fits.
   * Call this before the internal topics are created. Throws UserError, KafkaError or ClientError.
   */
  async check(
    waiter: SchemaWaiter,
    checkpoints: Checkpoints,
    options: HandoverOptions,
  ): Promise<void> {
    const [cluster, app] = [this.#cluster, this.#app]
    for (const topic of inputsOf(app)) if (!this.#isOwn(topic)) await cluster.refresh(topic)
    await this.refresh()
    const stored = this.#description
    const positions = await this.#checkedPositions(stored, checkpoints)
    await this.#checkInternalTopics(stored, positions)
    const topics = stateTopicsOf(app)
    const existing = await Promise.all(topics.map((topic) => this.#exists(topic)))
    // Without offsets there is no state yet, whichever topics an administrator has created.
    const hasRun = positions.some(({ offset }) => offset > 0)
    const exists = (topic: string) => !hasRun || existing[topics.indexOf(topic)] === true
    const next = compareTopology(app, {
      stored: hasRun ? stored : {},
      exists,
      positions,
    })
    const deps = { cluster, waiter, exists: (topic: string) => this.#exists(topic) }
    await checkFunctions(deps, app, positions)
    const note = JSON.stringify(
      Object.entries(next).flatMap(([name, one]) => (one.isRemoved ? [] : [name, one.keys])),
    )
    const changed = async () => {
      await this.refresh()
      const isOwn = this.noteOf(HANDOVER_NOTE) === note
      return isOwn ? [] : changedOperators(this.#description, next, positions)
    }
    await awaitHandover(cluster, app, { ...options, positions, changed })
    const last = await committedPositions(cluster, app)
    await checkLeftovers(app, stored, next, {
      withRecords: (isChosen) => this.#withRecords(last, isChosen),
      hasEntries: (changelog) => this.#hasEntries(changelog),
    })
    // A release that writes no checkpoints does not keep these notes true either.
    for (const key of stored[CHECKPOINTS]?.isRemoved ? this.#stored.keys() : [])
      if (key.startsWith(PLACEMENT_NOTE)) this.#notes.set(key, '')
    if (hasRun || checkpoints.hasProgress) this.#noteLostInput(stored, next)
    this.#noteFirstCounts(positions)
    const starts = await this.#startsOf(stored, positions)
    this.topology = {
      ...next,
      ...starts,
      ...(hasState(app) && { [CHECKPOINTS]: CHECKPOINT_STORE }),
    }
    this.#followers = addedFollowersOf(app, next)
    if (changedOperators(stored, next, positions).length > 0)
      await this.#write([[HANDOVER_NOTE, note]])
    // Once its topics exist, nothing else tells that an operator is new.
    const added = Object.entries(next).filter(([name, { addedCount }]) => {
      return addedCount !== undefined && addedCount !== stored[name]?.addedCount
    })
    const unknown = Object.entries(next).filter(([name]) => newNamesOf(app, exists).includes(name))
    if (added.length === 0) return
    const topology = { ...stored, ...Object.fromEntries([...unknown, ...added]) }
    // A topic that has yet to be created must not be taken for one that was deleted.
    const missing = topics.filter((topic) => !exists(topic) && this.#stored.has(idKeyOf(topic)))
    const ids = missing.map((topic) => [idKeyOf(topic), ''] as const)
    await this.#write([...ids, [KEY, JSON.stringify(topology)]])
  }

  /** Returns the positions of the group. Throws UserError if state has outlived them. */
  async #checkedPositions(stored: Topology, checkpoints: Checkpoints): Promise<Position[]> {
    const [cluster, app] = [this.#cluster, this.#app]
    // A release that writes no checkpoints marks them as removed, and leaves them out of date.
    const hasCheckpoints = hasState(app) && stored[CHECKPOINTS]?.isRemoved !== true
    if (hasCheckpoints && (await this.#exists(checkpoints.topic))) await checkpoints.read()
    const positions = await committedPositions(cluster, app)
    const inputs = inputsOf(app).filter((topic) => !this.#isOwn(topic))
    checkpoints.checkPresent(positions, inputs)
    const isChecked = hasCheckpoints && CHECKPOINTS in stored
    const isTrusted = (all: readonly GroupPosition[]) =>
      isChecked ? all.some(({ topic }) => !this.#isOwn(topic)) : this.#areUnmoved(all, stored)
    if (isTrusted(positions) || !checkpoints.isEmpty) return positions
    for (const { store } of app.parts.flatMap(({ stores }) => stores)) {
      if (store!.isCopy || !(await this.#hasEntries(store!.changelog))) continue
      // Another instance may have started meanwhile.
      const later = await committedPositions(cluster, app)
      if (isTrusted(later)) return later
      throw new StateError(
        `${app.name} has state in ${store!.changelog}, but its offsets are missing or were ` +
          'moved, so it may count records twice. If you know where it stopped, set the offsets ' +
          `with \`npx odradek group reset\``,
      )
    }
    return positions
  }

  /** Without checkpoints, nothing tells in which direction a tool has moved an offset. */
  #areUnmoved(all: readonly GroupPosition[], stored: Topology): boolean {
    const positions = all.filter(({ topic }) => !this.#isOwn(topic))
    const current = Object.values(stored).filter(({ isRemoved }) => !isRemoved)
    const needed = current.flatMap(({ keys, sources }) => sources ?? keys.split(', '))
    const isMissing = (topic: string) => !positions.some((one) => one.topic === topic)
    if (needed.some((topic) => this.#isStream(topic) && isMissing(topic))) return false
    const read = positions.filter(({ topic }) => inputsOf(this.#app).includes(topic))
    // The coordinator sets an added partition to 0. Repartition topics keep the original count.
    const own = all.filter(({ topic }) => this.#isOwn(topic))
    const isAdded = ({ partition, offset }: Position) =>
      offset === 0 && own.length > 0 && own.every((one) => one.partition < partition)
    // Without transactions, an instance commits no metadata for a partition that has no records.
    return positions.some(({ hasTransactionalId }) => hasTransactionalId)
      ? read.every((one) => one.hasMetadata || isAdded(one))
      : positions.some(({ hasMetadata }) => hasMetadata)
  }

  /** Whether the program reads a topic of another program, and not only as a table. */
  #isStream(topic: string): boolean {
    return sourcesOf(this.#app, topic).some(({ source, store }) => !source!.isOwn && !store)
  }

  /** Notes the topics that have fed the state, but were replaced or no longer feed it. */
  #noteLostInput(stored: Topology, next: Topology): void {
    const isSame = (topic: string) => this.noteOf(idKeyOf(topic)) === this.#cluster.known(topic)?.id
    for (const [name, { sources = [], isRemoved }] of Object.entries(next)) {
      if (isRemoved) continue
      for (const topic of stored[name]?.sources ?? []) {
        // In a restored or mirrored cluster, all topics have new IDs.
        const isReplaced = this.#isStream(topic) && isSame(this.#topic) && !isSame(topic)
        if (isReplaced || !sources.includes(topic)) this.#notes.set(lostKeyOf(topic), '')
      }
    }
  }

  #noteFirstCounts(positions: readonly Position[]): void {
    for (const topic of inputsOf(this.#app).filter((one) => this.#isStream(one))) {
      const hasStarted = positions.some((position) => position.topic === topic)
      if (hasStarted && this.noteOf(firstCountKeyOf(topic)) !== undefined) continue
      this.#notes.set(firstCountKeyOf(topic), String(this.#cluster.known(topic)!.partitions.length))
    }
  }

  /** Whether a partition was added after the application had first read its topic. */
  wasAdded({ topic, partition }: TopicPartition): boolean {
    return partition >= Number(this.noteOf(firstCountKeyOf(topic)) ?? Infinity)
  }

  /** Throws UserError if a topic that the last release used has been deleted or replaced. */
  async #checkInternalTopics(stored: Topology, positions: readonly Position[]): Promise<void> {
    const app = this.#app
    if (!positions.some(({ offset }) => offset > 0)) return
    const current = Object.entries(stored).filter(([, { isRemoved }]) => !isRemoved)
    const read = current.flatMap(([, { keys }]) => keys.split(', '))
    const changelogs = internalTopicsOf(app, ({ name, isCopy }) => {
      if (isCopy) return positions.some(({ loggedAs }) => loggedAs === name)
      return current.some(([one]) => one === name)
    }).filter((topic) => !this.#isOwn(topic) || read.includes(topic))
    const isSame = (topic: string) => this.noteOf(idKeyOf(topic)) === this.#cluster.known(topic)?.id
    for (const topic of changelogs) {
      if (!this.noteOf(idKeyOf(topic))) continue
      if (!(await this.#exists(topic))) throw lostTopic(app, topic)
      await Promise.all([topic, this.#topic].map((one) => this.#cluster.refresh(one)))
      // In a restored or mirrored cluster, all topics have new IDs.
      if (isSame(this.#topic) && !isSame(topic)) throw lostTopic(app, topic)
    }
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
    const followers = this.#followers.length > 0 ? this.#followers : undefined
    return { ...position, followers, isPinned: isPinned(this.#app, position.topic) || undefined }
  }

  /**
   * Throws UserError if a program without an operator has had a partition since the operator was
   * built. A process that was started before the operator was added does not store a description.
   */
  checkFollowed(name: string, { topic, partition, timeMs, followers = [] }: Position): void {
    if (timeMs === undefined || followers.includes(name)) return
    throw missedChanges(name, `while a process without it was reading ${topic}-${partition}`)
  }

  /** Throws UserError if a release with other state has started while this process was cut off. */
  async checkCurrent(assigned: readonly TopicPartition[]): Promise<void> {
    if (!this.#isConfirmed || assigned.length === 0) return
    await this.refresh()
    const inputs = inputsOf(this.#app).map((topic) => ({ topic }))
    const [own, last] = [this.topology, this.#description]
    const changed = [...changedOperators(own, last, inputs), ...changedOperators(last, own, inputs)]
    if (changed.length === 0) return
    throw conflict(
      `another version of ${this.#app.name} has started, which adds, removes or moves ` +
        `${[...new Set(changed)].join(' and ')}; replace this process with that version`,
    )
  }

  /**
   * Stores the description. Call this once the program has started, so that a failure leaves none.
   */
  async confirm(isInherited: (changelog: string) => boolean): Promise<void> {
    if (Object.keys(this.topology).length === 0) return
    const app = this.#app
    this.#notes.set(KEY, JSON.stringify(withInherited(app.name, this.topology, isInherited)))
    await this.#prepareTopic()
    for (const topic of [...inputsOf(app), ...internalTopicsOf(app), this.#topic]) {
      const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
      if (id !== ZERO_UUID) this.#notes.set(idKeyOf(topic), id)
    }
    const nodes = app.parts.flatMap((part) => part.nodes)
    for (const topic of inputsOf(app)) {
      if (this.#isOwn(topic)) continue
      if (nodes.some((node) => isDeclared(node, topic))) this.#notes.set(writesKeyOf(topic), '')
      else if (!this.#stored.has(writesKeyOf(topic))) this.#unwritten.add(topic)
    }
    if (this.noteOf(HANDOVER_NOTE)) this.#notes.set(HANDOVER_NOTE, '')
    this.#isConfirmed = true
    await this.#writeNotes()
  }

  /** Returns an input topic that these outputs are the first to write to. */
  firstWritten(outputs: readonly Output[]): string | undefined {
    return outputs.find(({ topic }) => this.#unwritten.has(topic))?.topic
  }

  async noteWritten(topic: string): Promise<void> {
    await this.note(writesKeyOf(topic), '')
    this.#unwritten.delete(topic)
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
    const notes = [...this.#notes]
    await this.#write(notes)
    for (const [key] of notes) this.#notes.delete(key)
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
    return source?.isOwn ?? isRepartitionTopic(this.#app.name, topic)
  }

  async #exists(topic: string): Promise<boolean> {
    try {
      return await topicExists(this.#cluster, topic)
    } catch (error) {
      if (hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) return false
      throw error
    }
  }

  async #prepareTopic(): Promise<void> {
    if (this.#isPrepared) return
    const own = { name: this.#topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } }
    await prepareInternalTopic(this.#cluster, own)
    await partitionsOfMade(this.#cluster, this.#topic)
    this.#isPrepared = true
  }

  async #write(entries: readonly (readonly [key: string, text: string])[]): Promise<void> {
    const changed = entries.filter(([key, text]) => this.#stored.get(key) !== text)
    if (changed.length === 0) return
    await this.#prepareTopic()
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
