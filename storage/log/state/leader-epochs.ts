/**
 * The leader epoch cache, stored in Kafka's `leader-epoch-checkpoint` format. It maps offsets to
 * epochs, which determines where a follower truncates (KIP-101, KIP-279) and which epoch a stored
 * batch must carry.
 *
 * An epoch can begin in a gap that compaction has left, where no batch shows it. The leader
 * therefore sends its entries, and those in a gap are saved before the next batch counts as synced.
 * An empty batch for each epoch would stall KafkaJS.
 *
 * Recovery reads unsaved epochs from the records, so it cannot see those of corrupt records. Such
 * offsets are *hidden*: `at` is only a lower bound for them, until the records or a copy are read.
 *
 * Invariant: epochs and start offsets are strictly increasing.
 */

import { assert } from '../../../base/assert.ts'
import { countUpTo } from '../../../base/sorted.ts'
import { parseTable, renderTable } from '../files/checkpoints.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'

export interface EpochEnd {
  readonly epoch: number
  readonly endOffset: number
}

export interface EpochStart {
  readonly epoch: number
  readonly startOffset: number
}

const UNKNOWN: EpochEnd = { epoch: -1, endOffset: -1 }
const NONE: readonly never[] = []
const END = Number.MAX_SAFE_INTEGER
const startOf = ({ startOffset }: EpochStart): number => startOffset

/** The entries that give the epochs of the offsets in [fromOffset, toOffset). */
export function startsOf(
  entries: readonly EpochStart[],
  fromOffset: number,
  toOffset = END,
): EpochStart[] {
  const first = Math.max(0, countUpTo(entries, fromOffset, startOf) - 1)
  return entries.slice(first, countUpTo(entries, toOffset - 1, startOf))
}

export class LeaderEpochs {
  /** Called when the last hidden range has become known. */
  onRevealed: (() => void) | undefined = undefined
  #entries: EpochStart[] = []
  /** In offset order, and never adjacent. */
  #hidden: readonly CorruptRange[] = NONE
  /**
   * The first offset whose epoch is not in the saved file; undefined when the file is up to date.
   */
  #unsavedFrom: number | undefined = undefined
  /** The value that `#unsavedFrom` had when the save in progress began. */
  #savingFrom: number | undefined = undefined
  /** Whether the file has the changes that recovery could not derive from the batches. */
  #gapChanges: 'saved' | 'saving' | 'unsaved' = 'saved'

  get latest(): number {
    return this.#entries.length === 0 ? -1 : this.#entries[this.#entries.length - 1]!.epoch
  }

  get entries(): readonly EpochStart[] {
    return this.#entries
  }

  get hidden(): readonly CorruptRange[] {
    return this.#hidden
  }

  get unsavedFrom(): number | undefined {
    const saving = this.#savingFrom
    const unsaved = this.#unsavedFrom
    return saving === undefined ? unsaved : Math.min(saving, unsaved ?? saving)
  }

  /** Whether the next fsync of records has to save the file too. */
  get isSaveDue(): boolean {
    return this.#gapChanges !== 'saved'
  }

  requireSave(): void {
    this.#gapChanges = 'unsaved'
    this.#markUnsaved(END)
  }

  /** Makes `epoch` begin at `startOffset` at the latest. No older batch may follow that offset. */
  insert(epoch: number, startOffset: number): void {
    if (epoch <= this.at(startOffset)) return
    const first = countUpTo(this.#entries, startOffset - 1, startOf)
    const end = countUpTo(this.#entries, epoch, (one) => one.epoch)
    this.#entries.splice(first, end - first, { epoch, startOffset })
    this.requireSave()
  }

  /** Starts `epoch` at `startOffset`. Does nothing unless it is newer than the latest epoch. */
  assign(epoch: number, startOffset: number): void {
    if (epoch <= this.latest || epoch < 0) return
    // Drop the entries of leaders that wrote no records in their epoch.
    this.#dropFrom(startOffset)
    // A push into an empty array reserves 17 elements, and many logs only ever need one.
    if (this.#entries.length === 0) this.#entries = [{ epoch, startOffset }]
    else this.#entries.push({ epoch, startOffset })
    this.#markUnsaved(startOffset)
    const count = this.#entries.length
    assert(count < 2 || this.#entries[count - 2]!.epoch < epoch, 'leader epochs increase')
  }

  /** Records that an epoch may begin anywhere in the range. */
  hide({ fromOffset, toOffset }: CorruptRange): void {
    const before = this.#hidden.filter((one) => one.toOffset < fromOffset)
    const after = this.#hidden.filter((one) => one.fromOffset > toOffset)
    const touched = this.#hidden.slice(before.length, this.#hidden.length - after.length)
    const joined = {
      fromOffset: Math.min(fromOffset, touched[0]?.fromOffset ?? END),
      toOffset: Math.max(toOffset, touched.at(-1)?.toOffset ?? 0),
    }
    this.#hidden = [...before, joined, ...after]
    this.#markUnsaved(fromOffset)
  }

  isHidden(range: CorruptRange): boolean {
    return this.#hiddenIn(range) !== undefined
  }

  /** The epoch of the record after a hidden range, or infinity if the log ends there. */
  following({ toOffset }: CorruptRange, logEndOffset: number): number {
    return toOffset < logEndOffset ? this.at(toOffset) : Number.POSITIVE_INFINITY
  }

  /** Whether a log that ends in `epoch` at `endOffset` cannot be compared with this one yet. */
  mayHide(epoch: number, endOffset: number, logEndOffset: number): boolean {
    return this.#hidden.some((one) => {
      const isBetween =
        this.at(one.fromOffset) <= epoch && epoch < this.following(one, logEndOffset)
      return isBetween && one.fromOffset < endOffset
    })
  }

  /** Adds the epoch of records that reach into a hidden range, unless it is out of order there. */
  learn(epoch: number, records: CorruptRange, logEndOffset: number): void {
    const range = this.#hiddenIn(records)
    if (range === undefined) return
    if (epoch > this.following(range, logEndOffset)) return
    this.insert(epoch, Math.max(records.fromOffset, range.fromOffset))
  }

  /** Records that the epochs of the range are known. */
  reveal(range: CorruptRange): void {
    if (!this.isHidden(range)) return
    this.#hidden = this.#hidden
      .flatMap(({ fromOffset, toOffset }) => [
        { fromOffset, toOffset: Math.min(toOffset, range.fromOffset) },
        { fromOffset: Math.max(fromOffset, range.toOffset), toOffset },
      ])
      .filter(({ fromOffset, toOffset }) => fromOffset < toOffset)
    // After a crash, the range is hidden again and its records are verified, so this can wait.
    this.#markUnsaved(END)
    if (this.#hidden.length === 0) this.onRevealed?.()
  }

  /** The epoch of the record at `offset`, or -1 if it is unknown. */
  at(offset: number): number {
    return this.#entries[countUpTo(this.#entries, offset, startOf) - 1]?.epoch ?? -1
  }

  /** The first offset after `offset` for which `at` may return another epoch. */
  nextStart(offset: number): number {
    return this.#entries[countUpTo(this.#entries, offset, startOf)]?.startOffset ?? END
  }

  /** Checks a stored batch's epoch, which its CRC does not cover, as far as it is known. */
  allows(epoch: number, baseOffset: number): boolean {
    const expected = this.at(baseOffset)
    return expected === epoch || expected === -1
  }

  /** Returns the largest epoch at or below the requested one, and its end offset. */
  endOf(requestedEpoch: number, logEndOffset: number): EpochEnd {
    if (requestedEpoch < 0 || this.#entries.length === 0) return UNKNOWN
    if (requestedEpoch === this.latest) return { epoch: requestedEpoch, endOffset: logEndOffset }
    // This log has not seen the requested epoch, so it cannot tell where it ends.
    if (requestedEpoch > this.latest) return UNKNOWN
    const higher = countUpTo(this.#entries, requestedEpoch, ({ epoch }) => epoch)
    assert(higher < this.#entries.length, 'a higher epoch exists')
    // A requested epoch that is older than all known epochs has no records left. It ends at the
    // start offset of the first known epoch.
    const epoch = higher === 0 ? requestedEpoch : this.#entries[higher - 1]!.epoch
    return { epoch, endOffset: this.#entries[higher]!.startOffset }
  }

  truncateFromEnd(endOffset: number): void {
    this.reveal({ fromOffset: endOffset, toOffset: END })
    const before = this.#entries.length
    this.#dropFrom(endOffset)
    if (this.#entries.length !== before) this.#markUnsaved(endOffset)
  }

  /** Drops entries below the new log start offset. The epoch that contains it now starts there. */
  truncateFromStart(startOffset: number): void {
    this.reveal({ fromOffset: 0, toOffset: startOffset })
    const kept = this.#entries.filter((entry) => entry.startOffset > startOffset)
    if (kept.length === this.#entries.length) return
    const holder = this.#entries[this.#entries.length - kept.length - 1]!
    if (kept.length === this.#entries.length - 1 && holder.startOffset === startOffset) return
    this.#entries = [{ epoch: holder.epoch, startOffset }, ...kept]
    this.#markUnsaved(END)
  }

  clear(): void {
    this.reveal({ fromOffset: 0, toOffset: END })
    if (this.#entries.length > 0) this.#markUnsaved(0)
    this.#entries = []
  }

  /** Encodes the entries in Kafka's checkpoint file format, followed by any hidden ranges. */
  encode(): string {
    return renderTable([
      ...this.#entries.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`),
      ...this.#hidden.map(({ fromOffset, toOffset }) => `hidden ${fromOffset} ${toOffset}`),
    ])
  }

  /** Returns the current file contents to write. Must be followed by `endSave`. */
  beginSave(): string {
    assert(this.#savingFrom === undefined, 'one save at a time')
    this.#savingFrom = this.#unsavedFrom
    this.#unsavedFrom = undefined
    if (this.#gapChanges === 'unsaved') this.#gapChanges = 'saving'
    return this.encode()
  }

  endSave(isSaved: boolean): void {
    const from = this.#savingFrom
    this.#savingFrom = undefined
    if (isSaved && this.#gapChanges === 'saving') this.#gapChanges = 'saved'
    if (!isSaved && from !== undefined) this.#markUnsaved(from)
  }

  /** Records that the entries match the file. */
  markSaved(): void {
    this.#unsavedFrom = undefined
  }

  /** Loads a checkpoint file. If it is invalid, returns false and leaves the cache empty. */
  decode(text: string): boolean {
    this.#entries = []
    this.#hidden = NONE
    const rows = parseTable(text)
    if (rows === undefined) return false
    const entries: EpochStart[] = []
    const hidden: CorruptRange[] = []
    for (const row of rows) {
      const range = /^hidden (\d{1,16}) (\d{1,16})$/.exec(row)
      if (range !== null) {
        hidden.push({ fromOffset: Number(range[1]), toOffset: Number(range[2]) })
        continue
      }
      const match = /^(\d{1,10}) (\d{1,16})$/.exec(row)
      if (match === null) return false
      const entry = { epoch: Number(match[1]), startOffset: Number(match[2]) }
      const last = entries.at(-1)
      if (last !== undefined && entry.epoch <= last.epoch) return false
      if (last !== undefined && entry.startOffset <= last.startOffset) return false
      entries.push(entry)
    }
    this.#entries = entries.slice() // The copy has no spare capacity.
    if (hidden.length > 0) this.#hidden = hidden
    return true
  }

  #hiddenIn({ fromOffset, toOffset }: CorruptRange): CorruptRange | undefined {
    if (fromOffset >= toOffset) return undefined
    return this.#hidden.find((one) => one.fromOffset < toOffset && one.toOffset > fromOffset)
  }

  #dropFrom(offset: number): void {
    while (this.#entries.length > 0 && this.#entries.at(-1)!.startOffset >= offset) {
      this.#entries.pop()
    }
  }

  #markUnsaved(offset: number): void {
    this.#unsavedFrom = Math.min(this.#unsavedFrom ?? END, offset)
  }
}
