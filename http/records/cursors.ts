/**
 * Continuation cursors. A cursor normally holds its own state, so that any node can continue it.
 * One that is too long for a URL is kept in the memory of this node instead.
 */
import type { Random } from '../../base/random.ts'
import { HttpError, invalidRequest } from '../server/errors.ts'
import { FairShares } from '../server/fair-shares.ts'
import type { OffsetRange } from './partition-scan.ts'

const INLINE_LENGTH_MAX = 2000
const STORED_BYTES_MAX = 4 * 1024 * 1024
const STORED_PREFIX = '~'
const ID_BYTES = 16

export interface Cursor {
  readonly topicId: string
  readonly ranges: readonly OffsetRange[]
  /** The partitions whose range could not be determined yet. */
  readonly unresolved: readonly number[]
}

/** Returns a cursor that holds its own state, however long it is. */
export function cursorText({ topicId, ranges, unresolved }: Cursor): string {
  const parts = [
    ...ranges.map(({ partition, fromOffset, toOffset }) => [partition, fromOffset, toOffset]),
    ...unresolved.map((partition) => [partition]),
  ]
  const encoded = parts.map((numbers) => numbers.map((one) => one.toString(36)).join('-'))
  return [topicId, ...encoded].join('.')
}

export class Cursors {
  readonly #random: Pick<Random, 'bytes'>
  readonly #stored = new Map<string, string>()
  readonly #shares = new FairShares({
    unit: 'bytes of cursors',
    total: STORED_BYTES_MAX,
    perAccount: Number.POSITIVE_INFINITY,
    isCache: true,
  })

  constructor(random: Pick<Random, 'bytes'>) {
    this.#random = random
  }

  /** Returns null if nothing is left. */
  encode(cursor: Cursor, account: string): string | null {
    if (cursor.ranges.length + cursor.unresolved.length === 0) return null
    const text = cursorText(cursor)
    if (text.length <= INLINE_LENGTH_MAX) return text
    const id = STORED_PREFIX + this.#random.bytes(ID_BYTES).toString('base64url')
    this.#shares.take(account, () => this.#stored.delete(id), text.length)
    this.#stored.set(id, text)
    return id
  }

  /** Throws HttpError. */
  decode(given: string, expectedTopicId: string): Cursor {
    const text = given.startsWith(STORED_PREFIX) ? this.#stored.get(given) : given
    if (text === undefined) {
      throw new HttpError(410, 'CURSOR_EXPIRED', 'This node no longer has the cursor; start again')
    }
    const [topicId = '', ...encoded] = text.split('.')
    const isValid = (part: string) => /^[0-9a-z]{1,6}((-[0-9a-z]{1,10}){2})?$/.test(part)
    if (encoded.length === 0 || !encoded.every(isValid)) throw invalidRequest('`cursor` is invalid')
    if (topicId !== expectedTopicId) {
      throw new HttpError(410, 'CURSOR_EXPIRED', 'The cursor belongs to another or a deleted topic')
    }
    const parts = encoded.map((part) => part.split('-').map((one) => Number.parseInt(one, 36)))
    return {
      topicId,
      ranges: parts.flatMap(([partition, fromOffset, toOffset]) =>
        toOffset === undefined
          ? []
          : [{ partition: partition!, fromOffset: fromOffset!, toOffset }],
      ),
      unresolved: parts.filter((numbers) => numbers.length === 1).flat(),
    }
  }
}
