/** Validates topic names. */

import { INVALID_REQUEST, INVALID_TOPIC_EXCEPTION } from '../../../base/wire/errors.ts'
import { TOPIC_LENGTH_MAX } from '../../../base/wire/topic-names.ts'
import type { Refused } from '../../config/alter.ts'
import { normalizeTopicName } from '../image/image.ts'

const METADATA_TOPIC = '__cluster_metadata'

/** Validates a name on its own, without checking for collisions. */
export function checkTopicName(name: string): Refused | undefined {
  if (name === METADATA_TOPIC) {
    const message = `Creation of internal topic ${METADATA_TOPIC} is prohibited.`
    return { error: INVALID_REQUEST, message }
  }
  const problem = nameProblem(name)
  if (problem === undefined) return undefined
  return { error: INVALID_TOPIC_EXCEPTION, message: `Topic name is invalid: ${problem}` }
}

function nameProblem(name: string): string | undefined {
  if (name === '') return 'the empty string is not allowed'
  if (name === '.' || name === '..') return `'${name}' is not allowed`
  if (name.length > TOPIC_LENGTH_MAX) {
    return `the length of '${name}' is longer than the max allowed length ${TOPIC_LENGTH_MAX}`
  }
  if (/^[a-zA-Z0-9._-]+$/.test(name)) return undefined
  return (
    `'${name}' contains one or more characters other than ` +
    "ASCII alphanumerics, '.', '_' and '-'"
  )
}

/** Rejects names that would collide in metrics, where '.' is written as '_'. */
export function checkCollision(
  name: string,
  existing: (normalized: string) => string | undefined,
): Refused | undefined {
  const other = existing(normalizeTopicName(name))
  if (other === undefined) return undefined
  const message =
    `Topic '${name}' collides with existing topic: ${other} ('.' and '_' are the same in ` +
    'metric names)'
  return { error: INVALID_TOPIC_EXCEPTION, message }
}

/** Detects topic names that would collide on a case-insensitive file system. */
export class LowerCaseNames {
  readonly #names = new Map([[METADATA_TOPIC, METADATA_TOPIC]])

  constructor(names: Iterable<string>) {
    for (const name of names) this.add(name)
  }

  add(name: string): void {
    this.#names.set(name.toLowerCase(), name)
  }

  check(name: string): Refused | undefined {
    const other = this.#names.get(name.toLowerCase())
    if (other === undefined) return undefined
    const message =
      `Topic '${name}' collides with existing topic: ${other} ` +
      '(the file system is case-insensitive)'
    return { error: INVALID_TOPIC_EXCEPTION, message }
  }
}
