import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { SimDisk } from '../../base/sim/disk.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { assertCovered, SEED, seeds } from '../../base/testing/test-run.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { loadLog } from '../../kafka/coordinator/load.ts'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { AppendOutcome } from '../../storage/log/partition-log.ts'
import { LogStore } from '../../storage/log/store/store.ts'
import { isEmptyFrom, readBatches } from './coordinator-log.ts'
import { TableModel } from './testing/table-model.ts'

const SEEDS = seeds(12)
const LIVES = 10
/** Seeds that have found bugs in the tables or in the model. */
const ONCE_FAILED: readonly number[] = []
/** Cases that the histories must reach for the test to be meaningful. */
const REACHED = ['loads', 'topic', 'start', 'history', 'compacted', 'damaged', 'storage']

describe('node/coordination/coordinator-tables', () => {
  it(`loads the same state as a full replay in ${SEEDS.length} random histories`, async () => {
    const reached = new Map<string, number>()
    for (const seed of [...ONCE_FAILED, ...SEEDS]) {
      const model = new TableModel(seed)
      try {
        await model.run(LIVES)
      } catch (error) {
        const history = model.trace.slice(-40).join('\n')
        const message = error instanceof Error ? error.message : String(error)
        throw new Error(`seed ${seed}: ${message}\n${history}`, { cause: error })
      }
      for (const [name, count] of model.reached) {
        reached.set(name, (reached.get(name) ?? 0) + count)
      }
    }
    for (const name of REACHED) assertCovered((reached.get(name) ?? 0) > 0, `${name} was reached`)
  })

  it('finishes a load when compaction removed records whose successors were lost', async () => {
    const scheduler = new Scheduler()
    const clock = new SimClock(scheduler)
    const random = new SimRandom(SEED)
    const disk = new SimDisk({ random, scheduler })
    const deps = { disk, clock, random, logger: SILENT, maybe: () => false }
    const cleaning = { intervalMs: 50 }
    const store = await scheduler.complete(
      LogStore.open({ directories: ['/data'], deps, checkpointMs: 50, cleaning }),
    )
    const compacted = { isCompacted: true, isDeleted: false, deleteRetentionMs: 0 }
    const config = { ...DEFAULT_LOG_CONFIG, ...compacted, segmentBytes: 300 }
    const topicId = 'A'.repeat(22)
    const log = await scheduler.complete(
      store.create({ topic: 't', partition: 0, topicId, config }),
    )
    const append = (value: string | null) => {
      const bytes = value === null ? null : Buffer.from(value)
      const batch = encodeBatch([
        { timestampMs: clock.nowMs(), key: Buffer.from('k'), value: bytes },
      ])
      const origin = 'coordinator' as const
      const context = { leaderEpoch: 0, nowMs: clock.nowMs(), origin, allowsZstd: true }
      log.append(batch, 0, batch.length, context, new AppendOutcome())
      log.write()
    }
    append('a')
    for (let i = 0; i < 3; i++) append('x'.repeat(300)) // each in a segment of its own
    await scheduler.complete(log.sync())
    store.startMaintenance(() => log.syncedOffset)
    await scheduler.runUntil(() => log.compactions > 0, 10_000)
    // An unclean election removes the record that superseded the first one.
    await scheduler.complete(log.truncateTo(1))
    assert.equal(log.logEndOffset, 1)
    const load = loadLog({
      log: {
        logStartOffset: 0,
        logEndOffset: 1,
        read: (offset, limitBytes) => readBatches(log, offset, limitBytes, log.acceptedOffset),
        isEmptyFrom: (offset) => isEmptyFrom(log, offset),
      },
      clock,
      isWanted: () => true,
      replay: () => assert.fail('nothing is left'),
      forget: () => {},
    })
    assert.equal(await scheduler.complete(load, 1000), 0)
    await scheduler.complete(store.close())
  })
})
