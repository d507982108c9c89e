/**
 * The doubts about one log. Recovery, the scrubber, every reader and the replica report here. The
 * remedies, health, metrics and the controller's evidence are all derived from `doubts`.
 *
 * Invariants: a damaged segment stays listed until it is verified as intact, replaced or removed.
 * The truncation marker exists for as long as the doubts that it stands for.
 */
import { type CorruptRange, joined, type Verification } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import {
  type Doubt,
  type DoubtKind,
  EVIDENCE,
  type Evidence,
  type Remedy,
  type Role,
  RULES,
} from './doubts.ts'

/** Doubts about a segment are reported with `suspect`, and the others with `report`. */
type LogDoubt = Exclude<Doubt, CorruptRange>
type LogDoubtKind = LogDoubt['kind']

export interface DoubtedLog {
  readonly offsets: { readonly start: number; readonly accepted: number }
  segmentsFrom(offset: number): Segment[]
  removeTruncationMarker(): Promise<void>
}

interface Damage {
  /** A reader has found a fault that the last verification does not cover. */
  isSuspect: boolean
  /** The file has to be replaced, even if all its records can be read. */
  isUnsound: boolean
}

/** The doubts that the truncation marker keeps across a restart. */
const MARKED = ['truncated', 'uncertain-end', 'unverified-end'] as const

const NONE: readonly never[] = []

export class Integrity {
  /** Called for each new doubt. The log's replica starts the remedy. */
  onDoubt: ((kind: DoubtKind) => void) | undefined = undefined
  readonly #log: DoubtedLog
  /** Both maps are undefined while they are empty, which keeps an intact log cheap. */
  #reported: Map<DoubtKind, LogDoubt> | undefined = undefined
  #damaged: Map<Segment, Damage> | undefined = undefined
  #needsRefetch = false
  #rejectsWrites = false

  constructor(log: DoubtedLog) {
    this.#log = log
  }

  /** All present doubts. Those about segments come first, in offset order. */
  get doubts(): readonly Doubt[] {
    if (this.#reported === undefined && this.#damaged === undefined) return NONE
    const ofSegments = this.damagedSegments.flatMap((segment): Doubt[] => {
      const holes = this.#holesOf(segment).map((hole) => ({ kind: 'hole' as const, ...hole }))
      const { isSuspect } = this.#damaged!.get(segment)!
      if (!isSuspect && holes.length > 0) return holes
      const toOffset = segment.next?.baseOffset ?? this.#log.offsets.accepted
      const kind = isSuspect ? 'suspect' : 'unsound-file'
      return [{ kind, fromOffset: segment.baseOffset, toOffset }, ...holes]
    })
    return [...ofSegments, ...(this.#reported?.values() ?? NONE)]
  }

  remedies(role: Role): Set<Remedy> {
    return new Set(this.doubts.map(({ kind }) => RULES[kind][role]))
  }

  get evidence(): Evidence {
    const ranks = this.doubts.map(({ kind }) => EVIDENCE.indexOf(RULES[kind].evidence))
    return EVIDENCE[ranks.reduce((most, rank) => Math.max(most, rank), 0)]!
  }

  /** Whether a follower has to fetch records again. Checked for every fetch, so it is cached. */
  get needsRefetch(): boolean {
    return this.#needsRefetch
  }

  /** Whether a leader must reject writes. Checked for every append, so it is cached. */
  get rejectsWrites(): boolean {
    return this.#rejectsWrites
  }

  get needsRepair(): boolean {
    return this.#damaged !== undefined && this.damagedSegments.length > 0
  }

  find<Kind extends LogDoubtKind>(kind: Kind): Extract<Doubt, { kind: Kind }> | undefined {
    return this.#reported?.get(kind) as Extract<Doubt, { kind: Kind }> | undefined
  }

  has(kind: LogDoubtKind): boolean {
    return this.find(kind) !== undefined
  }

  /** Records a doubt. Of two `unrepairable` offsets, the lower one applies. */
  report(doubt: LogDoubt): void {
    const known = doubt.kind === 'unrepairable' && this.find(doubt.kind)
    if (known && known.fromOffset <= doubt.fromOffset) return
    this.#reported ??= new Map()
    this.#reported.set(doubt.kind, doubt)
    this.#onChange()
    this.onDoubt?.(doubt.kind)
  }

  /** Records that bytes were dropped from the end of the log, and returns their total. */
  reportTruncation(bytes: number): number {
    const total = (this.find('truncated')?.bytes ?? 0) + bytes
    if (bytes === 0) return total
    this.report({ kind: 'truncated', bytes: total })
    this.report({ kind: 'uncertain-end' })
    return total
  }

  /** Ends a doubt. The doubts about a truncation end only through `onApplied`. */
  settle(kind: Exclude<LogDoubtKind, (typeof MARKED)[number]>): void {
    this.#settleWhere((one) => one === kind)
  }

  onNewEpoch(): void {
    this.#settleWhere((kind) => RULES[kind].endsWithEpoch)
  }

  /** Ends the doubts for which `remedies` were chosen. Never rejects. */
  async onApplied(role: Role, ...remedies: Remedy[]): Promise<void> {
    const isMarked = () => MARKED.some((kind) => this.has(kind))
    const wasMarked = isMarked()
    this.#settleWhere((kind) => remedies.includes(RULES[kind][role]))
    if (wasMarked && !isMarked()) await this.#log.removeTruncationMarker()
  }

  #settleWhere(isOver: (kind: DoubtKind) => boolean): void {
    if (this.#reported === undefined) return
    for (const kind of this.#reported.keys()) if (isOver(kind)) this.#reported.delete(kind)
    this.#onChange()
  }

  #onChange(): void {
    const rules = [...this.#reported!.keys()].map((kind) => RULES[kind])
    this.#needsRefetch = rules.some(({ follower }) => {
      return follower === 'refetch' || follower === 'compare-and-refetch'
    })
    this.#rejectsWrites = rules.some(({ leader }) => leader === 'reject-writes')
    if (rules.length === 0) this.#reported = undefined
  }

  isUnsound(segment: Segment): boolean {
    return this.#damaged?.get(segment)?.isUnsound === true
  }

  /**
   * Reports a fault outside the known holes, so that the segment is verified. With `isUnsound`, its
   * file is replaced whatever the verification finds.
   */
  suspect(segment: Segment, isUnsound = false): void {
    if (segment.state === 'gone') return
    const known = this.#damaged?.get(segment)
    this.#damaged ??= new Map()
    this.#damaged.set(segment, { isSuspect: true, isUnsound: isUnsound || !!known?.isUnsound })
    if (!known?.isSuspect) this.onDoubt?.('suspect')
  }

  /** Has the segments that overlap the range verified, without any sign of a fault. */
  suspectRange({ fromOffset, toOffset }: CorruptRange): void {
    for (const segment of this.#log.segmentsFrom(fromOffset)) {
      const endOffset = segment.next?.baseOffset ?? this.#log.offsets.accepted
      if (segment.baseOffset < toOffset && endOffset > fromOffset) this.suspect(segment)
    }
  }

  isSuspect(segment: Segment): boolean {
    return this.#damaged?.get(segment)?.isSuspect === true
  }

  /** Records the result of verifying a segment, which settles the suspicion. */
  onVerified(segment: Segment, verification: Verification): void {
    const known = this.#damaged?.get(segment)
    const isUnsound = known?.isUnsound === true && !segment.isEmpty
    const isIntact = verification.holes.length === 0 && !isUnsound
    segment.verification = isIntact ? undefined : verification
    if (isIntact) {
      this.#damaged?.delete(segment)
      return
    }
    this.#damaged ??= new Map()
    this.#damaged.set(segment, { isSuspect: false, isUnsound })
    if (known === undefined) this.onDoubt?.('hole')
  }

  /** The segments that await verification or repair, in offset order. */
  get damagedSegments(): Segment[] {
    if (this.#damaged === undefined) return []
    for (const segment of this.#damaged.keys()) {
      const { state, nextOffset } = segment
      const isDeleted = state !== 'active' && nextOffset <= this.#log.offsets.start
      if (state === 'gone' || isDeleted) this.#damaged.delete(segment)
    }
    const segments = [...this.#damaged.keys()].sort((a, b) => a.baseOffset - b.baseOffset)
    if (segments.length === 0) this.#damaged = undefined
    return segments
  }

  /** The known holes at or after the log start offset, in order. */
  get holes(): readonly CorruptRange[] {
    if (this.#damaged === undefined) return NONE
    return this.damagedSegments.flatMap((segment) => this.#holesOf(segment))
  }

  /**
   * The first range that a repair can drop on its own. A segment with unreadable blocks is replaced
   * only once none of its holes remains, so the range then spans all of them. It continues into the
   * next segments, because a hidden range is skipped only as a whole.
   */
  get firstSkippable(): CorruptRange | undefined {
    const ranges = this.damagedSegments.flatMap((segment) => {
      const holes = this.#holesOf(segment)
      if (segment.unreadableTo === 0 || holes.length === 0) return holes
      return [{ fromOffset: holes[0]!.fromOffset, toOffset: holes.at(-1)!.toOffset }]
    })
    return joined(ranges)[0]
  }

  #holesOf({ holes }: Segment): CorruptRange[] {
    const logStartOffset = this.#log.offsets.start
    return holes
      .filter(({ toOffset }) => toOffset > logStartOffset)
      .map(({ fromOffset, toOffset }) => ({
        fromOffset: Math.max(fromOffset, logStartOffset),
        toOffset,
      }))
  }

  /**
   * Returns the offset at which a read from `offset` has to stop, which is the start of the next
   * hole. If `offset` is inside a hole, the result is at most `offset`.
   */
  readLimit(offset: number): number {
    if (this.#damaged === undefined) return Number.MAX_SAFE_INTEGER
    const next = this.holes.find(({ toOffset }) => toOffset > offset)
    return next?.fromOffset ?? Number.MAX_SAFE_INTEGER
  }

  /** True if the range has records of a transaction whose marker may be in a hole. */
  hasUndecided(fromOffset: number, toOffset: number): boolean {
    if (this.#damaged === undefined) return false
    const overlaps = (one: CorruptRange) => one.fromOffset < toOffset && one.toOffset > fromOffset
    return this.damagedSegments.some(({ holes, verification }) => {
      return holes.length > 0 && verification!.undecided.some(overlaps)
    })
  }
}
