/** Handles UpdateFeatures (KIP-584) atomically. Every registered node must support each level. */

import { INVALID_REQUEST, INVALID_UPDATE_VERSION, NONE } from '../../../base/wire/errors.ts'
import {
  SAFE_DOWNGRADE,
  UNSAFE_DOWNGRADE,
  UPGRADE,
  type UpdateFeaturesRequest,
  type UpdateFeaturesResponse,
} from '../../../base/wire/messages/57-update-features.ts'
import type { Refused } from '../../config/alter.ts'
import { replay } from '../image/apply.ts'
import {
  ELR_FEATURE,
  KRAFT_FEATURE,
  RECORDS_FEATURE,
  rangeOf,
  SUPPORTED_FEATURES,
} from '../image/features.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import { nextRepairs } from '../partitions/leadership.ts'
import { minIsrRecords } from './bootstrap-records.ts'
import type { Decision, View } from './decision.ts'

type Update = UpdateFeaturesRequest['featureUpdates'][number]

export function decideUpdateFeatures(
  view: View,
  request: UpdateFeaturesRequest,
): Decision<UpdateFeaturesResponse> {
  const { image } = view
  const updates = [...request.featureUpdates]
  const seen = new Set<string>()
  for (const update of updates) {
    const rejection = seen.has(update.feature)
      ? {
          error: INVALID_REQUEST,
          message: `Feature ${update.feature} appears more than once in the request.`,
        }
      : validateUpdate(update, image)
    if (rejection !== undefined)
      return { records: [], result: errorResponse(updates, update, rejection) }
    seen.add(update.feature)
  }
  const records: MetadataRecord[] = updates
    .filter(({ feature, maxVersionLevel }) => levelOf(image, feature) !== maxVersionLevel)
    .map(({ feature, maxVersionLevel }) => ({
      type: 'FeatureLevelRecord',
      name: feature,
      featureLevel: maxVersionLevel,
    }))
  const results = updates.map(({ feature }) => ({ feature, errorCode: NONE, errorMessage: null }))
  const result = { errorCode: NONE, errorMessage: null, results }
  if (request.validateOnly || records.length === 0) return { records: [], result }
  const isElrNew = updates.some(
    ({ feature, maxVersionLevel }) =>
      feature === ELR_FEATURE && maxVersionLevel > 0 && levelOf(image, feature) === 0,
  )
  if (isElrNew) for (const record of minIsrRecords(view)) records.push(record)
  // Enabling or disabling the ELR feature changes the ELRs of existing partitions.
  const offset = view.nextOffset + records.length
  const after = replay(image, records, offset, Math.max(image.epoch, 0)).image
  for (const record of nextRepairs(new ClusterRules(after, view.settings))) records.push(record)
  return { records, result }
}

function levelOf(image: MetadataImage, name: string): number {
  return name === KRAFT_FEATURE.name ? KRAFT_FEATURE.maxVersion : (image.features.get(name) ?? 0)
}

function validateUpdate(update: Update, image: MetadataImage): Refused | undefined {
  const { feature, maxVersionLevel: level, upgradeType } = update
  const invalid = (message: string) => ({
    error: INVALID_UPDATE_VERSION,
    message: `Invalid update version ${level} for feature ${feature}. ${message}`,
  })
  if (![UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].includes(upgradeType)) {
    return { error: INVALID_REQUEST, message: `Unknown upgrade type ${upgradeType}.` }
  }
  const own = [...SUPPORTED_FEATURES, KRAFT_FEATURE].find(({ name }) => name === feature)
  if (own === undefined) return invalid('The controller does not support this feature.')
  if (level < own.minVersion || level > own.maxVersion) {
    return invalid(`The controller supports versions ${own.minVersion} to ${own.maxVersion} of it.`)
  }
  if (own === KRAFT_FEATURE) {
    if (level === own.maxVersion) return undefined
    return invalid('This feature cannot be downgraded, because the metadata log stores the voters.')
  }
  for (const broker of image.brokers.values()) {
    const [min, max] = rangeOf(broker, feature)
    if (level < min || level > max) {
      return invalid(`Broker ${broker.id} only supports versions ${min} to ${max}.`)
    }
  }
  const current = levelOf(image, feature)
  if (level >= current) return undefined
  if (upgradeType !== UPGRADE && !RECORD_FORMAT_FEATURES.has(feature)) return undefined
  const message =
    upgradeType === UPGRADE
      ? 'Cannot downgrade the version of this feature without setting the upgrade type to ' +
        'either safe or unsafe downgrade.'
      : 'This feature cannot be downgraded, because metadata records would be lost.'
  return invalid(message)
}

/**
 * These features are never downgraded, because the metadata log may already hold records in the
 * newer format. Kafka also rejects unsafe downgrades.
 */
const RECORD_FORMAT_FEATURES: ReadonlySet<string> = new Set(['metadata.version', RECORDS_FEATURE])

/** The request is atomic, so the first error becomes the top-level error. */
function errorResponse(
  updates: readonly Update[],
  invalid: Update,
  { error, message }: Refused,
): UpdateFeaturesResponse {
  return {
    errorCode: error,
    errorMessage: message,
    results: updates.map(({ feature }) => ({
      feature,
      errorCode: feature === invalid.feature ? error : NONE,
      errorMessage: feature === invalid.feature ? message : null,
    })),
  }
}
