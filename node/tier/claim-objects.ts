/** The objects with which a cluster claims its directory in the store, and what they prove. */
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import { claimOf, type Stamp, type StoreClaim } from '../../kafka/metadata/tier/store-claim.ts'
import type { Bucket } from '../../storage/tier/bucket.ts'

/** The key of a renewal has all of its information, so one list request finds all writers. */
export interface Renewal extends Stamp {
  readonly storeId: string
}

export const renewalKey = (namespace: string, { storeId, sequence, writerId }: Renewal): string =>
  `${namespace}/writers/${storeId}-${sequence}-${writerId}`

/** A cluster with tiered records but no claim yet recognizes its store by this object. */
export const markerKey = (namespace: string): string => `${namespace}/cluster`

export async function listRenewals(bucket: Bucket, namespace: string): Promise<Renewal[]> {
  const renewals: Renewal[] = []
  for await (const key of bucket.list(`${namespace}/writers/`)) {
    const [, storeId, sequence, writerId] = /\/([0-9a-f]+)-(\d+)-([0-9a-f]+)$/.exec(key) ?? []
    if (storeId && writerId) renewals.push({ storeId, sequence: Number(sequence), writerId })
  }
  return renewals
}

export type StoredClaim = Pick<StoreClaim, 'storeId' | 'storedSequence' | 'storedWriterId'>

/** False for another store, and for an older copy, even if another cluster has used that since. */
export const showsClaim = (renewals: readonly Renewal[], claim: StoredClaim): boolean =>
  renewals.some(
    ({ storeId, writerId, sequence }) =>
      storeId === claim.storeId &&
      writerId === claim.storedWriterId &&
      sequence >= claim.storedSequence,
  )

/** The brokers that have yet to prove that they see the claimed store. */
export function unprovenBrokers(image: MetadataImage, claim = claimOf(image)): number[] {
  return [...image.brokers.keys()].filter((id) => claim?.witnesses[id] === undefined)
}

/** Whether the broker has found a renewal since it started, when its store may have changed. */
export function isProvenBroker(image: MetadataImage, id: number, brokerEpoch: number): boolean {
  return claimOf(image)?.witnesses[id] === brokerEpoch
}

export function hasTieredRecords({ topics }: MetadataImage): boolean {
  for (const { partitions } of topics.values()) {
    if (partitions.some(({ tier }) => tier?.range.manifest)) return true
  }
  return false
}

/** Topic IDs are random, so only this cluster or a copy of it can have written for a known one. */
export const knowsTopic = (image: MetadataImage, topicId: string): boolean =>
  image.topicNames.has(topicId) || image.deletedTopicIds.includes(topicId)
