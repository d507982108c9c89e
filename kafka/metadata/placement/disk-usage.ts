/**
 * Evens out the bytes on the available nodes by exchanging large replicas for small ones. The
 * numbers of replicas stay as even as they are, both overall and in each topic.
 */
import { countWhile } from '../../../base/sorted.ts'
import type { Layout, PartitionLayout, TopicLayout } from './layout.ts'
import type { Steps } from './spread.ts'

/** Two nodes are even if they differ by less than this share of the mean, or by less than 1 MiB. */
const TOLERANCE = 0.1
const TOLERANCE_BYTES_MIN = 1024 * 1024
/** Exchanging replicas of similar size would copy much and gain little. */
const SIZE_RATIO_MAX = 0.6
/** An exchange may overshoot, provided that it halves the difference between the two nodes. */
const SHIFT_MAX = 0.75
/** A replica that would close less than this share of the difference is not worth a move. */
const SHIFT_MIN = 0.002
/** Limits the search for the small replica of an exchange. */
const PARTNERS_MAX = 16

export function* evenOutBytes(layout: Layout, topics: readonly TopicLayout[]): Steps {
  const { bytes, available } = layout
  const meanBytes = available.reduce((sum, node) => sum + bytes[node]!, 0) / available.length
  if (meanBytes === 0) return
  const toleranceBytes = Math.max(TOLERANCE * meanBytes, TOLERANCE_BYTES_MIN)
  const smallestFirst = topics
    .flatMap(({ partitions }) => partitions)
    .sort((one, other) => one.sizeBytes - other.sizeBytes)
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false
    const held = layout.nodes.map((): PartitionLayout[] => [])
    for (const one of smallestFirst) for (const node of one.replicas) held[node]!.push(one)
    const fullestFirst = [...available].sort((one, other) => bytes[other]! - bytes[one]!)
    for (const from of fullestFirst) {
      for (const to of fullestFirst.toReversed()) {
        if (bytes[from]! - bytes[to]! <= toleranceBytes) continue
        const pair = { layout, from, to, toleranceBytes }
        if (yield* exchange(pair, held[from]!, held[to]!)) hasMoved = true
      }
    }
  }
}

interface Pair {
  readonly layout: Layout
  /** The fuller node. */
  readonly from: number
  readonly to: number
  readonly toleranceBytes: number
}

/** The lists are sorted by size, and may contain replicas that have moved away since. */
function* exchange(
  pair: Pair,
  outgoing: readonly PartitionLayout[],
  incoming: readonly PartitionLayout[],
): Steps<boolean> {
  const { layout, from, to, toleranceBytes } = pair
  const { bytes, totals } = layout
  yield
  const canMove = (one: PartitionLayout, source: number, target: number) =>
    one.replicas.includes(source) && layout.canMoveReplica(one, source, target)
  const isSpare = ({ topic }: PartitionLayout, source: number, target: number) =>
    topic.replicas[source]! > topic.replicas[target]!
  const returnable = incoming.filter((one) => canMove(one, to, from))
  const spare = returnable.filter((one) => isSpare(one, to, from))
  const byTopic = Map.groupBy(returnable, ({ topic }) => topic)
  let hasMoved = false
  for (let at = outgoing.length - 1; at >= 0; at--) {
    if (at % 100 === 0) yield
    const large = outgoing[at]!
    const gapBytes = bytes[from]! - bytes[to]!
    if (gapBytes <= toleranceBytes || large.sizeBytes < SHIFT_MIN * gapBytes) break
    if (!canMove(large, from, to)) continue
    const leastBytes = large.sizeBytes - SHIFT_MAX * gapBytes
    const isFree = isSpare(large, from, to)
    if (!isFree || leastBytes > 0 || totals.replicas[from]! <= totals.replicas[to]!) {
      const fits = (one: PartitionLayout) =>
        canMove(one, to, from) && (one.topic === large.topic || isSpare(one, to, from))
      const range = [leastBytes, SIZE_RATIO_MAX * large.sizeBytes] as const
      const small =
        (isFree ? smallest(spare, range, fits) : undefined) ??
        smallest(byTopic.get(large.topic) ?? [], range, fits)
      if (small === undefined) continue
      layout.moveReplica(small, to, from)
    }
    layout.moveReplica(large, from, to)
    hasMoved = true
  }
  return hasMoved
}

/** Removes and returns the smallest partition that fits and whose size is in the range. */
function smallest(
  sorted: PartitionLayout[],
  [leastBytes, mostBytes]: readonly [number, number],
  fits: (partition: PartitionLayout) => boolean,
): PartitionLayout | undefined {
  const low = countWhile(sorted.length, (at) => sorted[at]!.sizeBytes < leastBytes)
  const end = Math.min(sorted.length, low + PARTNERS_MAX)
  for (let at = low; at < end && sorted[at]!.sizeBytes <= mostBytes; at++) {
    if (fits(sorted[at]!)) return sorted.splice(at, 1)[0]
  }
  return undefined
}
