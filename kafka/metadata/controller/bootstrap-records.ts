/** The bootstrap records of a new cluster: its ID, its features and the settings they require. */
import type { Random } from '../../../base/random.ts'
import type { Founding } from '../../../raft/election.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { FIRST_FEATURES } from '../image/features.ts'
import { overridesOf, parseConfigKey, RESOURCE } from '../image/image.ts'
import { type MetadataRecord, noOpRecord } from '../image/records.ts'
import type { View } from './decision.ts'

/** `clusterId` comes from this node's settings or directories. If undefined, one is generated. */
export function bootstrapRecords(
  view: View,
  clusterId: string | undefined,
  random: Random,
): MetadataRecord[] {
  const { image } = view
  const records: MetadataRecord[] = []
  if (image.clusterId === undefined) {
    records.push(noOpRecord({ clusterId: clusterId ?? newUuid(random) }))
  }
  if (image.features.size === 0) {
    for (const [name, featureLevel] of FIRST_FEATURES) {
      records.push({ type: 'FeatureLevelRecord', name, featureLevel })
    }
    for (const record of minIsrRecords(view)) records.push(record)
  }
  return records
}

/** Error message for a node that belonged to a cluster but has lost its metadata log. */
export const LOST_METADATA =
  'this node was part of a cluster, but none of its directories contains the metadata log. ' +
  'Restore the disk with __cluster_metadata-0, start other nodes that have the log, or use ' +
  'empty directories to create a new cluster'

/**
 * Returns a message that names the voters that keep a node without metadata from bootstrapping a
 * cluster, and tells the operator what to do.
 */
export function bootstrapBlockedMessage({ silentIds, informedIds }: Founding): string {
  const list = (ids: readonly number[]) => `node${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`
  if (informedIds.length > 0) {
    return (
      `this node has no metadata, but other voters do (${list(informedIds)}). It will join ` +
      'once a majority of the voters with metadata is running; if that majority is ' +
      'permanently lost, see odradek cluster recover'
    )
  }
  if (silentIds.length > 0) {
    return (
      'this node has no metadata, and a new cluster is created only once all nodes in ' +
      `controller.quorum.voters report that they have none: start ${list(silentIds)}, or ` +
      'remove them from the setting on every node'
    )
  }
  return 'no voter has metadata, so they are about to create a new cluster'
}

export const MIN_ISR_SETTING = 'min.insync.replicas'

/**
 * With ELR (KIP-966), the controller and all leaders must agree on `min.insync.replicas`. Returns
 * records that set it cluster-wide, overriding configuration files, and remove per-broker values.
 */
export function minIsrRecords({ image, settings }: View): MetadataRecord[] {
  const records: MetadataRecord[] = []
  const config = (resourceName: string, value: string | null) => {
    const resourceType = RESOURCE.broker
    const name = MIN_ISR_SETTING
    records.push({ type: 'ConfigRecord', resourceType, resourceName, name, value })
  }
  if (!overridesOf(image, RESOURCE.broker, '').has(MIN_ISR_SETTING)) {
    config('', String(settings.number(MIN_ISR_SETTING)))
  }
  for (const [key, overrides] of image.configs.entries()) {
    const { type, name } = parseConfigKey(key)
    if (type === RESOURCE.broker && name !== '' && overrides.has(MIN_ISR_SETTING))
      config(name, null)
  }
  return records
}
