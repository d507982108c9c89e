/**
 * Stamps: the one order in which an application processes its records, closes its windows and fires
 * its timers. Every task follows this order for its share of the work, so the results do not depend
 * on how fast the tasks run (decision 19).
 */
import { timeText, uint32Text } from '../state/layout.ts'

/** A record's timestamp, or a bound on the timestamps that an operator can still receive. */
export type EventMs = number & { readonly kindOfTime?: 'event' }
/** A position of the application's clock, which the input records advance. */
export type ProgressMs = number & { readonly kindOfTime?: 'progress' }
/** A reading of the wall clock. It determines how long to wait, and never a result. */
export type WallMs = number & { readonly kindOfTime?: 'wall' }

export interface Stamp {
  /** The position of the clock at which the work takes place. */
  readonly ms: ProgressMs
  /**
   * Orders the stamps of one millisecond. It has one character per byte, and is one of these:
   *
   *     phase id                        a window closes or a timer fires, upstream operators first
   *     RECORD rank partition offset    an input record
   *     tie step number                 an effect that the stamp with this tie has deferred
   */
  readonly tie: string
}

/** The first byte of an input record's tie. It follows the phases of all operators. */
const RECORD = 0xff
export const PHASES_MAX = RECORD - 1
/** Sorts after the phases of a millisecond and before its records. */
export const AFTER_PHASES = String.fromCharCode(RECORD)
/** Sorts after every tie. */
export const LAST_TIE = '\u0100'
export const START: Stamp = { ms: -1, tie: '' }
export const END: Stamp = { ms: Number.POSITIVE_INFINITY, tie: '' }

/** Longer IDs are truncated, because a stamp has to fit in the metadata of an offset. */
const ID_BYTES_MAX = 200
const ONE_BYTE_NUMBERS = 0xf0

export function isBefore(a: Stamp, b: Stamp): boolean {
  return a.ms < b.ms || (a.ms === b.ms && a.tie < b.tie)
}

export function earlier(a: Stamp, b: Stamp): Stamp {
  return isBefore(b, a) ? b : a
}

export function later(a: Stamp, b: Stamp): Stamp {
  return isBefore(a, b) ? b : a
}

/** Returns a stamp that follows all the effects of another. */
export function after({ ms, tie }: Stamp): Stamp {
  return { ms, tie: `${tie}\xff` }
}

/** Returns the last millisecond in which `phase` has passed when work has reached a stamp. */
export function passedMs({ ms, tie }: Stamp, phase: string): ProgressMs {
  return tie >= phase ? ms : ms - 1
}

/** Returns the tie of an input record. `rank` is the position of its topic among the inputs. */
export function recordTie(rank: number, partition: number, offset: number): string {
  const high = offset / 2 ** 32
  return String.fromCharCode(
    RECORD,
    rank,
    partition >>> 8,
    partition & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    offset >>> 24,
    (offset >>> 16) & 0xff,
    (offset >>> 8) & 0xff,
    offset & 0xff,
  )
}

/** Encodes a stamp so that the encodings sort like the stamps. */
export function stampText({ ms, tie }: Stamp): string {
  return timeText(ms) + tie
}

/** The stamp of a record or a result that is being processed. */
export class Moment implements Stamp {
  readonly ms: ProgressMs
  readonly tie: string
  /**
   * When the input record that caused this one was fetched. An input that has been read to its end
   * since then has no earlier record.
   */
  readonly seenMs: WallMs
  /** The number of effects that have been derived from this moment, which orders them. */
  #count = 0

  constructor(ms: ProgressMs, tie: string, seenMs: WallMs) {
    this.ms = ms
    this.tie = tie
    this.seenMs = seenMs
  }

  /** Returns the moment of the result with an ID, among those that are due at this moment. */
  of(id: string): Moment {
    return new Moment(this.ms, `${this.tie}${id.slice(0, ID_BYTES_MAX)}\0`, this.seenMs)
  }

  /** Returns the moment at which the current step continues in a later stage of its task. */
  continued(): Moment {
    return this.#next('\0')
  }

  /** Returns the moment of the next effect that passes through a topic or a call. */
  deferred(): Moment {
    return this.#next('\x01')
  }

  #next(step: string): Moment {
    const count = this.#count++
    const number =
      count < ONE_BYTE_NUMBERS
        ? String.fromCharCode(count)
        : String.fromCharCode(ONE_BYTE_NUMBERS) + uint32Text(count)
    return new Moment(this.ms, this.tie + step + number, this.seenMs)
  }
}
