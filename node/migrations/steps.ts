/** The steps that bring the metadata of any release into the present form. */
import type { Mirror } from '../../base/wire/messages/mirror.ts'
import { levelOfRecords, RECORDS_FEATURE } from '../../kafka/metadata/image/features.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import {
  mirrorOf,
  returnNote,
  returnNoteRecord,
  topicRoles,
} from '../../kafka/metadata/image/mirror.ts'
import type { MetadataRecord } from '../../kafka/metadata/image/records.ts'

export interface Step {
  /** Never reused. Each step has a fixture in chaos-tests/upgrade/migrations. */
  readonly number: number
  /**
   * Returns the records that are still missing, of which any prefix may be committed alone. The
   * oldest supported peer must be able to read them.
   */
  recordsOf(image: MetadataImage): MetadataRecord[]
}

export const STEPS: readonly Step[] = [
  { number: 1, recordsOf: levelSix },
  { number: 2, recordsOf: numberingOfReturnedTopics },
]

/**
 * A cluster that was never finalized can have any lower level of `odradek.version`. Level 6 keeps
 * out the releases before 0.8.0, which would misread what is now written without a check. A
 * registration of such a release does not delay the step, because that node cannot join without
 * being upgraded.
 */
function levelSix(image: MetadataImage): MetadataRecord[] {
  if (levelOfRecords(image) >= 6) return []
  return [{ type: 'FeatureLevelRecord', name: RECORDS_FEATURE, featureLevel: 6 }]
}

/** Release 0.3.0 recorded once for the whole mirror whether `mirror back` renumbers records. */
export type SummarizedMirror = Mirror & { readonly back?: { readonly isRenumbered: boolean } }

function numberingOfReturnedTopics(image: MetadataImage): MetadataRecord[] {
  const mirror: SummarizedMirror | undefined = mirrorOf(image)
  if (mirror?.back?.isRenumbered !== true) return []
  return [...topicRoles(image)]
    .filter(([id, role]) => role === 'returned' && !returnNote(image, id, 'renumbered'))
    .map(([id]) => returnNoteRecord(id, 'renumbered', 'true'))
}
