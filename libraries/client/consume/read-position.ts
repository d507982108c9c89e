/**
 * The text from which a `read` resumes: the start of the topic's ID, and then each partition's next
 * offset in base 36, all separated by dots. A partition whose offset was not known yet has `_` and
 * a time instead, or nothing if it starts at its beginning.
 */
import { UserError } from '../../../base/errors.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { OffsetSpec } from '../options/values.ts'

const RADIX = 36
const ID_LENGTH = 8
const POSITION = /^[\w-]{8}(\.(_?[0-9a-z]{1,10})?)+$/

export interface ReadPosition {
  readonly topicId: string
  /** By partition. */
  readonly places: readonly Exclude<OffsetSpec, 'latest'>[]
}

export function printPosition({ topicId, places }: ReadPosition): string {
  const texts = places.map((place) => {
    if (place === 'earliest') return ''
    return 'offset' in place ? place.offset.toString(RADIX) : `_${place.timeMs.toString(RADIX)}`
  })
  return [topicId.slice(0, ID_LENGTH), ...texts].join('.')
}

/** The text usually comes from a browser. Throws UserError. */
export function parsePosition(text: unknown): ReadPosition {
  if (typeof text !== 'string' || !POSITION.test(text))
    throw new UserError('resume must be the position of an earlier read()')
  const [topicId, ...texts] = text.split('.')
  const places = texts.map((one) => {
    if (one === '') return 'earliest'
    return one.startsWith('_')
      ? { timeMs: Number.parseInt(one.slice(1), RADIX) }
      : { offset: Number.parseInt(one, RADIX) }
  })
  return { topicId: topicId!, places }
}

/** Throws UserError unless the position belongs to this topic. */
export function checkPosition(
  { topicId, places }: ReadPosition,
  topic: { readonly name: string; readonly id: string; readonly partitions: readonly unknown[] },
): void {
  const isUnknown = topic.id === ZERO_UUID || ZERO_UUID.startsWith(topicId)
  if ((isUnknown || topic.id.startsWith(topicId)) && places.length <= topic.partitions.length)
    return
  const text = `the position belongs to another topic, or to an earlier one named ${topic.name}`
  throw new UserError(`${text}; read without resume`, 1, { code: 'conflict' })
}
