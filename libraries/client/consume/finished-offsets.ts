/**
 * The records past a committed offset that have already been handled (decision 36). The commit's
 * metadata lists them, so that the partition's next owner can skip them. The list is valid only for
 * the topic ID and the offset that it names.
 */
import { jsonIn, wordOf } from '../group/metadata-json.ts'
import { withoutFraction } from '../migrations/numeric-json.ts'

export type OffsetRange = readonly [from: number, to: number]

export interface FinishedOffsets {
  /** In ascending order. A range excludes its end. */
  readonly ranges: readonly OffsetRange[]
  /** A record of a later leader epoch was written after a truncation, and is not finished. */
  readonly epoch: number
}

/** Kafka's default `offset.metadata.max.bytes`. */
const METADATA_BYTES_MAX = 4096
const PREFIX = 'odradek.finished='

/** Extends the metadata of `FirstCounts`. Returns undefined if the list does not fit. */
export function withFinished(
  metadata: string,
  topicId: string,
  offset: number,
  { ranges, epoch }: FinishedOffsets,
): string | undefined {
  const lengths = ranges.flat().map((bound, at, bounds) => bound - (bounds[at - 1] ?? offset))
  const list = PREFIX + wordOf(JSON.stringify([topicId, offset, epoch, ...lengths]))
  const whole = metadata === '' ? list : `${metadata} ${list}`
  return whole.length <= METADATA_BYTES_MAX ? whole : undefined
}

export function finishedIn(
  metadata: string,
  topicId: string | undefined,
  offset: number,
): FinishedOffsets | undefined {
  const last = withoutFraction(metadata).split(' ').at(-1)!
  const list = last.startsWith(PREFIX) ? jsonIn(last.slice(PREFIX.length)) : undefined
  if (!Array.isArray(list) || list[0] !== topicId || list[1] !== offset) return undefined
  const [epoch, ...lengths] = list.slice(2) as [number, ...number[]]
  const ranges: OffsetRange[] = []
  for (let at = 0; at < lengths.length; at += 2) {
    const from = (ranges.at(-1)?.[1] ?? offset) + lengths[at]!
    ranges.push([from, from + lengths[at + 1]!])
  }
  return { ranges, epoch }
}
