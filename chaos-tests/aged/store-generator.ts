/** Writes the tier of a partition that has been backed up daily. Each object has one record. */
import type { Clock } from '../../base/clock.ts'
import { crc32c } from '../../base/crc32c.ts'
import { missingObject, type ObjectPage, type ObjectStore } from '../../base/object-store.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { SimRandom } from '../../base/sim/random.ts'
import {
  BASE_OFFSET_AT,
  LEADER_EPOCH_AT,
  writeInt32,
  writeInt64,
} from '../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { Bucket } from '../../storage/tier/bucket.ts'
import { emptyRange, historyOf, newName, type StoredRange } from '../../storage/tier/format.ts'
import { type NewObject, StoredLog } from '../../storage/tier/stored-log.ts'

export const DAY_MS = 86_400_000

export interface TierHistory {
  readonly objects: number
  readonly days: number
  readonly nowMs: number
}

/** The timestamps spread evenly over the days before `nowMs`. */
export const timestampOf = ({ objects, days, nowMs }: TierHistory, offset: number): number =>
  nowMs - Math.ceil(days * DAY_MS * (1 - offset / objects))

/** Responds without a delay, and lists everything in one page, as a large directory does. */
export class MemoryStore implements ObjectStore {
  readonly name = 'memory'
  readonly objects = new Map<string, Buffer>()

  async put(key: string, bytes: Buffer): Promise<void> {
    this.objects.set(key, bytes)
  }

  /** Every generated object has one block, so a range is always the whole object. */
  async get(key: string): Promise<Buffer> {
    const bytes = this.objects.get(key)
    if (bytes === undefined) throw missingObject(this.name, key)
    return Buffer.from(bytes)
  }

  async list(prefix: string): Promise<ObjectPage> {
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix))
    return { keys: keys.sort(), next: undefined }
  }

  async delete(key: string): Promise<void> {
    this.objects.delete(key)
  }

  close(): void {}
}

export function bucketOf(store: ObjectStore, clock: Clock): Bucket {
  return new Bucket({
    store,
    clock,
    prefix: '',
    random: new SimRandom(1),
    logger: new SimLogger(() => 0),
    rateOf: () => Number.MAX_SAFE_INTEGER,
    appendedBytes: () => 0,
  })
}

/** Returns the tier's range at the end of each day. */
export async function writeTier(
  bucket: Bucket,
  directory: string,
  history: TierHistory,
): Promise<StoredRange[]> {
  const writer = { leaderEpoch: 0, version: 0, history: historyOf('') }
  const ranges: StoredRange[] = []
  let range = emptyRange(0)
  for (let day = 1; day <= history.days; day++) {
    const stored = new StoredLog(bucket, directory, range.manifest)
    const added: NewObject[] = []
    for (let offset = range.endOffset; offset < (history.objects * day) / history.days; offset++) {
      const timestampMs = timestampOf(history, offset)
      const batch = encodeBatch([{ timestampMs, key: null, value: Buffer.from(`${offset}`) }])
      writeInt64(batch, BASE_OFFSET_AT, offset)
      writeInt32(batch, LEADER_EPOCH_AT, 0)
      const extent = {
        startOffset: offset,
        endOffset: offset + 1,
        sizeBytes: batch.length,
        maxTimestampMs: timestampMs,
      }
      const name = newName(offset, writer, bucket.random)
      const blocks = [{ ...extent, position: 0, crc: crc32c(batch) }]
      await stored.write(name, batch, { blocks, aborted: [] })
      added.push({ span: { name, ...extent }, epochs: [{ epoch: 0, startOffset: offset }] })
    }
    if (added.length > 0) range = await stored.rewrite({ writer, earliestOffset: 0, added })
    ranges.push(range)
  }
  return ranges
}
