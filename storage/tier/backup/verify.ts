/** Reads every object of a partition's copy from the store, and checks it. */
import { isObjectError } from '../../../base/object-store.ts'
import type { Bucket } from '../bucket.ts'
import type { PartitionCopy } from '../format.ts'
import { StoredLog } from '../stored-log.ts'

export interface VerifyPorts {
  /** May throw to cancel the check. */
  onVerified(sizeBytes: number): void
  /** `offset` is one of the offsets that cannot be read. */
  onProblem(message: string, offset: number): void
}

/** Rejects with ObjectStoreError if the store itself fails. */
export async function verifyCopy(bucket: Bucket, copy: PartitionCopy, ports: VerifyPorts) {
  let offset = copy.earliestOffset
  const report = (error: unknown) => {
    if (!isObjectError(error)) throw error
    ports.onProblem(error.message, offset)
  }
  for (const [at, { directory, manifest }] of copy.parts.entries()) {
    const log = new StoredLog(bucket, directory, manifest, 'uncached')
    try {
      const next = copy.parts[at + 1]
      if (next !== undefined) {
        const { endOffset } = await log.range()
        const { startOffset } = await new StoredLog(bucket, next.directory, next.manifest).range()
        if (startOffset > endOffset) {
          ports.onProblem(`No object has the offsets ${endOffset} to ${startOffset - 1}`, endOffset)
        }
      }
      for await (const object of log.objects((one) => one.startOffset < copy.endOffset)) {
        const readAll = async () => {
          for (const entry of (await log.index(object)).blocks) {
            offset = Math.max(offset, entry.startOffset)
            await bucket.pace('fetch', entry.sizeBytes)
            await log.read(object, entry)
            ports.onVerified(entry.sizeBytes)
          }
        }
        await readAll().catch(report)
        offset = Math.max(offset, object.endOffset)
      }
    } catch (error) {
      report(error)
    }
  }
}
