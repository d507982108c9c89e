/**
 * Assembles a complete metadata log from partly corrupt copies, and decides whether a member may
 * continue with it under its old identity. See docs/internals/metadata-repair.md.
 *
 * All entries of a term come from one leader. Two copies that both have an entry of some term
 * therefore agree on everything before it, and can fill each other's gaps there.
 */

import { ATTRIBUTES_AT, baseOffsetAt, crcAt } from '../../../../base/wire/batch/batch-layout.ts'
import { type Entry, endOf, type Membership } from '../../../../raft/messages.ts'
import { countVotes, voterIds } from '../../../../raft/quorum.ts'
import type { MetadataRecord } from '../../image/records.ts'
import { membershipOf } from '../raft-log.ts'
import { readCheckpoint } from '../snapshot-files.ts'
import type { BadBytes, LogCopy, Position, SnapshotCopy } from './log-copy.ts'
import { type MergedSnapshot, mergeSnapshots } from './snapshot-merge.ts'

const START: Position = { term: 0, endOffset: 0 }

/** For each term of a log, the highest end offset known to belong to it. */
type History = Map<number, number>

export interface OffsetRange {
  readonly fromOffset: number
  /** Exclusive. */
  readonly toOffset: number
  /** A snapshot covers the range, and only some of its batches are lost. */
  readonly isPartial?: boolean
}

/** A snapshot and the entries after it. Its position is that of the last of them. */
export interface AssembledLog extends Position {
  readonly snapshot: (Position & { readonly bytes: Buffer }) | undefined
  readonly entries: readonly Entry[]
}

export interface SalvagedLog extends AssembledLog {
  /** The offsets that no copy has intact. The entries skip them. */
  readonly lost: readonly OffsetRange[]
  /** The readable part of a corrupt snapshot, if the entries continue from that snapshot. */
  readonly partial: PartialSnapshot | undefined
}

type PartialSnapshot = Position & MergedSnapshot

interface Candidate extends AssembledLog {
  readonly history: History
}

export class MergedCopies {
  /**
   * The intact entries of each copy, plus its corrupt entries that match another copy's intact
   * ones.
   */
  readonly #entries = new Map<LogCopy, Entry[]>()
  readonly #histories = new Map<LogCopy, History>()
  /** All intact entries, by term and then by base offset. */
  readonly #terms = new Map<number, Map<number, Entry>>()
  readonly #snapshots: NonNullable<AssembledLog['snapshot']>[] = []
  readonly #partialSnapshots: PartialSnapshot[] = []

  constructor(copies: readonly LogCopy[]) {
    for (const { entries, snapshots } of copies) {
      for (const entry of entries) {
        const ofTerm = this.#terms.get(entry.term) ?? new Map<number, Entry>()
        this.#terms.set(entry.term, ofTerm.set(entry.baseOffset, entry))
      }
      for (const { bytes, term, endOffset } of snapshots) {
        if (bytes !== undefined) this.#snapshots.push({ term, endOffset, bytes })
      }
    }
    this.#mergeCorruptSnapshots(copies.flatMap(({ snapshots }) => snapshots))
    this.#snapshots.sort((one, other) => one.endOffset - other.endOffset)
    for (const copy of copies) {
      const recognized = copy.bad.flatMap((bad) => this.#lastEntryIn(bad) ?? [])
      const entries = [...copy.entries, ...recognized].sort((a, b) => a.baseOffset - b.baseOffset)
      this.#entries.set(copy, entries)
      this.#histories.set(copy, historyOf(entries, copy.snapshots))
    }
  }

  #mergeCorruptSnapshots(all: readonly SnapshotCopy[]): void {
    for (const { term, endOffset } of all.toSorted(compare)) {
      const isHere = (other: Position) => compare(other, { term, endOffset }) === 0
      if (this.#snapshots.some(isHere) || this.#partialSnapshots.some(isHere)) continue
      const merged = mergeSnapshots(all.filter(isHere).flatMap((one) => one.corruptBytes ?? []))
      const { bytes } = merged
      if (bytes === undefined) this.#partialSnapshots.push({ term, endOffset, ...merged })
      else this.#snapshots.push({ term, endOffset, bytes })
    }
  }

  /**
   * Returns a complete log that can replace `own` without losing any entry that may be committed,
   * or undefined if there is none yet. `voters` holds the current logs of the other nodes by node
   * ID. The caller omits it while more copies may still arrive.
   */
  replacementFor(
    own: LogCopy,
    voters?: { readonly ownId: number; readonly logs: ReadonlyMap<number, LogCopy> },
  ): AssembledLog | undefined {
    const candidates = this.#candidates()
    const proven = candidates.find((candidate) => this.#supersedes(candidate, own))
    const [best] = candidates
    if (proven !== undefined || best === undefined || voters === undefined) return proven
    // It is unknown where this node's log ended. Every committed entry is also on another voter, so
    // the best candidate is safe if it is at least as up to date as all voters' logs.
    const membership = lastMembership(best)
    if (membership === undefined) return undefined
    const logs = new Map([...voters.logs, [voters.ownId, own]])
    const ids = [...new Set([voters.ownId, ...voterIds(membership)])]
    if (own.voteTerm === undefined || !ids.every((id) => logs.has(id))) return undefined
    const known = ids.map((id) => logs.get(id)!).filter(({ voteTerm }) => voteTerm !== undefined)
    if (!known.every((log) => this.#covers(best, log))) return undefined
    if (known.length === ids.length) return best
    // A voter that lost its vote cannot tell where its log ended. Each committed entry was also on
    // one of the others, however, if they are a majority.
    const isUnknown = (id: number) => {
      const log = logs.get(id)!
      if (log.voteTerm === undefined || log.recordedEnd === 0) return true
      // The recorded end has no term, so a longer log of an earlier term proves nothing.
      return best.term < log.voteTerm && !this.#supersedes(best, log)
    }
    return hasKnownMajority(membership, isUnknown) ? best : undefined
  }

  /** The end and the voters of the most up-to-date complete log. */
  best(): { readonly endOffset: number; readonly membership: Membership | undefined } {
    const [best] = this.#candidates()
    return { endOffset: best?.endOffset ?? 0, membership: best && lastMembership(best) }
  }

  /** Returns everything that is left of the log of `copy`, including entries after a gap. */
  salvage(copy: LogCopy): SalvagedLog {
    const history = this.#extend(this.#histories.get(copy)!)
    const snapshot = this.#snapshots.findLast((one) => includes(history, one))
    const base = snapshot ?? START
    const partial = this.#partialSnapshots.findLast((one) => {
      if (!includes(history, one) || one.endOffset <= base.endOffset) return false
      // A log that still reaches back to the base loses single entries, not batches of records.
      const isReplaceable = this.#entriesOf(history).some((e) => e.baseOffset === base.endOffset)
      return !isReplaceable && one.records.some(hasClusterId)
    })
    const entries: Entry[] = []
    const lost: OffsetRange[] = []
    if (partial) lost.push({ fromOffset: 0, toOffset: partial.endOffset, isPartial: true })
    let { term, endOffset } = partial ?? base
    for (const entry of this.#entriesOf(history)) {
      if (entry.baseOffset < endOffset) continue
      if (entry.baseOffset > endOffset) {
        lost.push({ fromOffset: endOffset, toOffset: entry.baseOffset })
      }
      entries.push(entry)
      term = entry.term
      endOffset = endOf(entry)
    }
    const unknown = this.#hasBadEnd(copy) ? this.last(copy).endOffset + 1 : 0
    const toOffset = Math.max(copy.recordedEnd, this.last(copy).endOffset, unknown)
    if (toOffset > endOffset) lost.push({ fromOffset: endOffset, toOffset })
    return { snapshot: partial ? undefined : snapshot, partial, entries, term, endOffset, lost }
  }

  /** The last position that `copy` is known to have had. */
  last(copy: LogCopy): Position {
    let last = START
    for (const [term, endOffset] of this.#histories.get(copy)!) {
      if (term >= last.term) last = { term, endOffset }
    }
    return last
  }

  /**
   * Identifies the last entry in a run of corrupt bytes. Returns the intact entry from another copy
   * that has the same CRC or the same CRC-covered bytes, if there is exactly one.
   */
  #lastEntryIn({ fromOffset, bytes }: BadBytes): Entry | undefined {
    const found: Entry[] = []
    for (const ofTerm of this.#terms.values()) {
      for (const entry of ofTerm.values()) {
        const { baseOffset, data } = entry
        const at = bytes.length - data.length
        if (at < 0 || baseOffset < fromOffset) continue
        if (baseOffset !== (at === 0 ? fromOffset : baseOffsetAt(bytes, at))) continue
        const isSame =
          crcAt(bytes, at) === crcAt(data, 0) ||
          bytes.subarray(at + ATTRIBUTES_AT).equals(data.subarray(ATTRIBUTES_AT))
        if (isSame) found.push(entry)
      }
    }
    return found.length === 1 ? found[0] : undefined
  }

  /** Returns the longest complete prefix of each copy's log, the most up-to-date one first. */
  #candidates(): Candidate[] {
    const ofSnapshots = this.#snapshots.map((one) => new Map([[one.term, one.endOffset]]))
    const candidates = [...this.#histories.values(), ...ofSnapshots].map((known): Candidate => {
      const history = this.#extend(known)
      const snapshot = this.#snapshots.findLast((one) => includes(history, one))
      const entries: Entry[] = []
      let { term, endOffset } = snapshot ?? START
      for (const entry of this.#entriesOf(history)) {
        if (entry.baseOffset < endOffset) continue
        const continuesTerm = entry.term === term
        if (entry.baseOffset > endOffset || continuesTerm === (entry.kind === 'leader')) break
        entries.push(entry)
        term = entry.term
        endOffset = endOf(entry)
      }
      return { snapshot, entries, term, endOffset, history }
    })
    return candidates.sort((one, other) => compare(other, one))
  }

  /**
   * Extends a history with earlier terms from other copies. A copy that shares a term with `known`
   * agrees with it on all terms before that one.
   */
  #extend(known: History): History {
    const history = new Map(known)
    for (let isGrowing = true; isGrowing;) {
      isGrowing = false
      for (const other of this.#histories.values()) {
        let shared = -1
        for (const term of other.keys()) if (history.has(term)) shared = Math.max(shared, term)
        for (const [term, endOffset] of other) {
          if (term >= shared || includes(history, { term, endOffset })) continue
          history.set(term, endOffset)
          isGrowing = true
        }
      }
    }
    return history
  }

  #entriesOf(history: History): Entry[] {
    return [...history]
      .flatMap(([term, endOffset]) => {
        return [...(this.#terms.get(term)?.values() ?? [])].filter((one) => endOf(one) <= endOffset)
      })
      .sort((one, other) => one.baseOffset - other.baseOffset)
  }

  /** Returns true if `log` has every entry of `own` that is or can become committed. */
  #supersedes(log: Candidate, own: LogCopy): boolean {
    if (own.voteTerm === undefined) return false
    const last = this.last(own)
    // A leader has all committed entries of earlier terms.
    if (log.term > Math.max(own.voteTerm, last.term)) return true
    if (last.endOffset < own.recordedEnd || this.#hasBadEnd(own)) return false
    if (log.term === own.voteTerm && log.term > last.term) return true
    if ((log.snapshot?.endOffset ?? 0) >= last.endOffset) return true
    return log.endOffset >= last.endOffset && includes(log.history, last)
  }

  /** Returns true if `log` is at least as up to date as the part of `copy` known to be durable. */
  #covers(log: Candidate, copy: LogCopy): boolean {
    if (this.#supersedes(log, copy)) return true
    // Bad bytes past the recorded end that no voter has intact are treated as a torn write.
    const torn = copy.bad.find(({ fromOffset }) => fromOffset >= copy.recordedEnd)?.fromOffset
    const entry = this.#entries.get(copy)!.findLast((one) => endOf(one) <= (torn ?? endOf(one)))
    const durable = entry === undefined ? START : { term: entry.term, endOffset: endOf(entry) }
    if (durable.endOffset < copy.recordedEnd && log.endOffset < copy.recordedEnd) return false
    return compare(log, durable) >= 0 && log.endOffset >= (copy.snapshots.at(-1)?.endOffset ?? 0)
  }

  #hasBadEnd(copy: LogCopy): boolean {
    const entry = this.#entries.get(copy)!.at(-1)
    const endOffset = entry === undefined ? copy.startOffset : endOf(entry)
    return (copy.bad.at(-1)?.fromOffset ?? -1) >= endOffset
  }
}

/** Returns true if the voters form a quorum without those whose state is unknown. */
export function hasKnownMajority(
  membership: Membership,
  isUnknown: (nodeId: number) => boolean,
): boolean {
  return countVotes(membership, ({ nodeId }) => !isUnknown(nodeId)) === 'won'
}

/** Orders logs by how up to date they are (Raft 5.4.1). */
export function compare(one: Position, other: Position): number {
  return one.term - other.term || one.endOffset - other.endOffset
}

const hasClusterId = (record: MetadataRecord) =>
  record.type === 'NoOpRecord' && Boolean(record.clusterId)

function includes(history: History, { term, endOffset }: Position): boolean {
  return (history.get(term) ?? -1) >= endOffset
}

/**
 * Returns the history of a copy. Entries that do not continue the newest snapshot are ignored:
 * after a crash during a snapshot installation, they may belong to a diverged log.
 */
function historyOf(entries: readonly Entry[], snapshots: readonly SnapshotCopy[]): History {
  const history: History = new Map(entries.map((entry) => [entry.term, endOf(entry)]))
  const snapshot = snapshots.at(-1)
  if (snapshot === undefined) return history
  const { term, endOffset } = snapshot
  const isContinued =
    history.has(term) || entries.some((entry) => entry.term > term && entry.baseOffset >= endOffset)
  if (!isContinued) return new Map([[term, endOffset]])
  return history.set(term, Math.max(history.get(term) ?? 0, endOffset))
}

export function lastMembership({ entries, snapshot }: AssembledLog): Membership | undefined {
  const entry = entries.findLast(({ kind }) => kind === 'membership')
  if (entry !== undefined) return membershipOf(entry.data)
  return snapshot && readCheckpoint('snapshot', snapshot.bytes).membership
}

/** Formats ranges with inclusive ends, as in "40-42, 57". */
export function formatRanges(ranges: readonly OffsetRange[]): string {
  const format = ({ fromOffset, toOffset, isPartial }: OffsetRange) => {
    const range = toOffset - fromOffset > 1 ? `${fromOffset}-${toOffset - 1}` : `${fromOffset}`
    return isPartial ? `${range} (part of their snapshot)` : range
  }
  return ranges.map(format).join(', ')
}
