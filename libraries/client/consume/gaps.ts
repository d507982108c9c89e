/** Describes the offsets between a reader's position and the place where its log now continues. */
import { OFFSET_OUT_OF_RANGE } from '../../../base/wire/errors.ts'
import { KafkaError } from '../errors.ts'
import type { Truncation } from '../fetcher.ts'

export function describeJump({ topic, partition, fromOffset, toOffset }: Truncation): string {
  const cause = toOffset > fromOffset ? 'were deleted before they were read' : 'are gone'
  const range = `${Math.min(fromOffset, toOffset)} to ${Math.max(fromOffset, toOffset) - 1}`
  return `offsets ${range} of ${topic}-${partition} ${cause}`
}

export function gapError(gap: Truncation, remedy: string): KafkaError {
  const text = `${describeJump(gap)}. To go on without them, ${remedy}`
  return new KafkaError(OFFSET_OUT_OF_RANGE, text, true)
}
