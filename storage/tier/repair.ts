/** Uploads the objects of a tier or of a backup again, while the leader's log has their records. */
import { isObjectError } from '../../base/object-store.ts'
import type { Extent } from './format.ts'
import type { Scrubber } from './scrubber.ts'
import type { StoredLog } from './stored-log.ts'
import type { TieringDeps } from './tiering.ts'
import { type Term, uploadObjectAgain } from './upload.ts'

export type RepairDeps = Pick<TieringDeps, 'bucket' | 'logger' | 'uploads' | 'checkStore'>

/**
 * The objects keep their names, so this also repairs the backups that share them. The log must
 * continue the stored range.
 */
export async function uploadAgain(
  { bucket, uploads, checkStore }: RepairDeps,
  term: Term,
  stored: StoredLog,
  isWanted: (extent: Extent) => boolean,
  onUploaded: (sizeBytes: number) => void,
): Promise<void> {
  const isLocal = (one: Extent) => one.endOffset > term.log.logStartOffset && isWanted(one)
  for await (const span of stored.objects(isLocal)) {
    await checkStore()
    const upload = () => uploadObjectAgain(bucket, term, stored.directory, span)
    if (await uploads.run(upload)) onUploaded(span.sizeBytes)
  }
}

/** Repairs the damage that the scrubber knows. Returns true if there is less of it afterwards. */
export async function repair(deps: RepairDeps, term: Term, scrubber: Scrubber): Promise<boolean> {
  const { topic, index: partition } = term
  const { damages } = scrubber
  for (const { offset, message } of damages) {
    const holds = (one: Extent) => one.startOffset <= offset && offset < one.endOffset
    let isUploaded = false
    await uploadAgain(deps, term, scrubber.storedLog(), holds, () => {
      isUploaded = true
      deps.logger.warn('Uploaded an object that could not be read again from the local log', {
        event: 'tier.object_repaired',
        topic,
        partition,
        offset,
        error: message,
      })
    }).catch((error: unknown) => {
      if (!isObjectError(error)) throw error // Otherwise the damage stays, and is reported.
    })
    if (isUploaded) await scrubber.scrub(offset)
  }
  return scrubber.damages.length < damages.length
}
