/** Keeps the description of an application in the cluster, and stores a version that may start. */

import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { CHECKPOINTS } from '../../client/admin/stream-topics.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { Log } from '../../client/observe/log.ts'
import { Producer } from '../../client/producer.ts'
import { type Reason, spentBy, stopFor, unaccepted } from '../doubts.ts'
import { isDeclared } from '../graph/dataflow.ts'
import { type Definition, hasState, inputsOf, isPinned, startAtOf } from '../graph/definition.ts'
import { internalTopicsOf } from '../graph/topics.ts'
import type { Output, Position, TopicPartition } from '../partition.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import { notesTopic, prepareInternalTopic } from '../topics/internal-topic.ts'
import { misplacedState } from '../topics/partitioner-choice.ts'
import { PLACEMENT_NOTE } from '../topics/placed-state.ts'
import { changedFunctions } from './changed-functions.ts'
import type { Checkpoints } from './checkpoints.ts'
import { entriesOf, factsOf } from './facts.ts'
import { isStream, type Outline, outlineOf } from './outline.ts'
import {
  followerIn,
  HANDOVER_KEY,
  idKeyOf,
  missedChanges,
  type OperatorState,
  stateTopicsOf,
  TOPOLOGY_KEY,
  type Topology,
  topologyTopicOf,
} from './topology.ts'
import { changedOperators, type Facts, handoverNoteOf, verdictOf } from './verdict.ts'

const POLL_MS = 500
/** Allows for the coordinator to notice that the session of a crashed process has expired. */
const EXPIRY_MS = 5000
const REBALANCE_MS = 60_000
const CONSENT_KEY = 'consent'
/** The checkpoint topic is described like a store, by which commands find it. */
const CHECKPOINT_STORE = { form: 'checkpoints', keys: '' }
/** `odradek streams reset` needs to know the inputs that the application writes itself. */
const writesKeyOf = (topic: string): string => `writes ${topic}`
/** It also needs to know the topics whose records in the state cannot be read again. */
const lostKeyOf = (topic: string): string => `lost ${topic}`
const firstCountKeyOf = (topic: string): string => `partitions ${topic}`
const startIdOf = (topic: string): string => `${topic} start`

export class StoredTopology {
  topology: Topology = {}
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #outline: Outline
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
    this.#outline = outlineOf(app)
    this.#topic = topologyTopicOf(app.name)
  }

  /**
   * Waits for the last version to stop if it must, and writes nothing unless this one may start.
   * Call this before the internal topics are created. Throws UserError, KafkaError or ClientError.
   */
  async admit(
    waiter: SchemaWaiter,
    checkpoints: Checkpoints,
    { sessionTimeoutMs, log }: { readonly sessionTimeoutMs: number; readonly log: Log },
  ): Promise<void> {
    const [cluster, app] = [this.#cluster, this.#app]
    for (const [topic, use] of this.#outline.inputs)
      if (use !== 'repartition') await cluster.refresh(topic)
    let functions: readonly Reason[] | undefined
    for (let deadlineMs: number | undefined; ; await cluster.pause(POLL_MS)) {
      const facts = await factsOf(cluster, app.name, { app, checkpoints })
      this.#load(facts)
      // Entries can only be examined in state that has the form which the program expects.
      const hasForm = verdictOf(facts, app).reasons.every((one) => one.doubt ?? one.isHandover)
      if (hasForm) functions ??= await changedFunctions({ cluster, waiter, app }, facts)
      const open = unaccepted(app, verdictOf({ ...facts, inEntries: functions ?? [] }, app).reasons)
      const nowMs = cluster.clock.monotonicMs()
      // The members get the time to finish a rebalance, which hides what they read.
      const isOver = nowMs >= (deadlineMs ?? Infinity) + (facts.members?.topics ? 0 : REBALANCE_MS)
      if (open.length !== 1 || !open[0]!.isHandover || isOver) {
        // The keys are checked after the wait, because the last version may have added some.
        const keys = hasForm ? await misplacedState({ cluster, app, notes: this, waiter }) : []
        const inEntries = [...(functions ?? []), ...keys]
        const { topology, reasons } = verdictOf({ ...facts, inEntries }, app)
        stopFor(app, reasons)
        return this.#adopt(facts, topology, checkpoints.hasProgress)
      }
      const text = `this version of ${app.name} waits for the processes of the last one to stop`
      if (deadlineMs === undefined) log(text, { event: 'streams.waiting_for_assignment' })
      deadlineMs ??= nowMs + sessionTimeoutMs + EXPIRY_MS
    }
  }

  #load({ stored, notes }: Facts): void {
    this.#stored = new Map(notes)
    this.#app.consent!.spent = JSON.parse(this.#stored.get(CONSENT_KEY) ?? '[]')
    // A release that writes no checkpoints does not keep these notes true either.
    for (const key of stored[CHECKPOINTS]?.isRemoved ? this.#stored.keys() : [])
      if (key.startsWith(PLACEMENT_NOTE)) this.#notes.set(key, '')
  }

  /** Writes what other processes must know before the topics of this version are created. */
  async #adopt(facts: Facts, next: Topology, hasProgress: boolean): Promise<void> {
    const app = this.#app
    const { stored, positions, hasRun } = facts
    if (hasRun || hasProgress) this.#noteLostInput(stored, next)
    this.topology = {
      ...next,
      ...this.#noteStarts(stored, positions),
      ...(hasState(app) && { [CHECKPOINTS]: CHECKPOINT_STORE }),
    }
    this.#followers = app.flow.nodes.flatMap((node) =>
      followerIn(next, node)?.addedCount ? node.follows!.name : [],
    )
    if (changedOperators(stored, next, positions).length > 0)
      await this.#write([[HANDOVER_KEY, handoverNoteOf(next)]])
    // Once its topics exist, nothing else tells that an operator is new.
    const added = Object.entries(next).filter(([name, { addedCount }]) => {
      return addedCount !== undefined && addedCount !== stored[name]?.addedCount
    })
    if (added.length === 0) return
    const exists = (topic: string) => !hasRun || facts.topicIds.has(topic)
    const unknown = app.flow.stores
      .filter(({ isCopy, changelog }) => !isCopy && !exists(changelog))
      .map(({ name }) => [name, next[name]!])
    const topology = { ...stored, ...Object.fromEntries([...unknown, ...added]) }
    // A topic that has yet to be created must not be taken for one that was deleted.
    const keys = stateTopicsOf(app).flatMap((topic) => (exists(topic) ? [] : idKeyOf(topic)))
    const ids = keys.filter((key) => this.#stored.has(key)).map((key) => [key, ''] as const)
    await this.#write([...ids, [TOPOLOGY_KEY, JSON.stringify(topology)]])
  }

  #isStream(topic: string): boolean {
    return isStream(this.#outline.inputs.get(topic))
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

  /** Notes the partition counts of new streams. Returns the streams that begin at their end. */
  #noteStarts(stored: Topology, positions: readonly Position[]): Topology {
    const starts: Record<string, OperatorState> = {}
    for (const topic of inputsOf(this.#app).filter((one) => this.#isStream(one))) {
      const hasStarted = positions.some((position) => position.topic === topic)
      const [key, id] = [firstCountKeyOf(topic), startIdOf(topic)]
      const known = hasStarted ? (stored[id]?.partitionCount ?? this.noteOf(key)) : undefined
      const partitionCount = Number(known ?? this.#cluster.known(topic)!.partitions.length)
      this.#notes.set(key, String(partitionCount))
      if (startAtOf(this.#app, topic) !== 'latest') continue
      starts[id] = { form: 'a start at the end', keys: topic, partitionCount }
    }
    return starts
  }

  /** Whether a partition was added after the application had first read its topic. */
  wasAdded({ topic, partition }: TopicPartition): boolean {
    return partition >= Number(this.noteOf(firstCountKeyOf(topic)) ?? Infinity)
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
    stopFor(this.#app, [
      missedChanges(name, `while a process without it was reading ${topic}-${partition}`),
    ])
  }

  /** Throws UserError if a release with other state has started while this process was cut off. */
  async checkCurrent(assigned: readonly TopicPartition[]): Promise<void> {
    if (!this.#isConfirmed || assigned.length === 0) return
    const last: Topology = JSON.parse((await this.refresh()).get(TOPOLOGY_KEY) ?? '{}')
    const inputs = inputsOf(this.#app).map((topic) => ({ topic }))
    const own = this.topology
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
  async confirm(): Promise<void> {
    if (Object.keys(this.topology).length === 0) return
    const app = this.#app
    const spent = JSON.stringify(spentBy(app))
    if (spent !== (this.noteOf(CONSENT_KEY) ?? '[]')) this.#notes.set(CONSENT_KEY, spent)
    this.#notes.set(TOPOLOGY_KEY, JSON.stringify(this.topology))
    await this.#prepareTopic()
    for (const topic of [...inputsOf(app), ...internalTopicsOf(app), this.#topic]) {
      const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
      if (id !== ZERO_UUID) this.#notes.set(idKeyOf(topic), id)
    }
    for (const [topic, use] of this.#outline.inputs) {
      if (use === 'repartition') continue
      if (app.flow.nodes.some((node) => isDeclared(node, topic)))
        this.#notes.set(writesKeyOf(topic), '')
      else if (!this.#stored.has(writesKeyOf(topic))) this.#unwritten.add(topic)
    }
    if (this.noteOf(HANDOVER_KEY)) this.#notes.set(HANDOVER_KEY, '')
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

  /** Returns the committed records of the topic, by key. */
  async refresh(): Promise<ReadonlyMap<string, string>> {
    this.#stored = await entriesOf(this.#cluster, this.#topic)
    return this.#stored
  }

  async #writeNotes(): Promise<void> {
    const notes = [...this.#notes]
    await this.#write(notes)
    for (const [key] of notes) this.#notes.delete(key)
  }

  async #prepareTopic(): Promise<void> {
    if (!this.#isPrepared) await prepareInternalTopic(this.#cluster, notesTopic(this.#topic))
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
}
