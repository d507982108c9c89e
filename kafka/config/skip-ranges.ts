/**
 * The topic setting that lists corrupt offset ranges to skip when no replica has an intact copy.
 */

import type { CorruptRange } from '../../storage/log/segment/corrupt-ranges.ts'
import type { Validator } from './definition.ts'

export const SKIP_RANGES = 'corrupt.skip.ranges'

/** Parses `PARTITION:FIRST-LAST`, where both offsets are included. */
export function parseSkipRange(text: string): (CorruptRange & { partition: number }) | undefined {
  const match = /^(\d{1,9}):(\d{1,15})-(\d{1,15})$/.exec(text)
  if (match === null || Number(match[2]) > Number(match[3])) return undefined
  const partition = Number(match[1])
  return { partition, fromOffset: Number(match[2]), toOffset: Number(match[3]) + 1 }
}

export function rangesByPartition(texts: readonly string[]): Map<number, CorruptRange[]> {
  const ranges = texts.flatMap((text) => parseSkipRange(text) ?? [])
  return Map.groupBy(ranges, ({ partition }) => partition)
}

export const skipRanges: Validator = {
  describe: () => '[partition]:[firstOffset]-[lastOffset],...',
  check(name, value) {
    if (!Array.isArray(value)) return `${name} must not be null.`
    const invalid = value.find((text: string) => parseSkipRange(text) === undefined)
    if (invalid === undefined) return undefined
    return `${name} must be a list of PARTITION:FIRST-LAST, such as 0:240-259, not '${invalid}'.`
  },
}
