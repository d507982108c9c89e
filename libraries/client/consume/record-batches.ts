/** Takes the records of a subscription with `for await`. */
import type { BatchReader, ConsumedRecord } from '../fetched-batches.ts'
import type { Claim } from './claim.ts'
import type { Subscription } from './subscription.ts'

/** Limits the decompressed records that are held at a time. */
export const BATCH_BYTES_MAX = 4 * 1024 * 1024

interface BatchesOptions {
  readonly limit: () => number
  readonly isBounded: boolean
  /** Called whenever all the records that were yielded are finished. */
  readonly onTurn?: (() => void) | undefined
}

/**
 * Starts the subscription, and yields records of one partition at a time, at most `limit()` of
 * them. They count as finished when the caller asks for more. It ends, and closes the subscription,
 * when the limit is 0, when `isBounded` and all claims are at their end, or when the caller stops.
 */
export function recordBatches(
  subscription: Subscription,
  options: BatchesOptions,
): AsyncGenerator<ConsumedRecord[], void> {
  return mappedBatches(subscription, options, (reader) => reader.record())
}

/** Like `recordBatches`, but yields what `map` returns for each record, and keeps no record. */
export async function* mappedBatches<T>(
  subscription: Subscription,
  { limit, isBounded, onTurn }: BatchesOptions,
  map: (reader: BatchReader) => T,
): AsyncGenerator<T[], void> {
  let wake = () => {}
  subscription.onChange = () => wake()
  try {
    await subscription.start()
    for (let turn = 0; !subscription.isClosing && limit() > 0; turn++) {
      onTurn?.()
      const { claims } = subscription
      const taken = subscription.isOwner() ? takeFromOne(claims, turn, limit(), map) : undefined
      if (taken !== undefined) {
        const { claim, ticket, records } = taken
        let isFinished = false
        try {
          yield records
          isFinished = true
        } finally {
          claim.end(ticket, isFinished)
        }
      } else if (
        isBounded &&
        !subscription.membership?.isRebalancing &&
        claims.every(({ isAtEnd }) => isAtEnd)
      )
        break
      else {
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
    }
  } finally {
    await subscription.close()
    await subscription.done
  }
}

function takeFromOne<T>(
  claims: readonly Claim[],
  turn: number,
  limit: number,
  map: (reader: BatchReader) => T,
) {
  for (let at = 0; at < claims.length; at++) {
    const claim = claims[(turn + at) % claims.length]!
    let reader = claim.canRead ? claim.next() : undefined
    if (reader === undefined) continue
    const ticket = claim.ticket(reader.offset)
    const records: T[] = []
    for (let sizeBytes = 0; reader !== undefined;) {
      records.push(map(reader))
      sizeBytes += reader.sizeBytes
      reader = records.length < limit && sizeBytes < BATCH_BYTES_MAX ? claim.next() : undefined
    }
    claim.start(ticket)
    return { claim, ticket, records }
  }
  return undefined
}
