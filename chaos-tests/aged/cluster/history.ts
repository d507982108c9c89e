/** Writes a partition log that looks as if it had been in use for a year. */
import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import {
  BASE_OFFSET_AT,
  LEADER_EPOCH_AT,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { LogShared } from '../../../storage/log/files/shared-resources.ts'
import { DEFAULT_LOG_CONFIG, PartitionLog } from '../../../storage/log/partition-log.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { encodeMarker } from '../../../storage/log/producers/transaction-index.ts'

export const DAY_MS = 86_400_000
export const KEYS = 1000
/** Keeps the generated producer IDs apart from those that the cluster issues. */
const FIRST_PRODUCER_ID = 1_000_000_000
const SYNC_BATCHES = 500

/** Each batch has one record, so the log ends at offset `batches`. */
export interface History {
  readonly batches: number
  readonly valueBytes: number
  readonly segmentBytes: number
  readonly epochs?: number
  /** If set, each record at an even offset is a transaction that the next offset aborts. */
  readonly producers?: number
  /** If true, the markers are as new as the files, like those of a backfill of old records. */
  readonly isBackfill?: boolean
}

/** The timestamps spread evenly over a year that ended three days before `nowMs`. */
export function timestampAt({ batches }: History, offset: number, nowMs: number): number {
  return nowMs - 368 * DAY_MS + Math.floor((365 * DAY_MS * offset) / batches)
}

/** Yields the batches as a leader would send them. */
export function* batchesOf(history: History, nowMs: number): Generator<Buffer> {
  const { batches, epochs = 1, producers = 0 } = history
  const value = Buffer.alloc(history.valueBytes, 'x')
  const perProducer = Math.ceil(batches / 2 / producers)
  for (let offset = 0; offset < batches; offset++) {
    const timestampMs = timestampAt(history, offset, nowMs)
    const records = [{ timestampMs, key: Buffer.from(`${offset % KEYS}`), value }]
    const producerId = FIRST_PRODUCER_ID + Math.floor(offset / 2 / perProducer)
    let batch: Buffer
    if (producers === 0) batch = encodeBatch(records)
    else if (offset % 2 === 0) {
      const baseSequence = (offset / 2) % perProducer
      batch = encodeBatch(records, {
        producerId,
        producerEpoch: 0,
        baseSequence,
        isTransactional: true,
      })
    } else {
      batch = encodeMarker({
        producerId,
        producerEpoch: 0,
        coordinatorEpoch: 0,
        timestampMs: history.isBackfill ? nowMs : timestampMs,
        isAbort: true,
      })
    }
    writeInt64(batch, BASE_OFFSET_AT, offset)
    writeInt32(batch, LEADER_EPOCH_AT, Math.floor((offset * epochs) / batches))
    yield batch
  }
}

/** Writes the history with the product's own log, and leaves an empty active segment. */
export async function writeHistory(
  { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  directory: string,
  history: History,
  nowMs: number,
): Promise<void> {
  const probe = new LogProbe()
  const shared = new LogShared(disk, probe)
  shared.producersExpiredToMs = () => nowMs
  const { segmentBytes } = history
  const config = { ...DEFAULT_LOG_CONFIG, segmentBytes, segmentMs: 1000 * DAY_MS, retentionMs: -1 }
  const log = await PartitionLog.open({
    directory,
    topic: 'aged',
    partition: 0,
    config,
    recoveryPoint: 0,
    logStartOffset: 0,
    isCleanShutdown: true,
    deps: { disk, clock, probe, shared, logger: new SimLogger(() => 0), maybe: () => false },
  })
  for (const batch of batchesOf(history, nowMs)) {
    log.appendAsFollower(batch, 0, batch.length, {
      liveFrom: history.batches,
      epochStarts: [],
      appendTimes: [],
    })
    if (log.logEndOffset % SYNC_BATCHES !== 0) continue
    log.write()
    log.producers.forgetDecided(await log.sync())
  }
  log.write()
  log.updateConfig({ ...config, segmentMs: 1 })
  await log.upkeep.maintain(nowMs, 0)
  await log.close()
}
