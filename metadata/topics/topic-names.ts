/** Validates topic names. */
import { INVALID_REQUEST, INVALID_TOPIC_EXCEPTION } from '../../wire/errors.ts'
import { normalizeTopicName } from '../image/image.ts'
import type { Refusal } from './topic-plan.ts'

const NAME_LENGTH_MAX = 249
const METADATA_TOPIC = '__cluster_metadata'

/** Coordinator topics. The partition that holds a key's state depends on the partition count. */
export const INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
])

/** Validates a name on its own, without checking for collisions. */
export function checkTopicName(name: string): Refusal | undefined {
  if (name === METADATA_TOPIC) {
    const message = `${METADATA_TOPIC} is the cluster's own.`
    return { error: INVALID_REQUEST, message }
  }
  const fault = nameFault(name)
  if (fault === undefined) return undefined
  return { error: INVALID_TOPIC_EXCEPTION, message: `No topic can be called that: ${fault}` }
}

function nameFault(name: string): string | undefined {
  if (name === '') return 'a topic needs a name'
  if (name === '.' || name === '..') return `'${name}' means a directory`
  if (name.length > NAME_LENGTH_MAX) {
    return `'${name}' has more than ${NAME_LENGTH_MAX} characters`
  }
  if (/^[a-zA-Z0-9._-]+$/.test(name)) return undefined
  return `'${name}' may have letters and digits of ASCII, '.', '_' and '-', and nothing else`
}

/** Rejects names that would collide in metrics, where '.' is written as '_'. */
export function checkCollision(
  name: string,
  existing: (normalized: string) => string | undefined,
): Refusal | undefined {
  const other = existing(normalizeTopicName(name))
  if (other === undefined) return undefined
  const message = `'${name}' can not be told from ${other} where '.' is written as '_'`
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

  check(name: string): Refusal | undefined {
    const other = this.#names.get(name.toLowerCase())
    if (other === undefined) return undefined
    const message = `'${name}' and ${other} differ in letter case only, which the disk here ignores`
    return { error: INVALID_TOPIC_EXCEPTION, message }
  }
}
