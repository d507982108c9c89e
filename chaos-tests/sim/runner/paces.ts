/**
 * A pace is a profile for a run: its length, its load and its fault rate. Each pace finds bugs that
 * the others miss, so a series of seeds mixes them.
 */
const HOUR_MS = 3_600_000

export interface Pace {
  /** Cluster sizes to choose from. */
  readonly nodes: readonly number[]
  readonly safetyMs: readonly [least: number, most: number]
  /**
   * The factor by which the time between faults and the segment lifetime are longer than in the
   * `crowded` pace.
   */
  readonly gapFactor: number
  readonly faultFactor: number
  /** Limits on the approximate total request rate of all clients. Each run picks one of them. */
  readonly requestsPerSecondMax: readonly number[]
  /** Divides the probability of `world.maybe`, so that long runs do not roll too many segments. */
  readonly rarity: number
  readonly topicsMax: number
  /** Maximum number of clients of all kinds. At least one is a producer. */
  readonly clientsMax: number
  /** Maximum number of different fault kinds. */
  readonly kindsMax: number
  /** Probability that a client changes topic configs, including retention. */
  readonly tunerChance: number
  /** Lengthens the scrub interval, because scrubbing every 10 s would dominate a long run. */
  readonly scrubsSeldom: boolean
  /** Whether a simulated operator takes part. See operator-actions.ts. */
  readonly isOperated: boolean
  /** Whether the cluster has tiered topics and backups. See store-steps.ts. */
  readonly hasStore?: boolean
}

/**
 * Many clients and many faults. One run in five has a low request rate, so that sessions expire and
 * groups rebalance between requests. The rest are unthrottled, which finds most bugs faster.
 */
const CROWDED: Pace = {
  nodes: [1, 3, 3, 3, 4, 5],
  safetyMs: [5000, 40_000],
  gapFactor: 1,
  faultFactor: 1,
  requestsPerSecondMax: [20, ...Array<number>(4).fill(Number.POSITIVE_INFINITY)],
  rarity: 1,
  topicsMax: 3,
  clientsMax: Number.POSITIVE_INFINITY,
  kindsMax: Number.POSITIVE_INFINITY,
  tunerChance: 0.25,
  scrubsSeldom: false,
  isOperated: false,
}

const HOURS: Pace = {
  ...CROWDED,
  safetyMs: [HOUR_MS, 8 * HOUR_MS],
  gapFactor: 60,
  faultFactor: 10,
  requestsPerSecondMax: [0.2, 1],
  rarity: 10,
  scrubsSeldom: true,
}

/** Few clients and faults, so that logs may be empty and the cluster may be idle for a while. */
const SMALL: Pace = {
  ...CROWDED,
  safetyMs: [10_000, 30_000],
  requestsPerSecondMax: [5, 20],
  topicsMax: 1,
  clientsMax: 5,
  kindsMax: 3,
  tunerChance: 1,
}

export const PACES = {
  crowded: CROWDED,
  small: SMALL,
  /** Continuous operator actions, with little other activity. */
  operated: {
    ...SMALL,
    nodes: [3, 4, 5, 5],
    kindsMax: 2,
    tunerChance: 0.25,
    isOperated: true,
  },
  /** Tiered topics and backups, with a clone and a rebuilt cluster on the same store. */
  stored: {
    ...SMALL,
    nodes: [1, 3, 3],
    topicsMax: 2,
    clientsMax: 8,
    tunerChance: 0.25,
    hasStore: true,
  },
  /** A long run with a light load, for bugs that depend on elapsed time. */
  hour: { ...HOURS, safetyMs: [HOUR_MS / 6, HOUR_MS] },
  hours: HOURS,
} satisfies Record<string, Pace>

export type PaceName = keyof typeof PACES

export const PACE_NAMES = Object.keys(PACES) as PaceName[]

/** Throws a RangeError for an unknown name. */
export function paceNamed(name: string): PaceName {
  const found = PACE_NAMES.find((known) => known === name)
  if (found === undefined) throw new RangeError(`Unknown pace '${name}'`)
  return found
}

/** Each seed picks its pace from this list. The `hour` runs take nearly half of the CPU time. */
export const MIX: readonly PaceName[] = [
  ...Array<PaceName>(5).fill('crowded'),
  ...Array<PaceName>(4).fill('small'),
  ...Array<PaceName>(3).fill('hour'),
  ...Array<PaceName>(3).fill('operated'),
  ...Array<PaceName>(2).fill('stored'),
]
