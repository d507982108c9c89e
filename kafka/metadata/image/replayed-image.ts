/**
 * The Raft state machine for metadata. Applies committed entries to build the next image and passes
 * it to each listener.
 *
 * Invariants: no offset is skipped or replayed twice. Listeners receive images in log order, after
 * `image` has been updated.
 */
import { assert } from '../../../base/assert.ts'
import { decodeBatches } from '../../../base/wire/batch/records.ts'
import { type Entry, endOf } from '../../../raft/messages.ts'
import type { AppliedListener } from '../quorum/quorum.ts'
import type { LoadedCheckpoint } from '../quorum/snapshot-files.ts'
import { ImageBuilder } from './apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from './image.ts'
import { deltaBetween } from './image-delta.ts'
import { decodeRecord, type MetadataRecord } from './records.ts'
import { imageOfSnapshot } from './snapshot-records.ts'

export interface SnapshotEnd {
  readonly endOffset: number
  readonly term: number
}

export class ReplayedImage {
  image: MetadataImage = EMPTY_IMAGE
  /** Bytes replayed since the last snapshot was started or installed. */
  bytesSinceSnapshot = 0
  readonly #listeners: AppliedListener[] = []

  /** Returns a function that unsubscribes. */
  onApplied(listener: AppliedListener): () => void {
    return addTo(this.#listeners, listener)
  }

  apply(entries: readonly Entry[]): void {
    assert(entries.length > 0, 'there must be committed entries to apply')
    const builder = new ImageBuilder(this.image)
    let hasRecords = false
    let expected = this.image.offset + 1
    for (const entry of entries) {
      assert(entry.baseOffset === expected, 'entries must be contiguous')
      expected = endOf(entry)
      this.bytesSinceSnapshot += entry.data.length
      if (entry.kind !== 'normal') continue
      hasRecords = true
      for (const { value } of decodeBatches(entry.data)) {
        assert(value !== null, 'a metadata record must have a value')
        builder.replay(decodeRecord(value))
      }
    }
    const epoch = entries.at(-1)!.term
    assert(epoch >= this.image.epoch, 'the term must not decrease')
    const { image, delta } = builder.finish(expected - 1, epoch)
    this.image = image
    if (hasRecords) for (const listener of [...this.#listeners]) listener(image, delta)
  }

  /** Loads a snapshot at startup, before there are any listeners. */
  load({ records }: LoadedCheckpoint, end: SnapshotEnd): void {
    assert(this.image === EMPTY_IMAGE, 'a snapshot must be loaded only once')
    this.image = imageOf(records, end)
  }

  /** Installs a snapshot received from the leader and notifies the listeners. */
  restore({ records }: LoadedCheckpoint, end: SnapshotEnd): void {
    const before = this.image
    assert(end.endOffset > before.offset + 1, 'a snapshot must be ahead of the image')
    this.image = imageOf(records, end)
    this.bytesSinceSnapshot = 0
    const delta = deltaBetween(before, this.image)
    for (const listener of [...this.#listeners]) listener(this.image, delta)
  }
}

function imageOf(records: Iterable<MetadataRecord>, { endOffset, term }: SnapshotEnd) {
  return imageOfSnapshot(records, endOffset - 1, term)
}

export function addTo<T>(list: T[], item: T): () => void {
  list.push(item)
  return () => {
    const at = list.indexOf(item)
    if (at >= 0) list.splice(at, 1)
  }
}
