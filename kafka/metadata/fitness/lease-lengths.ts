/**
 * A broker declares in its registration the longest lease that it will use (decision 4). Whoever
 * must outwait a lease that another node has granted reads that length, so the nodes' settings may
 * differ. It is stored as a feature that is never finalized.
 */

import { ELECTION_MS } from '../../../base/timings.ts'
import type { FeatureRange } from '../../control.ts'
import { rangeOf } from '../image/features.ts'
import type { BrokerImage, MetadataImage } from '../image/image.ts'

const FEATURE = 'odradek.lease.length'
const MS_PER_LEVEL = 100
/** A feature level is an int16. */
export const LEASE_MS_MAX = 0x7fff * MS_PER_LEVEL

export function leaseFeature(leaseMs: number): FeatureRange {
  const maxVersion = Math.ceil(Math.min(leaseMs, LEASE_MS_MAX) / MS_PER_LEVEL)
  return { name: FEATURE, minVersion: 0, maxVersion }
}

/** `assumedMs` applies to a stored registration that declares no length. */
function leaseMsOf(broker: BrokerImage, assumedMs: number): number {
  return rangeOf(broker, FEATURE)[1] * MS_PER_LEVEL || assumedMs
}

/** A grantor limits a lease to its own length. */
export function grantableLeaseMs(image: MetadataImage, to: BrokerImage, assumedMs: number): number {
  const limitsMs = [...image.brokers.values()].map((grantor) =>
    grantor.id === to.id ? ELECTION_MS : leaseMsOf(grantor, assumedMs),
  )
  return Math.min(leaseMsOf(to, assumedMs), Math.max(...limitsMs))
}

export function longestLeaseMs({ brokers }: MetadataImage, assumedMs: number): number {
  return Math.max(assumedMs, ...[...brokers.values()].map((one) => leaseMsOf(one, assumedMs)))
}
