import assert from 'node:assert/strict'
import { JournalFixture } from './testing/journal-fixture.ts'

/** A commit measures the free space, which lets logs hold records. */
async function measured(): Promise<JournalFixture> {
  const fixture = await JournalFixture.start()
  await fixture.commit('a')
  return fixture
}

describe('storage/log/journal/deferred-writes', () => {
  const obstacles: Record<string, (fixture: JournalFixture) => unknown> = {
    'the free space was not measured recently': ({ world }) => world.runFor(1000),
    'the disk is full': ({ disk, gate }) => {
      disk.quotaBytes = 0
      gate.onFull()
    },
    'the journal is stopping': ({ journal }) => journal.stop(),
    'the journal has no space to give up for them': (fixture) => {
      for (let i = 0; i < 100; i++) fixture.journal.defer(fixture.log, 1000)
    },
  }
  for (const [name, arrange] of Object.entries(obstacles)) {
    it(`holds no records if ${name}`, async () => {
      const fixture = await measured()
      assert.equal(fixture.journal.defer(fixture.log, 1000), true)
      await arrange(fixture)
      assert.equal(fixture.journal.defer(fixture.log, 1000), false)
    })
  }

  it('holds the records of a busy log for two seconds, and rarely measures the disk', async () => {
    const fixture = await measured()
    const { disk, journal, log, stored, world } = fixture
    const space = disk.space.bind(disk)
    let measurements = 0
    disk.space = (path) => {
      measurements++
      return space(path)
    }
    const startMs = world.scheduler.nowMs
    while (stored.length === 0) {
      assert.ok(journal.defer(log, 1) && (await fixture.commit('a')))
      await world.runFor(60)
    }
    assert.equal(Math.floor((world.scheduler.nowMs - startMs) / 1000), 2)
    assert.ok(measurements <= 22, `${measurements} measurements`)
  })

  it('keeps its space on a full disk if no records are deferred', async () => {
    const fixture = await measured()
    fixture.journal.onFull()
    await fixture.world.runFor(50)
    assert.equal(await fixture.commit('b', 1), true)
  })

  it('gives up only unused space for deferred records, and only once', async () => {
    const fixture = await measured()
    const { disk, journal, world } = fixture
    const sizeBytes = disk.sizeOf('data/.journal-0')
    journal.defer({ ...fixture.log, storeDeferred() {} }, 100)
    journal.onFull()
    assert.equal(await fixture.commit('b', 1), false)
    await world.runFor(50)
    assert.ok(disk.sizeOf('data/.journal-0') < sizeBytes / 10)
    assert.equal(disk.exists('data/.journal-1'), false)
    const { syncCount } = disk
    journal.onFull()
    await world.runFor(50)
    assert.equal(disk.syncCount, syncCount)
    await fixture.recover()
    assert.deepEqual([fixture.events('journal.replayed'), fixture.probe.journalLosses], [1, 0])
  })

  it('starts no generation while a slow disk is trimming its files', async () => {
    const fixture = await measured()
    const { disk, journal, log, world } = fixture
    disk.latencyUs = (operation) => (operation === 'truncate' ? 8_000_000 : 100)
    journal.defer(log, 100)
    journal.onFull()
    await world.runFor(6000)
    journal.maintain()
    await world.runFor(100)
    assert.equal(await fixture.commit('b', 1), false)
  })
})
