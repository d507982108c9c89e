import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../config.ts'
import type { PartitionLog } from '../partition-log.ts'
import { Bench, ROOT, TOPIC_ID } from '../testing/store-bench.ts'

const COMPACTED: LogConfig = {
  ...DEFAULT_LOG_CONFIG,
  segmentBytes: 1000,
  isCompacted: true,
  isDeleted: false,
}

async function filled(seed: number): Promise<Bench> {
  const bench = new Bench(seed, COMPACTED)
  await bench.open()
  await bench.create()
  for (let i = 0; i < 100; i++) bench.append(`k${i % 5}`, `v${i}`)
  await bench.sync()
  return bench
}

const NEWEST = new Map([0, 1, 2, 3, 4].map((k) => [`k${k}`, `v${95 + k}`]))

describe('storage/log/store/store', () => {
  it('never removes files that are not part of a log', async () => {
    const bench = await filled(1)
    const { disk } = bench
    const put = (path: string) => bench.complete(disk.replaceFile(path, Buffer.from('text')))
    const namesIn = (path: string) => disk.list(path).map(({ name }) => name)
    for (const name of ['t-0/saved', 'backup-0']) disk.makeDirectory(`${ROOT}/${name}`)
    for (const name of ['t-0/saved/a', 't-0/a.tmp', 'backup-0/a']) await put(`${ROOT}/${name}`)
    await bench.restart('stop')
    assert.equal(bench.records().length, 100)
    assert.equal(bench.store.get('backup', 0), undefined)
    await assert.rejects(bench.create('backup'), { code: 'EEXIST' })
    for (const topic of ['t', 'backup']) await bench.complete(bench.store.delete(topic, 0))
    await bench.restart('stop')
    assert.deepEqual(namesIn(`${ROOT}/backup-0`), ['a'])
    const stray = namesIn(ROOT).find((name) => name.endsWith('-stray'))
    assert.deepEqual(namesIn(`${ROOT}/${stray}`), ['a.tmp', 'saved'])
  })

  it('saves the log start offset in a quarantined log', async () => {
    const bench = await filled(1)
    bench.log.advanceLogStart(7)
    await bench.complete(bench.store.quarantine('t', 0))
    const stray = bench.disk.list(ROOT).find(({ name }) => name.endsWith('-stray'))
    const saved = bench.disk.readFile(`${ROOT}/${stray?.name}/log-start-offset-checkpoint`)
    assert.equal(String(saved), '0\n1\nt 0 7\n')
  })

  it('compacts a log in the background, and keeps its progress on a restart', async () => {
    const bench = await filled(1)
    assert.equal(bench.records().length, 100)
    const before = bench.log.sizeBytes()
    await bench.scheduler.runFor(30_000)
    const { probe } = bench.store
    assert.equal(probe.cleanings, 1)
    assert.ok(bench.records().length < 20, `${bench.records().length} records are left`)
    assert.deepEqual(bench.values(), NEWEST)
    assert.ok(probe.cleanedRecords > 80)
    assert.equal(probe.cleanedReadBytes - probe.cleanedWrittenBytes, before - bench.log.sizeBytes())
    assert.equal(bench.log.logEndOffset, 100)
    const path = `${ROOT}/cleaner-offset-checkpoint`
    const cleaned = bench.disk.readFile(path).toString()
    assert.match(cleaned, /^0\n1\nt 0 \d+\n$/)
    const left = bench.records()
    for (const how of ['stop', 'process end', 'power loss'] as const) {
      await bench.restart(how)
      await bench.scheduler.runFor(40_000)
      assert.equal(bench.store.probe.cleanings, 0, 'nothing is dirty')
      assert.deepEqual(bench.records(), left)
      assert.equal(bench.disk.readFile(path).toString(), cleaned)
    }
    await bench.complete(bench.store.close())
  })

  it('assumes that tombstones are gone where an older release compacted', async () => {
    const bench = await filled(1)
    await bench.scheduler.runFor(30_000)
    assert.equal(bench.log.tombstones.from, 0)
    await bench.restart('stop')
    assert.equal(bench.log.tombstones.from, 0)
    await bench.complete(bench.store.close())
    const names = bench.disk.list(`${ROOT}/t-0`).map(({ name }) => name)
    for (const name of names.filter((one) => one.startsWith('tombstones-from'))) {
      await bench.complete(bench.disk.remove(`${ROOT}/t-0/${name}`))
    }
    await bench.open()
    const table = bench.disk.readFile(`${ROOT}/cleaner-offset-checkpoint`).toString()
    const compactedTo = Number(/^t 0 (\d+)$/m.exec(table)![1])
    assert.ok(compactedTo > 0)
    for (let i = 0; i < 2; i++) {
      assert.equal(bench.log.tombstones.from, compactedTo)
      await bench.restart('stop')
    }
  })

  it('closes a single log, as a move does, without waiting for its deletions', async () => {
    const bench = await filled(6)
    await bench.scheduler.runFor(20_000)
    await bench.complete(bench.log.close())
    assert.ok(bench.disk.list(`${ROOT}/t-0`).some(({ name }) => name.endsWith('.log.deleted')))
  })

  it('leaves no deletion pending on close, even if a name was reused', async () => {
    const bench = await filled(6)
    await bench.scheduler.runFor(20_000)
    for (let i = 0; i < 100; i++) bench.append(`k${i % 5}`, `w${i}`)
    await bench.sync()
    await bench.scheduler.runFor(20_000)
    assert.equal(bench.store.probe.cleanings, 2)
    const names = bench.disk.list(`${ROOT}/t-0`).map(({ name }) => name)
    assert.ok(
      names.some((name) => /deleted$/.test(name)),
      'not removed yet',
    )
    await bench.complete(bench.store.close())
    assert.equal(bench.clock.pendingTimers, 0)
  })

  it('has every newest record after a power loss at any moment of a compaction', async () => {
    let cut = 0
    for (const seed of seeds(shortOrLong(15, 60))) {
      const bench = await filled(seed)
      const isBegun = () => bench.disk.list(`${ROOT}/t-0`).some(({ name }) => /cleaned$/.test(name))
      await bench.scheduler.runUntil(isBegun, 60_000)
      await bench.scheduler.runFor(new SimRandom(seed).unit() * 8)
      if (bench.store.probe.cleanings === 0) cut++
      await bench.restart('power loss')
      assert.deepEqual(bench.values(), NEWEST, `seed ${seed}`)
      const names = bench.disk.list(`${ROOT}/t-0`).map(({ name }) => name)
      assert.ok(!names.some((name) => /cleaned$|swap$/.test(name)), `seed ${seed}: ${names}`)
      await bench.scheduler.runFor(30_000)
      assert.deepEqual(bench.values(), NEWEST, `seed ${seed}`)
      assert.ok(bench.records().length < 20, `seed ${seed}: compaction goes on`)
      await bench.complete(bench.store.close())
    }
    assert.ok(cut > shortOrLong(5, 20), `${cut} compactions were cut`)
  })

  it('stops compacting on a full disk, and resumes when there is space', async () => {
    const bench = await filled(5)
    await bench.scheduler.runFor(10_000) // checkpoints
    bench.disk.quotaBytes = await bench.complete(bench.usedBytes())
    await bench.scheduler.runFor(30_000)
    const { probe } = bench.store
    assert.equal(probe.cleanings, 0)
    assert.ok(probe.abandonedCleanings > 0)
    assert.equal(probe.failedLogs + probe.uncleanableLogs, 0)
    assert.equal(bench.records().length, 100)
    bench.disk.quotaBytes = 2 ** 40
    await bench.scheduler.runFor(30_000)
    assert.equal(probe.cleanings, 1)
    assert.deepEqual(bench.values(), NEWEST)
    await bench.complete(bench.store.close())
  })

  it('frees the space of deleted records immediately on a full disk', async () => {
    const bench = new Bench(6, { ...DEFAULT_LOG_CONFIG, segmentBytes: 1000 })
    await bench.open()
    await bench.create()
    for (let i = 0; i < 100; i++) bench.append(`k${i}`, `v${i}`)
    await bench.sync()
    await bench.scheduler.runFor(10_000) // checkpoints
    bench.disk.quotaBytes = await bench.complete(bench.usedBytes())
    const append = () => bench.append('k', 'late')
    assert.throws(append)
    await bench.scheduler.runFor(6000)
    assert.throws(append, 'nothing was deleted')
    bench.log.advanceLogStart(100)
    await bench.scheduler.runFor(6000 + DEFAULT_LOG_CONFIG.fileDeleteDelayMs)
    assert.ok(bench.log.segmentCount() <= 2, `${bench.log.segmentCount()} segments`)
    append()
    await bench.sync()
    await bench.complete(bench.store.close())
  })

  it('skips an uncleanable log, and compacts the others', async () => {
    const bench = await filled(2)
    await bench.create('u')
    bench.disk.flip(`${ROOT}/t-0/00000000000000000000.log`, 200)
    await bench.scheduler.runFor(60_000)
    assert.equal(bench.store.probe.uncleanableLogs, 1)
    assert.equal(bench.store.probe.failedLogs, 0)
    await bench.complete(bench.store.delete('t', 0))
    assert.equal(bench.store.probe.uncleanableLogs, 0)
    await bench.complete(bench.store.close())
  })

  it('compacts a log again once its corrupt segment is truncated', async () => {
    const bench = await filled(2)
    const { log, store, scheduler } = bench
    bench.disk.flip(`${ROOT}/t-0/00000000000000000000.log`, 200)
    await scheduler.runFor(60_000)
    assert.equal(store.probe.uncleanableLogs, 1)
    await bench.complete(log.truncateTo(0))
    await scheduler.runFor(60_000)
    assert.equal(store.probe.uncleanableLogs, 0)
    await bench.complete(store.close())
  })

  it('syncs after flush.ms with flush=interval, and otherwise after a minute', async () => {
    for (const [flush, waitMs] of [
      ['interval', 700],
      ['none', 60_000],
    ] as const) {
      const bench = new Bench(3, { ...DEFAULT_LOG_CONFIG, flush, flushMs: 700 })
      await bench.open()
      await bench.create()
      for (let round = 1; round < 4; round++) {
        bench.append('k', 'v')
        await bench.scheduler.runFor(waitMs - 10)
        bench.append('k', 'w')
        assert.equal(bench.log.syncedOffset, 2 * round - 2, `${flush} before its time`)
        await bench.scheduler.runFor(30)
        assert.equal(bench.log.syncedOffset, 2 * round, `${flush} after its time`)
      }
      await bench.complete(bench.store.close())
    }
  })

  it('creates a new log with the name of a deleted one', async () => {
    for (const seed of seeds(20)) {
      const bench = await filled(seed)
      await bench.scheduler.runFor(10_000) // checkpoints
      const deletion = bench.store.delete('t', 0)
      const log = await bench.create()
      await bench.complete(deletion)
      assert.equal(log.logEndOffset, 0)
      bench.append('new', 'v')
      await bench.sync()
      await bench.restart('power loss')
      assert.deepEqual(bench.log.integrity.holes, [], `seed ${seed}`)
      assert.deepEqual(bench.records(), [['new', 'v']], `seed ${seed}`)
      await bench.complete(bench.store.close())
    }
  })

  it('deletes a log, and no other whose name differs in letter case only', async () => {
    const bench = new Bench(4, DEFAULT_LOG_CONFIG, true)
    await bench.open()
    const orders = await bench.create('Orders')
    bench.append('k', 'kept', orders)
    const reason = /orders-0: .*Orders-0/
    await assert.rejects(bench.create('orders'), reason)
    await bench.complete(bench.store.delete('orders', 0))
    await bench.restart('stop')
    assert.deepEqual(bench.records(bench.store.get('Orders', 0)), [['k', 'kept']])
    assert.equal(bench.store.get('orders', 0), undefined)
    await bench.complete(bench.store.delete('Orders', 0))
    await bench.create('orders')
  })

  it('deletes, quarantines and recreates logs with the longest name', async () => {
    const bench = new Bench(5, DEFAULT_LOG_CONFIG)
    await bench.open()
    const topic = 'n'.repeat(249)
    for (const removeLog of ['delete', 'quarantine'] as const) {
      bench.append('k', 'v', await bench.create(topic))
      await bench.complete(bench.store[removeLog](topic, 0))
    }
    await bench.create(topic)
    await bench.restart('stop')
    const folders = bench.disk.list(ROOT).filter(({ isDirectory }) => isDirectory)
    const names = folders.map(({ name }) => name.replace(/n+/, 'n').replace(/[0-9a-f]{32}/, 'id'))
    assert.deepEqual(names.sort(), ['n-0', 'n-0.id-stray'])
  })

  it('rolls an expired segment without an append', async () => {
    const bench = new Bench(4, { ...DEFAULT_LOG_CONFIG, segmentMs: 60_000 })
    await bench.open()
    await bench.create()
    bench.append('k', 'v')
    await bench.scheduler.runFor(400_000)
    assert.equal(bench.log.segmentCount(), 2)
    await bench.scheduler.runFor(400_000)
    assert.equal(bench.log.segmentCount(), 2, 'an empty segment does not roll')
    await bench.complete(bench.store.close())
  })

  it('recovers logs after a crash even if the next startup ended early', async () => {
    const bench = new Bench(5, DEFAULT_LOG_CONFIG)
    await bench.open()
    await bench.create()
    bench.append('k', 'v')
    await bench.sync()
    bench.disk.killProcess()
    const isMarked = () => bench.disk.exists(`${ROOT}/.kafka_cleanshutdown`)
    await bench.failToStart()
    assert.equal(isMarked(), false)
    await bench.open()
    assert.equal(bench.store.probe.recoverySeconds.count, 1)
    await bench.complete(bench.store.close())
    await bench.failToStart()
    assert.equal(isMarked(), true, 'a clean stop stays one')
    await bench.open()
    assert.equal(bench.store.probe.recoverySeconds.count, 0)
    await bench.complete(bench.store.close())
  })

  it('closes the other logs when one has failed, as an unclean shutdown', async () => {
    const bench = new Bench(7, DEFAULT_LOG_CONFIG)
    await bench.open()
    await bench.create()
    const other = await bench.create('other')
    bench.append('k', 'lost')
    bench.append('k', 'kept', other)
    bench.disk.fault = (operation) => (operation === 'sync' ? 'EIO' : undefined)
    await assert.rejects(bench.sync(), { code: 'EIO' })
    bench.disk.fault = () => undefined
    await bench.complete(bench.store.close())
    assert.deepEqual(bench.disk.openPaths(), [])
    assert.equal(bench.disk.exists(`${ROOT}/.kafka_cleanshutdown`), false)
    await bench.restart('power loss')
    assert.deepEqual(bench.records(bench.store.get('other', 0)), [['k', 'kept']])
    await bench.complete(bench.store.close())
  })

  it('remembers across crashes that a log without a topic ID had records', async () => {
    const bench = new Bench(6, DEFAULT_LOG_CONFIG)
    await bench.open()
    const log = await bench.create('zeroed')
    bench.append('k', 'acknowledged', log)
    await bench.complete(log.sync())
    bench.disk.killProcess()
    const path = `${ROOT}/zeroed-0/partition.metadata`
    await bench.complete(bench.disk.replaceFile(path, Buffer.alloc(60)))
    const restart = async () => {
      bench.disk.killProcess()
      await bench.open()
    }
    await restart()
    await restart()
    assert.ok(
      (await bench.create('zeroed')).integrity.has('truncated'),
      'after a crash before its creation',
    )
    await restart()
    assert.ok(
      bench.store.get('zeroed', 0)!.integrity.has('truncated'),
      'after a crash before the report',
    )
    // The checkpoints begin after the report.
    bench.append('k', 'fetched again', bench.store.get('zeroed', 0))
    await bench.complete(bench.store.get('zeroed', 0)!.sync())
    await bench.complete(bench.store.checkpoint())
    await restart()
    assert.equal(bench.store.get('zeroed', 0)!.integrity.has('truncated'), false)
    await bench.complete(bench.store.close())
  })

  it('recreates never-synced logs, which may belong to another topic', async () => {
    const bench = new Bench(6, DEFAULT_LOG_CONFIG)
    await bench.open()
    const lasting = await bench.create('lasting')
    bench.append('k', 'synced', lasting)
    await bench.complete(lasting.sync())
    await bench.scheduler.runFor(6000) // a checkpoint
    for (const topic of ['empty', 'zeros', 'damaged']) {
      bench.append('k', 'of an earlier topic', await bench.create(topic))
    }
    bench.disk.killProcess()
    const put = (topic: string, bytes: Buffer) =>
      bench.complete(bench.disk.replaceFile(`${ROOT}/${topic}-0/partition.metadata`, bytes))
    await put('empty', Buffer.alloc(0))
    await put('zeros', Buffer.alloc(60))
    await put('lasting', Buffer.alloc(60))
    await put('damaged', Buffer.from('version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ\ncrc32c: 0\n'))
    await bench.open()
    assert.deepEqual(
      bench.store
        .listed()
        .map(({ topic }) => topic)
        .sort(),
      ['damaged', 'lasting'],
    )
    const said = bench.logger.lines
      .filter(({ fields }) => /unsynced_recreated|topic_id_corrupt/.test(String(fields['event'])))
      .map(({ level, fields }) => [level, fields])
    assert.deepEqual(said, [
      ['error', { event: 'log.topic_id_corrupt', path: `${ROOT}/damaged-0/partition.metadata` }],
      ['error', { event: 'log.topic_id_corrupt', path: `${ROOT}/lasting-0/partition.metadata` }],
      ['info', { event: 'log.unsynced_recreated', partitions: 2 }],
    ])
    assert.equal(bench.store.probe.corruptCheckpoints, 2)
    assert.deepEqual(bench.records(bench.store.get('lasting', 0)), [['k', 'synced']])
    const again = await bench.create('empty')
    assert.deepEqual(
      [again.logEndOffset, again.integrity.has('truncated')],
      [0, true],
      'its end is in doubt',
    )
    await bench.complete(bench.store.close())
  })

  for (const inode of ['bad-0', 'bad-0/partition.metadata']) {
    for (const isCheckpointed of [true, false]) {
      const state = isCheckpointed ? 'an old' : 'a new'
      it(`starts, and keeps ${state} log, if the inode of ${inode} is unreadable`, async () => {
        const bench = new Bench(7, DEFAULT_LOG_CONFIG)
        await bench.open()
        for (const topic of ['good', 'bad']) {
          const log = await bench.create(topic)
          bench.append('k', topic, log)
          await bench.complete(log.sync())
        }
        if (isCheckpointed) await bench.scheduler.runFor(6000)
        bench.disk.fault = (_, path) => (path.startsWith(`${ROOT}/${inode}`) ? 'EIO' : undefined)
        await bench.restart('process end')
        assert.deepEqual(bench.records(bench.store.get('good', 0)), [['k', 'good']])
        bench.disk.fault = () => undefined
        await bench.restart('process end')
        assert.deepEqual(bench.records(bench.store.get('bad', 0)), [['k', 'bad']])
      })
    }
  }

  it('opens a log in which a directory has the name of a deleted file, and keeps it', async () => {
    const bench = new Bench(7, DEFAULT_LOG_CONFIG)
    await bench.open()
    await bench.create()
    bench.append('k', 'v')
    await bench.sync()
    const path = `${ROOT}/t-0/${'0'.repeat(20)}.log.deleted`
    for (const round of [0, 1]) {
      bench.disk.makeDirectory(`${path}/inside`)
      await bench.restart('process end')
      assert.deepEqual(bench.records(bench.log), [['k', 'v']])
      assert.ok(!bench.disk.exists(path), 'the name is free for the segment')
      assert.ok(bench.disk.exists(`${path}.directory-${round}/inside`))
    }
  })

  it('reports a recovery truncation at each startup until it is handled', async () => {
    const bench = new Bench(8, DEFAULT_LOG_CONFIG)
    await bench.open()
    await bench.create()
    bench.append('k', 'v')
    bench.append('k', 'w')
    await bench.sync()
    bench.disk.killProcess()
    const segment = bench.disk.open(`${ROOT}/t-0/${'0'.padStart(20, '0')}.log`, 'write')
    await bench.complete(segment.truncate(segment.size() - 1))
    await bench.complete(segment.sync())
    segment.close()
    await bench.open()
    const truncated = bench.log.integrity.find('truncated')
    assert.ok(truncated !== undefined)
    for (const how of ['process end', 'power loss', 'stop'] as const) {
      await bench.restart(how)
      assert.deepEqual(bench.log.integrity.find('truncated'), truncated, how)
    }
    await bench.complete(bench.log.integrity.onApplied('leader', 'accept', 'report'))
    await bench.restart('stop')
    assert.equal(bench.log.integrity.has('truncated'), false)
    await bench.complete(bench.store.close())
  })

  it('keeps a synced log with a corrupt topic ID and no recovery point', async () => {
    const bench = new Bench(7, DEFAULT_LOG_CONFIG)
    await bench.open()
    const log = await bench.create('deleted')
    bench.append('k', 'v', log)
    await bench.complete(log.sync())
    log.advanceLogStart(1)
    await bench.scheduler.runFor(6000) // a checkpoint
    bench.disk.killProcess()
    const path = `${ROOT}/deleted-0/partition.metadata`
    await bench.complete(bench.disk.replaceFile(path, Buffer.alloc(60)))
    await bench.open()
    assert.equal(bench.store.get('deleted', 0)?.logEndOffset, 1, 'offsets are not given again')
    await bench.complete(bench.store.close())
  })

  for (const file of ['partition.metadata', '.log', 't-0', ROOT]) {
    it(`keeps the records of a new log whose first fsync of ${file} failed`, async () => {
      for (const seed of seeds(5)) {
        const bench = new Bench(seed, DEFAULT_LOG_CONFIG)
        await bench.open()
        await bench.create()
        bench.append('k', 'unacknowledged')
        bench.disk.fault = (operation, path) =>
          operation.startsWith('sync') && path.endsWith(file) ? 'EIO' : undefined
        await assert.rejects(bench.complete(bench.log.sync()), { code: 'EIO' })
        bench.disk.fault = () => undefined
        await bench.restart('process end')
        bench.append('k', 'acknowledged')
        await bench.complete(bench.log.sync())
        await bench.restart('power loss')
        assert.equal(bench.log.logEndOffset, 2)
        assert.equal(bench.store.listed()[0]!.topicId, TOPIC_ID)
        await bench.complete(bench.store.close())
      }
    })
  }

  it('distinguishes a lost first segment from one deleted by retention', async () => {
    const config = { ...DEFAULT_LOG_CONFIG, segmentBytes: 1000 }
    const bench = new Bench(21, config)
    await bench.open()
    await bench.create()
    const fill = async () => {
      for (let i = 0; i < 60; i++) bench.append(`key ${i}`, 'a value of some length')
      await bench.sync()
      await bench.scheduler.runFor(6000) // a checkpoint
    }
    await fill()
    bench.log.updateConfig({ ...config, retentionBytes: 3000 })
    await bench.scheduler.runFor(400_000)
    assert.ok(bench.log.logStartOffset > 0, 'retention has deleted segments')
    bench.disk.killProcess()
    await bench.open()
    assert.deepEqual(
      [bench.log.integrity.has('lost-start'), bench.log.integrity.holes],
      [false, []],
    )
    await fill()
    bench.disk.killProcess()
    const [first] = bench.disk.list(`${ROOT}/t-0`).filter(({ name }) => name.endsWith('.log'))
    await bench.complete(bench.disk.remove(`${ROOT}/t-0/${first!.name}`))
    for (let starts = 0; starts < 2; starts++) {
      await bench.open()
      assert.ok(bench.store.get('t', 0)!.integrity.has('short'), `after ${starts + 1} starts`)
      assert.equal(bench.log.integrity.holes[0]?.fromOffset, Number(first!.name.slice(0, 20)))
      await bench.scheduler.runFor(6000)
      bench.disk.killProcess()
    }
  })

  it('does not report a segment as lost just after DeleteRecords', async () => {
    const bench = new Bench(23, { ...DEFAULT_LOG_CONFIG, segmentBytes: 1000 })
    await bench.open()
    await bench.create()
    for (let i = 0; i < 60; i++) bench.append(`key ${i}`, 'a value of some length')
    await bench.sync()
    await bench.scheduler.runFor(6000) // a checkpoint
    const { log } = bench
    log.advanceLogStart(50)
    await bench.complete(log.upkeep.maintain(bench.clock.nowMs(), log.logEndOffset))
    bench.disk.killProcess()
    await bench.open()
    assert.ok(bench.log.logStartOffset > 0, 'its first segments went')
    assert.deepEqual(
      [bench.log.integrity.has('lost-start'), bench.store.get('t', 0)!.integrity.has('short')],
      [false, false],
    )
  })

  it('detects that the first segment of a compacted log is lost', async () => {
    const bench = await filled(22)
    await bench.scheduler.runFor(400_000)
    assert.ok(bench.store.probe.cleanings > 0, 'it was compacted')
    await bench.restart('process end')
    assert.deepEqual(
      [bench.log.integrity.has('lost-start'), bench.log.integrity.holes],
      [false, []],
    )
    bench.disk.killProcess()
    const [first] = bench.disk.list(`${ROOT}/t-0`).filter(({ name }) => name.endsWith('.log'))
    await bench.complete(bench.disk.remove(`${ROOT}/t-0/${first!.name}`))
    await bench.open()
    assert.ok(bench.store.get('t', 0)!.integrity.has('short'))
    assert.equal(bench.log.integrity.holes[0]?.fromOffset, 0)
  })

  it('keeps the previous high watermark if a startup ends early', async () => {
    const bench = await filled(8)
    await bench.restart('stop')
    assert.equal(bench.store.checkpoints.watermarkOf(bench.log), 100)
    await bench.complete(bench.store.close())
    await bench.open({ isServing: false })
    await bench.complete(bench.store.close())
    await bench.open()
    assert.equal(bench.store.checkpoints.watermarkOf(bench.log), 100)
    await bench.complete(bench.store.close())
  })

  it('checkpoints no high watermark past a truncation or the synced offset', async () => {
    const bench = await filled(9)
    await bench.scheduler.runFor(6000) // a checkpoint
    await bench.complete(bench.log.truncateTo(30))
    for (let i = 0; i < 60; i++) bench.append('other', `${i}`)
    await bench.restart('process end')
    assert.deepEqual(
      [bench.log.logEndOffset, bench.store.checkpoints.watermarkOf(bench.log)],
      [90, 30],
    )
    await bench.complete(bench.store.close())
    await bench.open({ watermark: 200 })
    bench.append('unsynced', '')
    await bench.scheduler.runFor(6000)
    await bench.restart('process end')
    assert.equal(bench.store.checkpoints.watermarkOf(bench.log), 90)
    await bench.complete(bench.store.close())
  })

  it('syncs a compacted segment in steps, so that producers do not stall', async () => {
    const bench = new Bench(8, { ...COMPACTED, segmentBytes: 14_000_000 })
    await bench.open()
    await bench.create()
    for (let i = 0; i < 30; i++) bench.append(`k${Math.max(i, 1)}`, 'v'.repeat(500_000))
    await bench.sync()
    const sizes = [0]
    bench.disk.fault = (operation, path) => {
      if (operation === 'sync' && path.endsWith('.log.cleaned')) sizes.push(bench.disk.sizeOf(path))
      return undefined
    }
    await bench.scheduler.runFor(60_000)
    assert.ok(sizes.at(-1)! > 12_000_000, 'it was compacted')
    assert.ok(
      sizes.every((size, i) => size - (sizes[i - 1] ?? 0) < 6_000_000),
      sizes.join(),
    )
  })

  describe('while hundreds of new logs wait for their first sync', () => {
    const COUNT = 300
    let bench: Bench
    let logs: PartitionLog[]

    beforeEach(async () => {
      bench = new Bench(9, DEFAULT_LOG_CONFIG)
      await bench.open({ isServing: false })
      await bench.create()
      bench.append('k', 'v')
      await bench.sync()
      logs = []
      for (let i = 0; i < COUNT; i++) logs.push(await bench.create(`new-${i}`))
      for (const log of logs) bench.append('k', 'v', log)
    })

    it('an active log waits for only a few of them', async () => {
      const before = bench.disk.syncCount
      const syncs = logs.map((log) => log.sync())
      bench.append('k', 'w')
      const own = bench.log.sync()
      assert.ok(bench.disk.syncCount - before < COUNT, `${bench.disk.syncCount - before} syncs`)
      await bench.complete(own)
      assert.ok(logs.filter((log) => log.syncedOffset === 0).length > COUNT / 2)
      await bench.complete(Promise.all(syncs))
      assert.ok(logs.every((log) => log.syncedOffset === 1))
    })

    it('a checkpoint saves the epochs of some, and of the others afterwards', async () => {
      const unsaved = () => logs.filter((log) => log.upkeep.hasUnsavedEpochs).length
      const { disk, scheduler } = bench
      const syncDirectory = disk.syncDirectory.bind(disk)
      let release = () => {}
      const slow = new Promise<void>((resolve) => {
        release = resolve
      })
      disk.syncDirectory = (path) =>
        (path === ROOT ? slow : Promise.resolve()).then(() => syncDirectory(path))
      const syncs = logs.map((log) => log.sync())
      bench.store.startMaintenance((log) => log.logEndOffset)
      await scheduler.runFor(9000)
      assert.ok(unsaved() > COUNT / 2 && unsaved() < COUNT, `${unsaved()} wait`)
      await scheduler.runFor(2000)
      release()
      await bench.complete(Promise.all(syncs))
      await scheduler.runFor(2000)
      assert.equal(unsaved(), 0)
    })
  })

  it('removes the files of deleted logs serially, leaving threads for fsyncs', async () => {
    const bench = new Bench(7, { ...DEFAULT_LOG_CONFIG, segmentBytes: 100 })
    await bench.open()
    for (const topic of ['a', 'b', 'c']) {
      const log = await bench.create(topic)
      for (let i = 0; i < 10; i++) bench.append(`${i}`, 'v'.repeat(50), log)
      await bench.complete(log.sync())
    }
    const { disk } = bench
    let underWay = 0
    let most = 0
    const counted = (remove: (path: string) => Promise<void>) => async (path: string) => {
      most = Math.max(most, ++underWay)
      // Otherwise it would remove all files at once.
      const files = disk.exists(path) && disk.list(path).filter(({ isDirectory }) => !isDirectory)
      most = Math.max(most, files === false ? 0 : files.length)
      await remove(path)
      underWay--
    }
    const remove = disk.remove.bind(disk)
    disk.removeDirectory = counted(disk.removeDirectory.bind(disk))
    disk.remove = async (path) => {
      most = Math.max(most, ++underWay)
      await remove(path)
      underWay--
    }
    await bench.complete(Promise.all(['a', 'b', 'c'].map((topic) => bench.store.delete(topic, 0))))
    await bench.complete(bench.store.close())
    assert.equal(most, 1)
    assert.deepEqual(
      disk.list(ROOT).filter(({ isDirectory }) => isDirectory),
      [],
    )
  })

  for (const [fileDeleteDelayMs, when] of [
    [0, 'without a delay'],
    [1000, 'after an earlier file of the same name'],
  ] as const) {
    it(`keeps a replaced segment while it serves reads, ${when}`, async () => {
      const bench = new Bench(1, { ...COMPACTED, fileDeleteDelayMs })
      await bench.open()
      const { disk, clock, scheduler, store } = bench
      await bench.create()
      const first = `${ROOT}/t-0/${'0'.repeat(20)}.log`
      const isSwapping = () => !disk.exists(first)
      const remove = disk.remove.bind(disk)
      const syncDirectory = disk.syncDirectory.bind(disk)
      let isBacklogged = fileDeleteDelayMs > 0
      const shrunk: string[] = []
      disk.syncDirectory = async (path) => {
        if (isSwapping()) await delay(clock, 500)
        await syncDirectory(path)
      }
      disk.remove = async (path) => {
        if (path.endsWith('.deleted')) {
          // On a real disk, a gradual removal truncates the file under its readers.
          if (isSwapping() && path.startsWith(first.slice(0, -3))) shrunk.push(path)
          while (isBacklogged && !isSwapping()) await delay(clock, 100)
          isBacklogged = false
        }
        await remove(path)
      }
      for (let round = 0; round < 2; round++) {
        for (let i = 0; i < 100; i++) bench.append(`k${i % 5}`, `v${i}`)
        await bench.sync()
        await scheduler.runFor(25_000)
      }
      assert.equal(store.probe.cleanings, 2)
      assert.deepEqual(shrunk, [])
      assert.ok(!disk.list(`${ROOT}/t-0`).some(({ name }) => name.endsWith('.deleted')))
    })
  }

  for (const causes of [['topic'], ['retention'], ['retention', 'topic'], ['retention', 'delay']]) {
    it(`truncates and stops during a long deletion: ${causes.join(', ')}`, async () => {
      const fileDeleteDelayMs = causes.includes('delay') ? 60_000 : 0
      const config = { ...DEFAULT_LOG_CONFIG, segmentBytes: 100, fileDeleteDelayMs }
      const bench = new Bench(1, config)
      await bench.open({ isServing: false })
      const { disk, store, clock, scheduler } = bench
      for (const topic of ['t', ...causes]) {
        const log = await bench.create(topic)
        for (let i = 0; i < 40; i++) bench.append(`${i}`, 'v', log)
        await bench.complete(log.sync())
        await bench.complete(log.upkeep.maintain(clock.nowMs(), 40))
      }
      await bench.complete(store.checkpoint())
      const remove = disk.remove.bind(disk)
      let removed = 0
      disk.remove = async (path) => {
        if (/(-delete\/\d+\.log|\.log\.deleted)$/.test(path)) {
          await delay(clock, 3000)
          removed++
        }
        await remove(path)
      }
      store.get('retention', 0)?.advanceLogStart(39)
      void store.get('retention', 0)?.upkeep.maintain(clock.nowMs(), 40)
      await bench.complete(delay(clock, 4000))
      if (causes.includes('topic')) await bench.complete(store.delete('topic', 0))
      await bench.complete(delay(clock, 4000))
      assert.equal(removed > 0, fileDeleteDelayMs === 0, 'the deletion begins after the delay')

      const startMs = scheduler.nowMs
      await bench.complete(bench.log.truncateTo(38))
      await bench.complete(store.close())
      assert.ok(scheduler.nowMs - startMs < 10_000, `it took ${scheduler.nowMs - startMs} ms`)
      const removedAtClose = removed
      await bench.complete(delay(clock, 20_000))
      assert.ok(removed <= removedAtClose + 1, 'a closed store starts no deletion')

      disk.remove = remove
      await bench.restart('process end')
      await bench.complete(delay(bench.clock, 10_000))
      assert.equal(bench.records().length, 38)
      const logs = disk.list(ROOT).filter(({ isDirectory }) => isDirectory)
      const entries = logs.flatMap((log) => [log, ...disk.list(`${ROOT}/${log.name}`)])
      assert.doesNotMatch(entries.map(({ name }) => name).join(), /delete/)
    })
  }
})
