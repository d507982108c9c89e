/** Reads every object of a partition's copy from the store, and checks it. */
import { isDamage } from '../../../base/object-store.ts'
import type { Bucket } from '../bucket.ts'
import type { PartitionCopy } from '../format.ts'
import { StoredLog } from '../stored-log.ts'

export interface VerifyPorts {
  /** May throw to cancel the check. */
  onVerified(sizeBytes: number): void
  onProblem(message: string): void
}

/** Rejects with ObjectStoreError if the store itself fails. */
export async function verifyCopy(bucket: Bucket, copy: PartitionCopy, ports: VerifyPorts) {
  const report = (error: unknown) => {
    if (!isDamage(error)) throw error
    ports.onProblem(error.message)
  }
  for (const [at, { directory, manifest }] of copy.parts.entries()) {
    const log = new StoredLog(bucket, directory, manifest, 'uncached')
    try {
      const next = copy.parts[at + 1]
      if (next !== undefined) {
        const { endOffset } = await log.range()
        const { startOffset } = await new StoredLog(bucket, next.directory, next.manifest).range()
        if (startOffset > endOffset) {
          ports.onProblem(`No object has the offsets ${endOffset} to ${startOffset - 1}`)
        }
      }
      for await (const object of log.objects((one) => one.startOffset < copy.endOffset)) {
        const readAll = async () => {
          for (const entry of (await log.index(object)).blocks) {
            await bucket.pace('fetch', entry.sizeBytes)
            await log.read(object, entry)
            ports.onVerified(entry.sizeBytes)
          }
        }
        await readAll().catch(report)
      }
    } catch (error) {
      report(error)
    }
  }
}
