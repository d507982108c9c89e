/**
 * Keeps state and offsets together. A broker or a tool can delete or move the offsets of a group,
 * so every commit of an application with state also writes its positions to a compacted topic.
 *
 * A mark in the offset's metadata would expire with the offset, and not show in which direction a
 * tool has moved it. The application does not resume from a checkpoint by itself, because whoever
 * deletes the offsets may have meant to start over.
 *
 * Invariant: a partition is opened only at or after its checkpoint. The checkpoints are always read
 * before the offsets with which they are compared, so a concurrent commit cannot seem a rewind.
 */

import { bytesOf } from '../../../base/byte-text.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { lookUpRange } from '../../client/admin/offset-lookup.ts'
import { remoteRequests } from '../../client/admin/requests.ts'
import { CHOSEN, TRUNCATED } from '../../client/admin/stream-apps.ts'
import {
  CHECKPOINTS_SUFFIX,
  type Checkpoint,
  isOwnMetadata,
} from '../../client/admin/stream-topics.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { CommittedPosition } from '../../client/group/offsets.ts'
import type { Reason } from '../doubts.ts'
import { outOfRange } from '../error-messages.ts'
import { metadataOf, progressIn, transactionalIdIn } from '../offset-metadata.ts'
import { keyOf, type Output, type Position, type TopicPartition } from '../partition.ts'
import { openChangelog } from '../state/changelog.ts'
import { StateError } from '../state-error.ts'
import type { Outline } from './outline.ts'

/** What a group has for a partition. */
export type Found = TopicPartition & Pick<CommittedPosition, 'offset' | 'metadata'>

/** The facts that decide where a partition is opened. */
export interface PartitionFacts {
  readonly found: Found
  readonly checkpoint: Checkpoint | undefined
  /** The present IDs of the partition's topic and of the checkpoint topic. */
  readonly inputId: string
  readonly ownId: string
  /** The log start offset, which is looked up only if a tool has moved the offset forward. */
  readonly startOffset: number
}

export class Checkpoints {
  readonly topic: string
  readonly #cluster: Cluster
  readonly #app: Outline
  readonly #isKept: boolean
  /** The checkpoints before the offset `#readTo`, by `topic/partition`. */
  readonly #all = new Map<string, Checkpoint>()
  #readTo = 0
  #reading: Promise<unknown> = Promise.resolve()
  /** The ID that each partition's topic had when the partition was opened. */
  readonly #inputIds = new Map<string, string>()
  /** The offset of the last checkpoint that this instance has committed for each open partition. */
  readonly #written = new Map<string, number>()

  constructor(cluster: Cluster, app: Outline) {
    this.#cluster = cluster
    this.#app = app
    this.#isKept = app.stores.length > 0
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
      const changelog = await openChangelog(this.#cluster, source, 0)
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

  async factsOf(found: Found): Promise<PartitionFacts> {
    const checkpoint = this.#all.get(keyOf(found))
    const isMoved = !isOwn(this.#app, found) && found.offset! > (checkpoint?.offset ?? Infinity)
    const range = isMoved ? await lookUpRange(remoteRequests(this.#cluster), found) : undefined
    const [inputId, ownId] = [this.#idOf(found.topic), this.#idOf(this.topic)]
    return { found, checkpoint, inputId, ownId, startOffset: range?.earliest ?? 0 }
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
    return (await Promise.all(found.map((one) => this.factsOf(one)))).map((facts) => {
      const result = resumeAt(this.#app, facts)
      if ('text' in result) throw new StateError(result.text)
      return result
    })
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

  #isOwnAndCurrent(found: Found): boolean {
    const { offset = 0, inputId } = this.#all.get(keyOf(found)) ?? {}
    const isSameTopic = inputId === undefined || inputId === this.#idOf(found.topic)
    return isOwn(this.#app, found) && found.offset! >= offset && isSameTopic
  }
}

/** Whether an instance has committed an offset, as opposed to a tool or the coordinator. */
export function isOwn({ name }: Outline, { offset, metadata = '' }: Found): boolean {
  return offset !== undefined && isOwnMetadata(name, metadata)
}

/** Returns where to open a partition, or the reason why its offset does not fit the state. */
export function resumeAt(app: Outline, facts: PartitionFacts): Found | Reason {
  const { found, checkpoint, startOffset } = facts
  if (checkpoint === undefined) return found
  if (checkpoint.offset === 0 && found.offset === undefined)
    return resumeAt(app, { ...facts, found: { ...found, offset: 0 } })
  const { topic, partition, offset = -1 } = found
  const { metadata } = checkpoint
  const isCopy = checkpoint.ownId !== facts.ownId
  if (!isCopy && checkpoint.inputId !== facts.inputId) return inNewTopic(app, found, checkpoint)
  const use = app.inputs.get(topic)
  const isExact = transactionalIdIn(metadata) !== ''
  if (isOwn(app, found)) {
    // A mirror can renumber the records, and a backup can fall within an at-least-once commit.
    if (offset >= checkpoint.offset || isCopy || !isExact) return found
  } else if (offset < checkpoint.offset) {
    if (found.metadata === TRUNCATED) return { ...found, metadata: withoutProcessed(checkpoint) }
  } else if (use === 'table' || use === 'shared table') {
    // A table skips only the records that no longer exist, and only if that is all the tool did.
    if (offset <= startOffset) return { ...found, metadata }
    if (startOffset <= checkpoint.offset) return { ...found, offset: checkpoint.offset, metadata }
    const reset = { topic, partition, fromOffset: checkpoint.offset, toOffset: startOffset }
    return outOfRange(app.name, reset, false)
  } else if (
    use === 'stream' ||
    offset === checkpoint.offset ||
    found.metadata === CHOSEN ||
    !isExact
  ) {
    // The state needs every record of a repartition topic, unless retention has deleted it. Without
    // transactions, an instance that writes no checkpoints commits no metadata there, like a tool.
    return { ...found, metadata }
  }
  const effect = offset > checkpoint.offset ? 'lose records' : 'count records twice'
  const has = offset === -1 ? 'has no offset there' : `is at offset ${offset}`
  const text =
    `the state of ${app.name} includes ${topic}-${partition} up to offset ${checkpoint.offset}, ` +
    `but its group ${has}, so it would ${effect}. To continue where it stopped, ` +
    `run \`${commandOf('npx odradek streams resume', [app.name])}\``
  return { text, needsInput: true }
}

/** Handles a topic that was recreated or restored without the application's own topics. */
function inNewTopic(app: Outline, found: Found, checkpoint: Checkpoint): Found | Reason {
  const { topic, partition, offset = -1 } = found
  // The internal topics have a check of their own.
  if (checkpoint.offset === 0 || app.inputs.get(topic) === 'repartition') return found
  if (app.inputs.get(topic) === 'table') {
    // A table that reads its topic from the beginning drops the rows that the topic lacks.
    const isCurrent = isOwn(app, found) && offset >= checkpoint.offset
    return isCurrent ? found : { topic, partition, offset: undefined }
  }
  const isChosen = found.metadata === CHOSEN || found.metadata === TRUNCATED
  return isChosen
    ? { ...found, metadata: withoutProcessed(checkpoint) }
    : recreatedInput(app.name, topic)
}

/** Returns the metadata of a checkpoint for a log whose offsets now belong to other records. */
function withoutProcessed({ metadata }: Checkpoint): string {
  const { processed: _, ...progress } = progressIn(metadata)
  return metadataOf('', progress)
}

export function recreatedInput(name: string, topic: string): Reason {
  const remove = commandOf('npx odradek group delete', [name], ['--topic', topic])
  const reset = commandOf(
    'npx odradek group reset',
    [name],
    ['--topic', topic, '--to', 'beginning'],
  )
  const text =
    `topic ${topic} was recreated or restored, and the state of ${name} may already include its ` +
    `records. To keep the state, run \`${remove}\` and \`${reset}\`, or give --to the position ` +
    `of the first record that is new`
  return { text, needsInput: true }
}
