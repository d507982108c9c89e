/**
 * The stored state of a share-partition whose keys take turns (decision 70). The records of one key
 * start in offset order, so one position per key says which of them have not started, however many
 * there are. An offset below the frontier is finished, unless a batch covers it or it is at or
 * after the position of its key. No record from the frontier on has started.
 *
 * Invariant: the batches of such a state are unfinished, and end below the frontier.
 */
import { array, type Infer, int32, int64, struct } from '../../../base/wire/schema.ts'
import { PastStarts, storedStarts } from './past-starts.ts'

export const NO_POSITION = -1

const storedKey = struct({
  keyId: int64(),
  position: int64(),
  /** Under a rate limit, the deliveries that count until `usedUntilMs`, and those still allowed. */
  used: int32({ tag: 0, default: 0 }),
  usedUntilMs: int64({ tag: 1, default: 0 }),
  reserved: int32({ tag: 2, default: 0 }),
})

/** A write lists only the keys that have changed. An entry with no information deletes its key. */
const keyState = struct({
  /**
   * A finished record leaves no batch, so a late write could bring it back. A write therefore
   * applies only to the state that the write `previousId` has left, where 0 is one without keys.
   */
  writeId: int64(),
  previousId: int64(),
  frontier: int64(),
  /** The number of records below `countedTo` that have not started. It may be too high. */
  waitingCount: int64(),
  countedTo: int64(),
  keys: array(storedKey),
  /** A write lists only the new ones. Then only those between the two times remain. */
  pastStarts: storedStarts,
  windowFromMs: int64({ tag: 1, default: 0 }),
  windowToMs: int64({ tag: 2, default: 0 }),
})

/** A field that has one state, or none while all progress is in the batches. */
export const keyStates = <const T extends number>(tag: T) => array(keyState, { tag })

export type StoredKey = Readonly<Infer<typeof storedKey>>
export type KeyState = Readonly<Infer<typeof keyState>>

/** The coordinator's copy of a state, which is updated in place. */
export class KeyPositions {
  #latest: KeyState
  readonly #keys = new Map<number, StoredKey>()
  readonly pastStarts = new PastStarts()

  constructor(state: KeyState) {
    this.#latest = state
    this.merge(state)
  }

  get keyCount(): number {
    return this.#keys.size
  }

  /** The last write, which has only some of the keys. */
  get latest(): Omit<KeyState, 'keys' | 'pastStarts'> {
    return this.#latest
  }

  /** The past starts are large, and say nothing about progress. */
  get progress(): KeyState {
    return { ...this.#latest, keys: [...this.#keys.values()] }
  }

  get state(): KeyState {
    return { ...this.progress, pastStarts: this.pastStarts.stored }
  }

  merge(written: KeyState): void {
    this.#latest = { ...written, keys: [], pastStarts: [] }
    this.pastStarts.add(written.pastStarts)
    this.pastStarts.expire(written.windowFromMs, written.windowToMs)
    for (const key of written.keys) {
      const isEmpty = key.position === NO_POSITION && key.used + key.reserved === 0
      if (isEmpty) this.#keys.delete(key.keyId)
      else this.#keys.set(key.keyId, key)
    }
  }
}

/** Drops all progress, and keeps the starts that count towards the rate limits of keys. */
export function resetKeys(state: KeyState, startOffset: number): KeyState {
  const rated = state.keys.filter(({ used, reserved }) => used + reserved > 0)
  const keys = rated.map((key) => ({ ...key, position: NO_POSITION }))
  return { ...state, frontier: startOffset, countedTo: startOffset, waitingCount: 0, keys }
}

/** Drops the offsets from `endOffset` on. */
export function truncateKeys(state: KeyState, endOffset: number): KeyState {
  return {
    ...state,
    frontier: Math.min(state.frontier, endOffset),
    countedTo: Math.min(state.countedTo, endOffset),
    keys: state.keys.map((key) => ({ ...key, position: Math.min(key.position, endOffset) })),
  }
}
