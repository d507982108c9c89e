/**
 * Keeps records and their state in the same partition when a release changes how a sub-topology is
 * partitioned, for example by adding a `keyBy` or a lookup.
 *
 * Invariant: a store has a note with a partitioner only while all its keys are in the partitions
 * where that partitioner puts them. Any other partitioner is first checked against every key. That
 * includes the unread rows of a table, whose lookups another process would miss and commit.
 */

import { bytesOf } from '../../../base/byte-text.ts'
import { lookUpRanges } from '../../client/admin/offset-lookup.ts'
import { remoteRequests } from '../../client/admin/requests.ts'
import { topicExists } from '../../client/admin/setup.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { PartitionerName } from '../../client/partitioner.ts'
import { recordsOfBlock } from '../flow/joins/join-blocks.ts'
import { upstreamOf } from '../graph/dataflow.ts'
import type { Definition } from '../graph/definition.ts'
import type { Node, Part } from '../graph/graph.ts'
import { declaredIn, meetingRepartitioned, partitionBy } from '../graph/partitioners.ts'
import { openChangelog } from '../state/changelog.ts'
import { CLOCK_KEY, PREFIX, UINT32_BYTES, uint32At } from '../state/layout.ts'
import { querySourceOf, rewriterOf } from '../stores/foreign-records.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import type { Store } from '../stores/store.ts'
import { sourceOf } from '../stores/store-form.ts'

export const PLACEMENT_NOTE = 'placement '
/** The limit on the misplaced keys that a scan remembers, in case their tombstones follow. */
const MISPLACED_KEYS_MAX = 100_000

/** The facts that are stored beside an application's topology. */
interface StoredNotes {
  noteOf(key: string): string | undefined
  note(key: string, value: string): Promise<void>
  refresh(): Promise<unknown>
}

export interface PlacementDeps {
  readonly cluster: Cluster
  readonly app: Definition
  readonly notes: StoredNotes
  readonly waiter: SchemaWaiter
}

export class PlacedState {
  readonly #deps: PlacementDeps
  readonly #part: Part
  /** The nodes whose stores must follow the partitioner. */
  readonly #bound: readonly Node[]

  constructor(deps: PlacementDeps, part: Part) {
    this.#deps = deps
    this.#part = part
    this.#bound = boundStoresOf(part)
  }

  /** The partitioners with which the stores were last used. */
  get noted(): PartitionerName[] {
    const notes = this.#bound.map(({ store }) =>
      this.#deps.notes.noteOf(PLACEMENT_NOTE + store!.name),
    )
    return notes.flatMap((note) => (note ? (note.split(' ')[0] as PartitionerName) : []))
  }

  /** Returns a node whose store has a key in another partition than a partitioner's. */
  async strandedBy(partitioner: PartitionerName): Promise<Node | undefined> {
    for (const node of this.#bound) {
      const { store } = node
      const note = this.#deps.notes.noteOf(PLACEMENT_NOTE + store!.name)
      if (note === this.#noteOf(store!, partitioner)) continue
      if (!(await this.#fits(store!, partitioner))) return node
    }
    return undefined
  }

  /** Notes a partitioner that strands no store. */
  async note(partitioner: PartitionerName): Promise<void> {
    for (const node of this.#part.stores) {
      const note = this.#bound.includes(node) ? this.#noteOf(node.store!, partitioner) : ''
      await this.#deps.notes.note(PLACEMENT_NOTE + node.store!.name, note)
    }
  }

  /** A note says nothing about another topic of the same name. */
  #noteOf({ changelog }: Store, partitioner: PartitionerName): string {
    return `${partitioner} ${this.#deps.cluster.known(changelog)?.id}`
  }

  async #fits(store: Store, partitioner: PartitionerName): Promise<boolean> {
    const { cluster, waiter } = this.#deps
    if (!(await topicExists(cluster, store.changelog))) return true
    const ranges = await lookUpRanges(remoteRequests(cluster), store.changelog)
    if (ranges.length < 2) return true
    // This check precedes the migration, so a handler's keys may still be as they were written.
    const source = store.handler
      ? { ...sourceOf(store), rewrite: rewriterOf(store, waiter) }
      : querySourceOf(store, waiter)
    for (const { partition, earliest, latest } of ranges) {
      if (earliest === latest) continue
      const isMisplaced = (key: string) =>
        partitionBy(partitioner, bytesOf(key), ranges.length) !== partition
      const misplaced = new Set<string>()
      const log = await openChangelog(cluster, source, partition)
      for await (const { changes } of log.read(earliest, await log.stableEnd())) {
        for (const [key, kept] of changes) {
          if (kept === null) misplaced.delete(key)
          else if (recordKeysOf(store, key, kept.value).some(isMisplaced)) misplaced.add(key)
        }
        if (misplaced.size > MISPLACED_KEYS_MAX) break
      }
      if (misplaced.size > 0) return false
    }
    return true
  }
}

/**
 * Leaves out the stores whose entries do not show their record keys, which always accompany one
 * that does, and those for which the program has declared what happens to a misplaced key.
 */
function boundStoresOf(part: Part): Node[] {
  const declared = declaredIn(part)
  const meeting = meetingRepartitioned(part)
  return part.stores.filter((node) => {
    const { isPlaced, hasKeyPrefix, key } = node.store!
    if (!(isPlaced || hasKeyPrefix) || 'inner' in key) return false
    if (declared === undefined) return true
    if (declared !== 'any') return node.source?.dead === undefined
    return upstreamOf([node]).some((one) => meeting.has(one))
  })
}

/** Returns the keys of the records that an entry of a store belongs to. */
function recordKeysOf({ kind, hasKeyPrefix }: Store, key: string, value: string): string[] {
  if (PREFIX[kind] > 0 && key === CLOCK_KEY) return []
  if (kind === 'join') return Array.from(recordsOfBlock(key, value), ({ keyText }) => keyText)
  if (hasKeyPrefix) return [key.slice(UINT32_BYTES, UINT32_BYTES + uint32At(key, 0))]
  return [key.slice(PREFIX[kind])]
}
