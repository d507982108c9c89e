/** Validates the acknowledgements of a request, and converts them to ranges of one type each. */

import { INVALID_REQUEST } from '../../../../base/wire/errors.ts'
import type { AcknowledgementBatch } from '../../../../base/wire/messages/shared-fields.ts'
import type { Failure } from '../../../api/spec.ts'
import { areOrdered, sizeOf } from '../state-batches.ts'

/** Indexed by the type's code in requests. A gap is an offset for which there is no record. */
const TYPES = ['gap', 'accept', 'release', 'reject', 'renew'] as const

export interface Acknowledgement {
  readonly firstOffset: number
  lastOffset: number
  readonly type: (typeof TYPES)[number]
  /** For a release, the wait that replaces the group's backoff. */
  readonly delayMs?: number | undefined
  /** For a release, whether the delivery does not count. */
  readonly isPostponed?: boolean
  /** For a release, whether the member knows of no lock in the range, and gives up any it has. */
  readonly isDisowned?: boolean
  /** For an accept, whether the records have failed. The metrics then count them as rejected. */
  readonly isFailed?: boolean
}

/** `allowsRenewal` is the request's `isRenewAck` (KIP-1222). */
export function parseAcknowledgements(
  batches: readonly AcknowledgementBatch[],
  allowsRenewal: boolean,
): Acknowledgement[] | Failure {
  const invalid = (message: string) => ({ errorCode: INVALID_REQUEST, message })
  if (!areOrdered(batches)) {
    return invalid('Acknowledgement batches must be in ascending order and must not overlap.')
  }
  const parsed: Acknowledgement[] = []
  for (const batch of batches) {
    const count = batch.acknowledgeTypes.length
    if (count !== 1 && count !== sizeOf(batch)) {
      return invalid('An acknowledgement batch must have one type, or one type for each offset.')
    }
    const { releaseDelayMs, isPostponed, isDisowned, isFailed } = batch
    const delayMs = releaseDelayMs < 0 ? undefined : releaseDelayMs
    let firstOffset = batch.firstOffset
    for (const code of batch.acknowledgeTypes) {
      const type = TYPES[code]
      if (type === undefined) return invalid(`Unknown acknowledgement type ${code}.`)
      if (type === 'renew' && !allowsRenewal) {
        return invalid('A request that renews locks must set IsRenewAck.')
      }
      if (isDisowned && type !== 'release') return invalid('Only a release can disown records.')
      const lastOffset = count === 1 ? batch.lastOffset : firstOffset
      const last = parsed.at(-1)
      const isAlike =
        last?.type === type &&
        last.delayMs === delayMs &&
        last.isPostponed === isPostponed &&
        last.isDisowned === isDisowned &&
        last.isFailed === isFailed
      if (isAlike && last.lastOffset === firstOffset - 1) last.lastOffset = lastOffset
      else
        parsed.push({ firstOffset, lastOffset, type, delayMs, isPostponed, isDisowned, isFailed })
      firstOffset++
    }
  }
  return parsed
}
