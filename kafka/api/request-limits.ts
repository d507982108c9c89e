/**
 * Limits that keep the work for a request proportional to its size. The decoder limits the number
 * of list elements (`REQUEST_ELEMENTS_MAX`). The limits here cover what multiplies that number: a
 * large resource that is listed many times, and a long name with many elements below it.
 */
import { WireError } from '../../base/wire/reader.ts'

/** The number of entries in a request that may repeat an earlier one. */
const REPEATS_MAX = 100

/**
 * Returns an error message if `keys` has too many duplicates. Used by APIs that respond to each
 * duplicate separately, with a result that can be arbitrarily large.
 */
export function excessRepeats(what: string, keys: readonly string[]): string | undefined {
  return repeatsMessage(what, keys.length - new Set(keys).size)
}

export function repeatsMessage(what: string, repeats: number): string | undefined {
  if (repeats <= REPEATS_MAX) return undefined
  return `The request has more than ${REPEATS_MAX} duplicate ${what}; list each one once.`
}

/** Returns a key for each partition in a list of topics. */
export function partitionKeys(
  topics: readonly {
    readonly name: string
    readonly topicId?: string
    readonly partitionIndexes: readonly number[]
  }[],
  prefix = '',
): string[] {
  return topics.flatMap(({ name, topicId = '', partitionIndexes }) =>
    partitionIndexes.map((index) => `${index}/${topicId}/${name}/${prefix}`),
  )
}

/** Enough for 100,000 partitions below a topic name and a group ID of 300 characters each. */
const NAME_CHARACTERS_MAX = 64 * 1024 * 1024
/** V8 hashes longer strings by length alone, so a Set or Map of them takes quadratic time. */
const LONG_NAME_CHARACTERS = 16_000
const LONG_NAMES_MAX = 100
/**
 * Names are checked only if the request has a string longer than this, because the check decodes
 * lazy arrays.
 */
const ORDINARY_NAME_BYTES = 300
/** Fields that hold data, which handlers do not use as keys. */
const NOT_NAMES: ReadonlySet<string> = new Set(['value', 'committedMetadata'])

/**
 * Handlers combine a name with each element below it, in keys, records and error messages. The
 * returned function takes a request or each of its portions. It counts each name once for each such
 * element, and throws WireError if the sum is too large.
 */
export function nameWorkCounter(): (request: unknown, longestTextBytes: number) => void {
  let characters = 0
  let longNames = 0
  const count = (length: number) => {
    characters += length
    if (characters > NAME_CHARACTERS_MAX) {
      throw new WireError(
        `the names of all list elements have more than ${NAME_CHARACTERS_MAX} characters`,
      )
    }
    if (length > LONG_NAME_CHARACTERS && ++longNames > LONG_NAMES_MAX) {
      throw new WireError(
        `more than ${LONG_NAMES_MAX} list elements have names of more than ` +
          `${LONG_NAME_CHARACTERS} characters`,
      )
    }
  }
  const visit = (value: unknown, inherited: number): void => {
    if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) {
      count(inherited + (typeof value === 'string' ? value.length : 0))
      return
    }
    const fields = value as Readonly<Record<string, unknown>>
    let length = inherited
    for (const name in fields) {
      const field = fields[name]
      if (typeof field === 'string' && !NOT_NAMES.has(name)) length += field.length
    }
    count(length)
    for (const name in fields) {
      const field = fields[name]
      if (Array.isArray(field)) for (const element of field) visit(element, length)
    }
  }
  return (request, longestTextBytes) => {
    if (longestTextBytes > ORDINARY_NAME_BYTES) visit(request, 0)
  }
}
