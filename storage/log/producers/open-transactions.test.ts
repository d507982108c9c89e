import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { INVALID_PRODUCER_EPOCH } from '../../../base/wire/errors.ts'
import { DEFAULT_LOG_CONFIG } from '../config.ts'
import { LogShared } from '../files/shared-resources.ts'
import { AppendOutcome, PartitionLog } from '../partition-log.ts'
import { LogProbe } from '../probe.ts'
import { encodeMarker } from './transaction-index.ts'

const COORDINATOR_FENCED = 52

/** One log, whose producers write one record at a time in their transactions. */
class Bench {
  readonly disk = new SimDisk({ random: new SimRandom(1) })
  readonly clock = new SimClock(new Scheduler())
  readonly outcome = new AppendOutcome()
  log!: PartitionLog
  #recoveryPoint = 0

  async open(): Promise<void> {
    const { disk, clock } = this
    const probe = new LogProbe()
    const checkpoints = {
      lower: async () => {},
      markDirty: async () => {},
      saveStart: async () => true,
      restart: async () => {},
    }
    this.log = await PartitionLog.open({
      directory: 't-0',
      topic: 't',
      partition: 0,
      config: DEFAULT_LOG_CONFIG,
      recoveryPoint: this.#recoveryPoint,
      logStartOffset: 0,
      isCleanShutdown: false,
      deps: {
        disk,
        clock,
        logger: SILENT,
        probe,
        maybe: () => false,
        shared: new LogShared(disk, probe, { checkpoints }),
      },
    })
  }

  #append(batch: Buffer, origin: 'client' | 'coordinator'): number {
    const context = { leaderEpoch: 1, nowMs: 1, origin, allowsZstd: true }
    this.log.append(batch, 0, batch.length, context, this.outcome)
    return this.outcome.error
  }

  write(producerId: number, baseSequence: number, producerEpoch = 0): number {
    const record = { timestampMs: 1, key: null, value: Buffer.from('v') }
    const producer = { producerId, producerEpoch, baseSequence, isTransactional: true }
    return this.#append(encodeBatch([record], producer), 'client')
  }

  end(
    producerId: number,
    isAbort: boolean,
    options: { epoch?: number; coordinator?: number } = {},
  ) {
    const { epoch: producerEpoch = 0, coordinator: coordinatorEpoch = 1 } = options
    const marker = { producerId, producerEpoch, coordinatorEpoch, timestampMs: 1, isAbort }
    return this.#append(encodeMarker(marker), 'coordinator')
  }

  get stable(): number {
    return this.log.lastStableOffset(this.log.logEndOffset)
  }
}

describe('transactions in a log', () => {
  let bench: Bench

  beforeEach(async () => {
    bench = new Bench()
    await bench.open()
  })

  afterEach(() => bench.log.close())

  it('hold back the last stable offset until the marker is committed', () => {
    bench.write(1, 0)
    bench.write(2, 0)
    assert.equal(bench.stable, 0)
    assert.equal(bench.end(1, false), 0)
    assert.equal(bench.stable, 1, 'the second is open')
    assert.equal(bench.end(2, true), 0)
    assert.equal(bench.log.lastStableOffset(3), 1, 'its marker is above the watermark')
    assert.equal(bench.stable, 4)
    assert.deepEqual(
      bench.log.abortedRanges(0, 4).map((one) => [one.producerId, one.firstOffset]),
      [[2, 1]],
    )
  })

  it('do not hold the last stable offset below the log start offset', () => {
    for (let i = 0; i < 5; i++) bench.write(1, i)
    bench.log.advanceLogStart(3)
    assert.equal(bench.stable, 3)
    bench.end(1, true)
    assert.equal(bench.stable, 6)
    assert.deepEqual(
      bench.log.abortedRanges(3, 6).map((one) => [one.producerId, one.firstOffset]),
      [[1, 0]],
    )
  })

  it('are open again when their marker is truncated, and after a restart', async () => {
    bench.write(1, 0)
    bench.end(1, true)
    await bench.log.truncateTo(1)
    assert.equal(bench.stable, 0)
    assert.deepEqual(bench.log.abortedRanges(0, 1), [])
    await bench.log.close()
    await bench.open()
    assert.equal(bench.stable, 0)
    bench.end(1, true)
    await bench.log.close()
    await bench.open()
    assert.equal(bench.stable, 2)
    assert.deepEqual(
      bench.log.abortedRanges(0, 2).map((one) => [one.producerId, one.firstOffset]),
      [[1, 0]],
    )
  })

  it('reject writes from a fenced producer or coordinator', () => {
    bench.write(1, 0)
    assert.equal(bench.end(1, true, { epoch: 1, coordinator: 5 }), 0, 'the epoch goes up')
    assert.equal(bench.write(1, 1), INVALID_PRODUCER_EPOCH)
    assert.equal(bench.end(1, false), INVALID_PRODUCER_EPOCH)
    assert.equal(bench.end(1, false, { epoch: 1, coordinator: 4 }), COORDINATOR_FENCED)
    assert.equal(bench.write(1, 0, 1), 0, 'sequences begin anew')
  })

  it('are found among 10,000 that are open', () => {
    for (let id = 0; id < 10_000; id++) bench.write(id, 0)
    assert.equal(bench.stable, 0)
    for (let id = 0; id < 10_000; id++) {
      bench.end(id, id % 2 === 0)
      assert.equal(bench.stable, id === 9999 ? 20_000 : id + 1)
    }
    assert.equal(bench.log.abortedRanges(0, 20_000).length, 5000)
  })
})
