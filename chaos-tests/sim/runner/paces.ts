/**
 * What runs are like: how long they last, how much is asked of the cluster meanwhile, and how much
 * fails. Each kind finds what the others do not, so a row of seeds has all of them.
 */
const HOUR_MS = 3_600_000

export interface Pace {
  /** One of these is the size of the cluster. */
  readonly nodes: readonly number[]
  readonly safetyMs: readonly [least: number, most: number]
  /** How much farther faults lie apart, and segments last, than in a crowded run. */
  readonly gapFactor: number
  readonly faultFactor: number
  /** Of all clients together, about: one of these. */
  readonly requestsPerSecondMax: readonly number[]
  /** How much seldomer a rare path is taken than in a short run: one of them ends a segment. */
  readonly rarity: number
  readonly topicsMax: number
  /** Of those that write, read and change the cluster; one of them writes. */
  readonly clientsMax: number
  /** Kinds of faults. */
  readonly kindsMax: number
  /** That somebody changes settings, retention among them. */
  readonly tunerChance: number
  /** To read all again every ten seconds would be most of the work of hours. */
  readonly scrubsSeldom: boolean
  /** Somebody operates the cluster: see operator-actions.ts. */
  readonly isOperated: boolean
}

/**
 * Much of everything. Where clients ask for little, sessions end and groups change between two
 * requests. Not often: of most bugs a run with many requests finds more than it costs more.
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

/** Few of everything: a log may be empty, a leader alone, and nobody ask for a while. */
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
  /** Somebody changes the cluster all the time, and little else happens. */
  operated: {
    ...SMALL,
    nodes: [3, 4, 5, 5],
    kindsMax: 2,
    tunerChance: 0.25,
    isOperated: true,
  },
  /** Little is asked, for long: what comes with time alone. */
  hour: { ...HOURS, safetyMs: [HOUR_MS / 6, HOUR_MS] },
  hours: HOURS,
} satisfies Record<string, Pace>

export type PaceName = keyof typeof PACES

export const PACE_NAMES = Object.keys(PACES) as PaceName[]

/** Throws a RangeError when there is none of that name. */
export function paceNamed(name: string): PaceName {
  const found = PACE_NAMES.find((known) => known === name)
  if (found === undefined) throw new RangeError(`there is no pace '${name}'`)
  return found
}

/** One of these for each seed. Hours are nearly half of the work. */
export const MIX: readonly PaceName[] = [
  ...Array<PaceName>(5).fill('crowded'),
  ...Array<PaceName>(4).fill('small'),
  ...Array<PaceName>(3).fill('hour'),
  ...Array<PaceName>(3).fill('operated'),
]
