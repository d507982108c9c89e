/**
 * Keeps state and offsets together. A broker or a tool can delete or move the offsets of a group,
 * so every commit of an application with state also writes its positions to a compacted topic.
 *
 * Invariant: a partition is opened only at or after its checkpoint. The checkpoints are always read
 * before the offsets with which they are compared, so a concurrent commit cannot seem a rewind.
 */

import { bytesOf } from '../../../base/byte-text.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { CHOSEN, TRUNCATED } from '../../client/admin/stream-apps.ts'
import {
  CHECKPOINTS_SUFFIX,
  type Checkpoint,
  isOwnMetadata,
  isRepartitionTopic,
} from '../../client/admin/stream-topics.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { CommittedPosition } from '../../client/group/offsets.ts'
import { type Definition, hasState, sourcesOf } from '../graph/definition.ts'
import { metadataOf, progressIn, transactionalIdIn } from '../offset-metadata.ts'
import { keyOf, type Output, type Position, type TopicPartition } from '../partition.ts'
import { TopicChangelog } from '../state/changelog.ts'
import { StateError } from '../state-error.ts'

/** What a group has for a partition. */
export type Found = TopicPartition & Pick<CommittedPosition, 'offset' | 'metadata'>

export class Checkpoints {
  readonly topic: string
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #isKept: boolean
  /** The checkpoints before the offset `#readTo`, by `topic/partition`. */
  readonly #all = new Map<string, Checkpoint>()
  #readTo = 0
  #reading: Promise<unknown> = Promise.resolve()
  /** The ID that each partition's topic had when the partition was opened. */
  readonly #inputIds = new Map<string, string>()
  /** The offset of the last checkpoint that this instance has committed for each open partition. */
  readonly #written = new Map<string, number>()

  constructor(cluster: Cluster, app: Definition) {
    this.#cluster = cluster
    this.#app = app
    this.#isKept = hasState(app)
    this.topic = app.name + CHECKPOINTS_SUFFIX
  }

  get isEmpty(): boolean {
    return this.#all.size === 0
  }

  /** Whether the state includes any record. */
  get hasProgress(): boolean {
    return this.#all.values().some(({ offset }) => offset > 0)
  }

  /** Whether an application with state has never committed an offset for a partition. */
  isUnread(found: Found): boolean {
    return this.#isKept && !found.metadata && !this.#all.has(keyOf(found))
  }

  /** Reads the new checkpoints. With `isComplete`, this waits for open transactions. */
  read(isComplete = false): Promise<void> {
    const reading = this.#reading.then(async () => {
      const source = { name: this.topic, changelog: this.topic }
      const changelog = await TopicChangelog.open(this.#cluster, source, 0, async () => {})
      const end = await (isComplete ? changelog.end() : changelog.stableEnd())
      for await (const { changes, offset } of changelog.read(this.#readTo, end)) {
        for (const [key, kept] of changes) {
          if (kept !== null) this.#all.set(key, JSON.parse(String(bytesOf(kept.value))))
        }
        this.#readTo = offset
      }
    })
    this.#reading = reading.catch(() => {})
    return reading
  }

  /**
   * Throws UserError if offsets are missing. This precedes the join, because a coordinator can give
   * a new member offsets of its own choice.
   */
  checkPresent(positions: readonly Position[], topics: readonly string[]): void {
    const present = new Set(positions.map(keyOf))
    for (const topic of topics) {
      for (const partition of this.#cluster.known(topic)?.partitions.keys() ?? []) {
        const place = { topic, partition, offset: undefined }
        if (!present.has(keyOf(place))) this.#resolve(place)
      }
    }
  }

  /** Returns the positions at which to open partitions. Throws UserError if they do not fit. */
  async positions(fetch: () => Promise<readonly Found[]>): Promise<readonly Found[]> {
    if (!this.#isKept) return fetch()
    await this.read()
    let found = await fetch()
    if (!found.every((one) => this.#isOwnAndCurrent(one))) {
      await this.read(true)
      found = await fetch()
    }
    for (const one of found) {
      this.#inputIds.set(keyOf(one), this.#idOf(one.topic))
      this.#written.delete(keyOf(one))
    }
    return found.map((one) => this.#resolve(one))
  }

  /** Returns the records to commit with some positions, or none if nothing has changed. */
  outputsOf(
    positions: readonly Position[],
    transactionalId: string,
    hasOutputs: boolean,
  ): Output[] {
    if (!this.#isKept) return []
    const changed = positions.filter((one) => {
      return hasOutputs || this.#written.get(keyOf(one)) !== one.offset
    })
    return changed.map((position) => {
      const checkpoint: Checkpoint = {
        offset: position.offset,
        metadata: metadataOf(transactionalId, position),
        inputId: this.#inputIds.get(keyOf(position))!,
        ownId: this.#idOf(this.topic),
      }
      const [key, value] = [Buffer.from(keyOf(position)), Buffer.from(JSON.stringify(checkpoint))]
      return { topic: this.topic, record: { key, value, partition: 0 } }
    })
  }

  /** Whether a partition needs a commit although it has not moved. */
  isDue(place: TopicPartition): boolean {
    return this.#isKept && !this.#written.has(keyOf(place))
  }

  onCommitted(positions: readonly Position[]): void {
    for (const position of positions) this.#written.set(keyOf(position), position.offset)
  }

  #idOf(topic: string): string {
    return this.#cluster.known(topic)?.id ?? ZERO_UUID
  }

  /** Whether an instance has committed an offset, as opposed to a tool or the coordinator. */
  #isOwn({ offset, metadata = '' }: Found): boolean {
    return offset !== undefined && isOwnMetadata(this.#app.name, metadata)
  }

  #isOwnAndCurrent(found: Found): boolean {
    const { offset = 0, inputId } = this.#all.get(keyOf(found)) ?? {}
    const isSameTopic = inputId === undefined || inputId === this.#idOf(found.topic)
    return this.#isOwn(found) && found.offset! >= offset && isSameTopic
  }

  #resolve(found: Found): Found {
    const checkpoint = this.#all.get(keyOf(found))
    if (checkpoint === undefined) return found
    if (checkpoint.offset === 0 && found.offset === undefined)
      return this.#resolve({ ...found, offset: 0 })
    const { topic, partition, offset = -1 } = found
    const isCopy = checkpoint.ownId !== this.#idOf(this.topic)
    if (!isCopy && checkpoint.inputId !== this.#idOf(topic))
      return this.#inNewTopic(found, checkpoint)
    if (this.#isOwn(found)) {
      // A mirror can renumber the records, and a backup can fall within an at-least-once commit.
      const isExact = !isCopy && transactionalIdIn(checkpoint.metadata) !== ''
      if (offset >= checkpoint.offset || !isExact) return found
    } else if (
      offset === checkpoint.offset ||
      (offset > checkpoint.offset && this.#maySkip(found, checkpoint))
    ) {
      return { ...found, metadata: checkpoint.metadata }
    } else if (found.metadata === TRUNCATED) {
      return { ...found, metadata: withoutProcessed(checkpoint) }
    }
    const { name } = this.#app
    const effect = offset > checkpoint.offset ? 'lose records' : 'count records twice'
    const has = offset === -1 ? 'has no offset there' : `is at offset ${offset}`
    throw new StateError(
      `the state of ${name} includes ${topic}-${partition} up to offset ${checkpoint.offset}, ` +
        `but its group ${has}, so it would ${effect}. To continue where it stopped, ` +
        `run \`${commandOf('npx odradek streams resume', [name])}\``,
    )
  }

  /**
   * The state needs every record of a repartition topic, unless retention has deleted it. Without
   * transactions, an instance that writes no checkpoints commits no metadata there, like a tool.
   */
  #maySkip({ topic, metadata }: Found, checkpoint: Checkpoint): boolean {
    if (metadata === CHOSEN || transactionalIdIn(checkpoint.metadata) === '') return true
    return !isRepartitionTopic(this.#app.name, topic)
  }

  /** Handles a topic that was recreated or restored without the application's own topics. */
  #inNewTopic(found: Found, checkpoint: Checkpoint): Found {
    const { topic, partition, offset = -1 } = found
    const sources = sourcesOf(this.#app, topic)
    // `StoredTopology` checks the internal topics.
    if (checkpoint.offset === 0 || sources.some(({ source }) => source!.isOwn)) return found
    if (sources.every(({ store }) => store !== undefined)) {
      // A table that reads its topic from the beginning drops the rows that the topic lacks.
      const isCurrent = this.#isOwn(found) && offset >= checkpoint.offset
      return isCurrent ? found : { topic, partition, offset: undefined }
    }
    const isChosen = found.metadata === CHOSEN || found.metadata === TRUNCATED
    if (isChosen) return { ...found, metadata: withoutProcessed(checkpoint) }
    throw recreatedInput(this.#app, topic)
  }
}

/** Returns the metadata of a checkpoint for a log whose offsets now belong to other records. */
function withoutProcessed({ metadata }: Checkpoint): string {
  const { processed: _, ...progress } = progressIn(metadata)
  return metadataOf('', progress)
}

export function recreatedInput({ name }: Definition, topic: string): Error {
  const remove = commandOf('npx odradek group delete', [name], ['--topic', topic])
  const reset = commandOf(
    'npx odradek group reset',
    [name],
    ['--topic', topic, '--to', 'beginning'],
  )
  return new StateError(
    `topic ${topic} was recreated or restored, and the state of ${name} may already include its ` +
      `records. To keep the state, run \`${remove}\` and \`${reset}\`, or give --to the position ` +
      `of the first record that is new`,
  )
}
