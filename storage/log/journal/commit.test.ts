import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { StorageError } from '../../../base/errors.ts'
import { shortOrLong } from '../../../base/testing/test-run.ts'
import { CHECKPOINT_BYTES, JOURNAL_FILES } from './generation.ts'
import { MANIFEST_FILES } from './manifest.ts'
import { JournalFixture, segmentPath } from './testing/journal-fixture.ts'

const JOURNAL = `data/${JOURNAL_FILES[0]}`
const itIfLong = shortOrLong<(title: string, test: () => Promise<void>) => void>(() => {}, it)

describe('storage/log/journal: commits', () => {
  it('grows its file only when little of it is left', async () => {
    const fixture = await JournalFixture.start()
    const sizeBytes = fixture.disk.sizeOf(JOURNAL)
    await fixture.commit('a')
    assert.equal(fixture.disk.sizeOf(JOURNAL), sizeBytes)
    await fixture.commit('a'.repeat(sizeBytes / 2))
    assert.ok(fixture.disk.sizeOf(JOURNAL) > sizeBytes)
  })

  it('commits if the file cannot grow for lack of space, but not after an I/O error', async () => {
    for (const code of ['ENOSPC', 'EIO'] as const) {
      const fixture = await JournalFixture.start()
      let writes = 0
      fixture.disk.fault = (operation) => (operation === 'write' && ++writes > 1 ? code : undefined)
      assert.equal(await fixture.commit('a'.repeat(20_000)), code === 'ENOSPC')
    }
  })

  async function assertForgets(fixture: JournalFixture, text: string) {
    const paths = JOURNAL_FILES.map((name) => `data/${name}`)
    const hasText = () =>
      paths.some(
        (path) => fixture.disk.exists(path) && fixture.disk.durableContent(path).includes(text),
      )
    assert.ok(hasText())
    for (let second = 0; second < 120; second += 5) {
      await fixture.world.runFor(5000)
      fixture.journal.maintain()
    }
    assert.ok(!hasText())
    const { journalCheckpoints } = fixture.probe
    await fixture.world.runFor(60_000)
    fixture.journal.maintain()
    await fixture.world.runFor(1000)
    assert.equal(fixture.probe.journalCheckpoints, journalCheckpoints, 'it is idle again')
  }

  it('keeps no copy of an entry for longer than two minutes', async () => {
    const fixture = await JournalFixture.start()
    await fixture.commit(`${'a'.repeat(5000)}secret`)
    await assertForgets(fixture, 'secret')
  })

  itIfLong('keeps no copy of a burst that has filled both files', async () => {
    const fixture = await JournalFixture.start()
    for (let bytes = 1024; fixture.probe.journalBytes < 2.5 * CHECKPOINT_BYTES; bytes *= 2) {
      await fixture.commit('secret'.padEnd(Math.min(bytes, 500_000)))
    }
    await assertForgets(fixture, 'secret')
  })

  it('limits the size of a frame', async () => {
    const fixture = await JournalFixture.start()
    const entries = [fixture.append('a'.repeat(4 << 20)), fixture.append('b')]
    assert.equal(fixture.journal.waitingLogs, 1)
    await fixture.world.complete(Promise.all(entries))
  })

  it('commits nothing once recovery could not find it', async () => {
    for (const names of [JOURNAL_FILES.slice(0, 1), MANIFEST_FILES]) {
      const fixture = await JournalFixture.start()
      for (const name of names) fixture.disk.replace(`data/${name}`, undefined)
      assert.equal(await fixture.commit('a'), false)
    }
  })

  it('backs off after a failure, and warns once', async () => {
    const fixture = await JournalFixture.start()
    fixture.fail('sync', '.journal', 'EIO')
    for (let second = 0; second < 8; second++) {
      assert.equal(await fixture.commit('a'), false)
      await fixture.world.runFor(1000)
    }
    assert.deepEqual([fixture.probe.journalErrors, fixture.events('journal.failed')], [2, 1])
  })

  it('keeps its entries at a shutdown if a segment cannot be fsynced', async () => {
    for (const code of ['ENOSPC', 'EIO'] as const) {
      const fixture = await JournalFixture.start()
      await fixture.commit('a')
      fixture.log.syncJournaled = () => Promise.reject(new StorageError(code, 't-0', 'write'))
      assert.equal(await fixture.world.complete(fixture.journal.close()), false)
      await fixture.recover()
      assert.equal(String(fixture.disk.peek(segmentPath())), 'a')
    }
  })

  it('removes files that the manifest still lists only if the disk is full', async () => {
    for (const code of ['ENOSPC', 'EMFILE', 'EIO'] as const) {
      const fixture = await JournalFixture.start()
      await fixture.commit('a')
      fixture.fail('write', 'data/', code)
      const isClean = await fixture.world.complete(fixture.journal.close())
      const isFull = code === 'ENOSPC'
      assert.deepEqual([isClean, fixture.disk.exists(JOURNAL)], [isFull, !isFull], code)
    }
  })

  it('does not report a programming error as a disk failure', async () => {
    const fixture = await JournalFixture.start()
    fixture.disk.fault = () => {
      throw new TypeError('bug')
    }
    await assert.rejects(fixture.world.complete(fixture.journal.close()), TypeError)
    await assert.rejects(fixture.recover(), TypeError)
    assert.equal(fixture.events('journal.unreadable'), 0)
  })

  it('makes new space durable before a frame relies on it', async () => {
    const fixture = await JournalFixture.start()
    const { disk } = fixture
    assert.equal(await fixture.commit('a'.repeat(disk.sizeOf(JOURNAL))), false)
    assert.equal(disk.durableContent(JOURNAL).length, disk.sizeOf(JOURNAL))
  })

  it('creates no generation while it is disabled, stopped or unreadable', async () => {
    for (const state of ['disabled', 'stopped', 'unreadable']) {
      const fixture = await JournalFixture.start()
      fixture.isEnabled = state !== 'disabled'
      if (state === 'unreadable') fixture.disk.fault = () => 'EMFILE'
      await Promise.allSettled([fixture.recover()])
      fixture.disk.fault = () => undefined
      if (state === 'stopped') await fixture.journal.stop()
      const { writeCount } = fixture.disk
      await fixture.commit('a')
      await fixture.world.runFor(100)
      assert.equal(fixture.disk.writeCount, writeCount, state)
    }
  })

  it('does not replay a released entry that was added during a checkpoint', async () => {
    for (const waitMs of [0, 1000]) {
      const fixture = await JournalFixture.start()
      const { journal, world } = fixture
      const slow = fixture.newLog('slow-0')
      slow.syncJournaled = () => delay(fixture.host.world.clock, 500)
      await fixture.commit('a', 0, 0, slow)
      await world.runFor(30_000)
      journal.maintain()
      await world.runFor(100)
      assert.ok(await fixture.commit('released'))
      await world.runFor(waitMs)
      await world.complete(journal.release('t-0'))
      await world.runFor(1000)
      // The manifest is written once more.
      await fixture.commit('b', 1, 0, slow)
      await world.complete(journal.release('slow-0'))
      await fixture.recover()
      assert.equal(fixture.disk.exists(segmentPath()), false)
    }
  })

  itIfLong('starts a checkpoint at 32 MiB, and stops growing at 64 MiB if that fails', async () => {
    const fixture = await JournalFixture.start()
    const { disk } = fixture
    const text = 'a'.repeat(1 << 20)
    fixture.fail('open', JOURNAL_FILES[1], 'EMFILE')
    for (let i = 0; i < 80; i++) await fixture.commit(text)
    assert.deepEqual([fixture.events('journal.failed'), disk.sizeOf(JOURNAL)], [1, 64 << 20])
  })
})
