/**
 * Limits the unfinished records and keys that the share-partitions of a node keep in memory. Each
 * may use half of what the others leave, and a smaller part for every other one that is near its
 * own limit. Busy ones therefore converge on equal parts, and some room is always free.
 */

export interface ScanUsage {
  /** The records that wait for their first turn. */
  readonly records: number
  /** A key can have one open record beyond the limit on those. */
  readonly keys: number
  /** The records that have started and are not finished. */
  readonly open: number
  /** The entries of past-starts.ts. */
  readonly starts: number
}

export interface ScanLimits extends ScanUsage {
  /** The higher limit for the keys of records that an earlier leader has opened. */
  readonly storedKeys: number
}

type Counts = Record<keyof ScanUsage, number>

const NAMES = ['records', 'keys', 'open', 'starts'] as const
const BYTES: ScanUsage = { records: 12, keys: 300, open: 220, starts: 8 }
/** The room for each MiB of `client.state.max.bytes`. */
const PER_MIB: ScanUsage = { records: 16_000, keys: 400, open: 400, starts: 11_000 }
/** Lets a share-partition make progress, whatever the others use. */
const GUARANTEED: ScanUsage = { records: 2000, keys: 64, open: 64, starts: 1000 }
const MIB = 1024 * 1024
export const NOTHING: ScanUsage = { records: 0, keys: 0, open: 0, starts: 0 }

/** Returns the room of a node with this budget for the state of clients. */
export function roomOf(budgetBytes: number): ScanUsage {
  const room: Counts = { ...NOTHING }
  for (const name of NAMES) room[name] = (PER_MIB[name] * budgetBytes) / MIB
  return room
}

export class ScanBudget {
  /** In `heavy`, 1 means that the user has taken more than half of its limit. */
  readonly #users = new Map<object, { readonly usage: ScanUsage; readonly heavy: ScanUsage }>()
  readonly #total: Counts = { ...NOTHING }
  readonly #heavy: Counts = { ...NOTHING }
  readonly #room: () => ScanUsage
  readonly #guaranteed: ScanUsage

  constructor(room: () => ScanUsage, guaranteed = GUARANTEED) {
    this.#room = room
    this.#guaranteed = guaranteed
  }

  get sizeBytes(): number {
    return NAMES.reduce((sum, name) => sum + this.#total[name] * BYTES[name], 0)
  }

  /** Records what a share-partition uses now, and returns the most that it may use. */
  update(user: object, usage: ScanUsage): ScanLimits {
    this.release(user)
    const room = this.#room()
    const limits = { ...NOTHING, storedKeys: room.keys - this.#total.keys }
    const heavy: Counts = { ...NOTHING }
    for (const name of NAMES) {
      const part = (room[name] - this.#total[name]) / (2 + this.#heavy[name])
      limits[name] = Math.max(this.#guaranteed[name], Math.floor(part))
      heavy[name] = Number(usage[name] > limits[name] / 2)
      this.#total[name] += usage[name]
      this.#heavy[name] += heavy[name]
    }
    this.#users.set(user, { usage, heavy })
    return limits
  }

  release(user: object): void {
    const known = this.#users.get(user)
    if (known === undefined) return
    this.#users.delete(user)
    for (const name of NAMES) {
      this.#total[name] -= known.usage[name]
      this.#heavy[name] -= known.heavy[name]
    }
  }
}
