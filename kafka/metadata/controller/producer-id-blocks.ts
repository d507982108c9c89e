/** Allocates producer IDs to brokers in blocks (KIP-730). */
import { assert } from '../../../base/assert.ts'
import { NONE, STALE_BROKER_EPOCH } from '../../../base/wire/errors.ts'
import type {
  AllocateProducerIdsRequest,
  AllocateProducerIdsResponse,
} from '../../../base/wire/messages/67-allocate-producer-ids.ts'
import type { MetadataRecord } from '../image/records.ts'
import type { Decision, View } from './decision.ts'

/** Number of producer IDs in a block, as in Kafka. */
export const PRODUCER_ID_BLOCK = 1000

/** Allocates the next block. No block is ever allocated twice. */
export function decideAllocation(
  { image }: View,
  { brokerId, brokerEpoch }: AllocateProducerIdsRequest,
): Decision<AllocateProducerIdsResponse> {
  if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) {
    const errorCode = STALE_BROKER_EPOCH
    return { records: [], result: { errorCode, producerIdStart: -1, producerIdLen: 0 } }
  }
  const first = image.nextProducerId
  const nextProducerId = first + PRODUCER_ID_BLOCK
  assert(Number.isSafeInteger(nextProducerId), 'producer IDs are exhausted')
  const record: MetadataRecord = {
    type: 'ProducerIdsRecord',
    brokerId,
    brokerEpoch,
    nextProducerId,
  }
  return {
    records: [record],
    result: { errorCode: NONE, producerIdStart: first, producerIdLen: PRODUCER_ID_BLOCK },
  }
}
