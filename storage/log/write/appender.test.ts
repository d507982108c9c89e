import assert from 'node:assert/strict'
import { crc32c } from '../../../base/crc32c.ts'
import { CorruptionError } from '../../../base/errors.ts'
import {
  ATTRIBUTES_AT,
  CRC_AT,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { placeholderBatch } from '../../../base/wire/batch/empty-batch.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  CORRUPT_MESSAGE,
  INVALID_PRODUCER_EPOCH,
  KAFKA_STORAGE_ERROR,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
} from '../../../base/wire/errors.ts'
import type { LogConfig } from '../config.ts'
import { encodeMarker } from '../producers/transaction-index.ts'
import { LogFixture, pathOf, TINY } from './testing/log-fixture.ts'

const PRODUCER = { producerId: 0, producerEpoch: 1 }

function abort(fixture: LogFixture, producerEpoch = 1): number {
  const marker = {
    producerId: 0,
    producerEpoch,
    coordinatorEpoch: 0,
    timestampMs: fixture.nowMs,
    isAbort: true,
  }
  return fixture.append(encodeMarker(marker), { origin: 'coordinator' }).error
}

describe('storage/log/write/appender', () => {
  it('rejects a corrupt batch and a stale leader epoch', async () => {
    const fixture = await LogFixture.of('a')
    assert.equal(
      fixture.append(fixture.batch('b').fill(0, CRC_AT, ATTRIBUTES_AT)).error,
      CORRUPT_MESSAGE,
    )
    assert.equal(fixture.log.logEndOffset, 1)
    assert.equal(fixture.append('b', { leaderEpoch: 0 }).error, KAFKA_STORAGE_ERROR)
  })

  for (const [compression, compressionType, calls, times] of [
    ['none', 'producer', 0, 0],
    ['gzip', 'producer', 1, 1],
    ['zstd', 'producer', 1, 1],
    ['none', 'lz4', 1, 1],
    ['snappy', 'gzip', 2, 9],
  ] as const) {
    it(`reports the codec work of ${compression} stored as ${compressionType}`, async () => {
      const fixture = await LogFixture.of('', { compressionType, segmentBytes: 100_000 })
      const outcome = fixture.append(fixture.batch('a', { compression }))
      const recordBytes = fixture.batch('a').length - RECORDS_AT
      assert.deepEqual(
        [outcome.error, outcome.workBytes],
        [0, calls * 12_288 + times * recordBytes],
      )
    })
  }

  it('appends the batches of an idempotent producer once and in order', async () => {
    const fixture = await LogFixture.of('')
    const results = [0, 1, 0, 3, 2].map((baseSequence) => {
      const { error, firstOffset } = fixture.append(
        fixture.batch(`${baseSequence}`, { ...PRODUCER, baseSequence }),
      )
      return error === 0 ? `offset ${firstOffset}` : error
    })
    assert.deepEqual(results, [
      'offset 0',
      'offset 1',
      'offset 0',
      OUT_OF_ORDER_SEQUENCE_NUMBER,
      'offset 2',
    ])
    await fixture.commit()
    assert.equal(fixture.read(), '012')
  })

  it('ends a transaction only with a marker that is not fenced', async () => {
    const fixture = await LogFixture.of('')
    const { log } = fixture
    for (const baseSequence of [0, 1, 2]) {
      fixture.append(fixture.batch('a', { ...PRODUCER, baseSequence, isTransactional: true }))
      assert.equal(abort(fixture, 0), INVALID_PRODUCER_EPOCH)
      assert.equal(log.lastStableOffset(log.logEndOffset), 2 * baseSequence)
      assert.equal(abort(fixture), 0)
    }
    await fixture.commit()
    const firstOffsets = (...range: [number, number, number?]) =>
      log.abortedRanges(...range).map(({ firstOffset }) => firstOffset)
    assert.deepEqual(
      [firstOffsets(0, 6), firstOffsets(2, 4), firstOffsets(0, 6, 2)],
      [[0, 2, 4], [2], [0, 2]],
    )
  })

  it('forgets the sequence of a batch that a full disk has rejected', async () => {
    for (const isFollower of [false, true]) {
      const fixture = await LogFixture.of('a', {}, { snapshotBytes: 1 })
      await fixture.commit('b')
      const batch = fixture.batch('c', {
        ...PRODUCER,
        baseSequence: 0,
        baseOffset: isFollower ? 2 : 0,
      })
      if (isFollower) fixture.log.appendAsFollower(batch, 0, batch.length)
      else fixture.append(batch)
      // The checkpoint is already running when the write fails.
      const checkpoint = fixture.log.upkeep.checkpoint()
      fixture.fail('write', 'ENOSPC')
      assert.throws(() => fixture.log.write(), { code: 'ENOSPC' })
      fixture.heal()
      assert.equal(fixture.append('d').error, KAFKA_STORAGE_ERROR)
      await fixture.done(checkpoint.then(() => fixture.log.work.settled()))
      assert.equal(fixture.log.producers.has(0), false)
      assert.equal(fixture.disk.sizeOf(pathOf(0)), fixture.log.sizeBytes())
    }
  })

  it('rolls ever more slowly if every batch is due for a segment of its own', async () => {
    const fixture = await LogFixture.of('', { segmentIndexBytes: 4 })
    for (let offset = 0; offset < 1500; offset++) fixture.follow('a', offset)
    assert.equal(fixture.log.segmentCount(), 1001)
    const { nowMs } = fixture
    for (let ms = 0; ms < 2000; ms++) fixture.append('a', { nowMs: nowMs + (ms % 10) })
    assert.equal(fixture.log.segmentCount(), 1001)
    await fixture.world.runFor(10)
    fixture.append('a')
    assert.equal(fixture.log.segmentCount(), 1002)
  })

  it('rolls a fast backfill at segment.ms, however many segments it has', async () => {
    const fixture = await LogFixture.of('', { segmentMs: 60_000 })
    for (let i = 0; i < 1100; i++) {
      fixture.append(encodeBatch([{ key: null, value: Buffer.from('a'), timestampMs: i * 60_001 }]))
    }
    assert.equal(fixture.log.segmentCount(), 1100)
  })

  it('does not roll before the remains of a failed write are removed', async () => {
    const fixture = await LogFixture.of('a', { segmentMs: 1000 })
    fixture.append('b')
    fixture.disk.fault = (operation) =>
      ['write', 'truncate'].includes(operation) ? 'ENOSPC' : undefined
    assert.throws(() => fixture.log.write())
    fixture.fail('truncate', 'ENOSPC')
    await fixture.done(fixture.maintain(2000))
    assert.equal(fixture.log.segmentCount(), 1)
  })

  it('reports the batches that a later append has failed to write', async () => {
    const fixture = await LogFixture.of('a')
    fixture.append('b')
    fixture.fail('write', 'ENOSPC')
    assert.equal(fixture.append('c'.repeat(40_000)).error, KAFKA_STORAGE_ERROR)
    fixture.heal()
    await fixture.world.runFor(100)
    // Another batch at the same offset would be acknowledged in place of the lost one.
    assert.equal(fixture.append('d').error, KAFKA_STORAGE_ERROR)
    assert.throws(() => fixture.log.write(), { code: 'ENOSPC' })
    await fixture.commit('e')
    assert.equal(fixture.read(), 'ae')
  })

  it('rejects every kind of invalid fetched batch', async () => {
    const fixture = await LogFixture.of('a')
    const changes: ((batch: Buffer) => unknown)[] = [
      (batch) => batch.writeInt8(1, MAGIC_AT),
      (batch) => batch.writeBigInt64BE(0n),
      (batch) => batch.writeBigInt64BE(2n ** 48n),
      (batch) => batch.writeInt32BE(0, LEADER_EPOCH_AT),
      (batch) => batch.writeInt8(9, batch.length - 2),
      (batch) => {
        batch.writeInt32BE(-1, LAST_OFFSET_DELTA_AT)
        batch.writeUInt32BE(crc32c(batch, ATTRIBUTES_AT, batch.length), CRC_AT)
      },
    ]
    const valid = fixture.batch('b', { baseOffset: 1 })
    fixture.fail('open', 'EIO')
    for (const change of changes) {
      const batch = Buffer.from(valid)
      change(batch)
      assert.throws(() => fixture.log.appendAsFollower(batch, 0, batch.length), CorruptionError)
    }
    for (const end of [20, valid.length - 1]) {
      assert.throws(() => fixture.log.appendAsFollower(valid, 0, end), CorruptionError)
    }
    assert.equal(fixture.log.logEndOffset, 1)
  })

  it('keeps fetched batches after gaps of any width through a power loss', async () => {
    const fixture = await LogFixture.of('a', { isCompacted: true })
    fixture.follow('b', 5)
    await fixture.commit()
    const operations = fixture.heal()
    fixture.follow('c', 9)
    await fixture.commit()
    assert.deepEqual(operations, [`write ${pathOf(1)}`, `sync ${pathOf(1)}`])
    fixture.follow('d', 2 ** 33)
    await fixture.commit()
    fixture.host.powerLoss()
    await fixture.restart()
    assert.deepEqual([fixture.read(), fixture.log.logEndOffset], ['abcd', 2 ** 33 + 1])
  })

  const rolls: [string, Partial<LogConfig>, (fixture: LogFixture) => unknown][] = [
    ['is full', TINY, () => {}],
    ['has a full index', { segmentIndexBytes: 12 }, () => {}],
    ['is old', { segmentMs: 1000 }, ({ world }) => world.runFor(2000)],
    [
      'ends in an unreadable block',
      {},
      ({ disk, world }) => {
        disk.breakSectors(pathOf(0), 0, 4096)
        return world.runFor(2000)
      },
    ],
    ['is chosen by the simulation', {}, ({ world }) => (world.maybes.probability = 1)],
  ]
  for (const [name, config, arrange] of rolls) {
    it(`rolls a segment that ${name}`, async () => {
      const fixture = await LogFixture.of('a', config)
      await arrange(fixture)
      await fixture.commit('b')
      assert.equal(fixture.log.reader.activeBaseOffset, 1)
    })
  }

  it('accepts a fetched batch that compaction has emptied', async () => {
    const { log } = await LogFixture.of('')
    const batch = placeholderBatch(1, { baseOffset: 0, leaderEpoch: 1 })
    log.appendAsFollower(batch, 0, batch.length)
    assert.equal(log.logEndOffset, 1)
  })

  it('remembers exactly the fetched producers that the leader still knows', async () => {
    const fixture = await LogFixture.of('')
    fixture.shared.producersExpiredToMs = () => fixture.nowMs - 1
    const record = { timestampMs: 1, key: null, value: null }
    const batches = Buffer.concat(
      [0, 1].map((id) =>
        encodeBatch([record], {
          baseOffset: id,
          producerId: id,
          producerEpoch: 0,
          baseSequence: 0,
        }),
      ),
    )
    fixture.log.appendAsFollower(batches, 0, batches.length, {
      liveFrom: 1,
      epochStarts: [],
      appendTimes: [],
    })
    await fixture.log.upkeep.expireProducers()
    assert.deepEqual(
      [0, 1].map((id) => fixture.log.producers.has(id)),
      [false, true],
    )
  })

  it('writes batches of any size with a ring of any size', async () => {
    for (const recentBytes of [2048, 1 << 21]) {
      const fixture = await LogFixture.of('', {}, { recentBytes })
      const batch = fixture.batch('a'.repeat(30_000))
      for (let turn = 0; turn < 2; turn++) {
        for (let i = 0; i < (recentBytes > 2048 ? 40 : 1); i++)
          fixture.append(Buffer.from(batch), { isAwaited: true })
        fixture.log.write()
      }
      assert.equal(fixture.disk.sizeOf(pathOf(0)), fixture.log.logEndOffset * batch.length)
    }
  })

  it('accepts no append until it has rebuilt its producers after a failed write', async () => {
    const fixture = await LogFixture.of('a')
    const batch = fixture.batch('b', { ...PRODUCER, baseSequence: 0 })
    fixture.append(batch)
    fixture.fail('write', 'ENOSPC')
    assert.throws(() => fixture.log.write())
    fixture.fail('read', 'EMFILE')
    await fixture.done(fixture.log.work.settled())
    assert.equal(fixture.append(batch).error, KAFKA_STORAGE_ERROR)
  })

  it('does not take a segment for old because its first record has no timestamp', async () => {
    const fixture = await LogFixture.of('')
    await fixture.commit(encodeBatch([{ timestampMs: -1, key: null, value: null }]))
    await fixture.commit('b')
    await fixture.done(fixture.maintain())
    assert.equal(fixture.log.segmentCount(), 1)
  })
})
