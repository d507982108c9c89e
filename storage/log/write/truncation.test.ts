import assert from 'node:assert/strict'
import { LogFixture, pathOf, TINY } from './testing/log-fixture.ts'

describe('storage/log/write/truncation', () => {
  it('truncates below segments that retention has deleted in the meantime', async () => {
    const fixture = await LogFixture.of('abcd', { ...TINY, retentionMs: 1000 })
    // The truncation waits for a descriptor, and releases the lock meanwhile.
    fixture.append('e')
    fixture.fail('write', 'EMFILE')
    const truncation = fixture.log.truncateTo(1)
    fixture.heal()
    fixture.disk.latencyUs = () => 10
    await fixture.world.runFor(1)
    await fixture.done(fixture.maintain(2000))
    assert.ok(fixture.log.logStartOffset > 1)
    await fixture.done(truncation)
    assert.deepEqual([fixture.log.logStartOffset, fixture.log.logEndOffset], [1, 1])
  })

  it('forgets truncated epochs on a full disk, but fails on an I/O error', async () => {
    for (const code of ['ENOSPC', 'EIO'] as const) {
      const fixture = await LogFixture.of('a')
      fixture.append('b', { leaderEpoch: 2 })
      await fixture.commit()
      await fixture.checkpoint()
      fixture.fail('write', code, 'leader-epoch')
      await fixture.done(Promise.allSettled([fixture.log.truncateTo(1)]))
      assert.equal(fixture.log.isFailed, code === 'EIO')
      await fixture.restart()
      assert.equal(fixture.log.latestEpoch, 1)
    }
  })

  it('keeps the records after a gap through a truncation and a power loss', async () => {
    const fixture = await LogFixture.of('a', { isCompacted: true })
    fixture.follow('b', 5)
    fixture.follow('c', 6)
    await fixture.commit()
    await fixture.done(fixture.log.truncateTo(6))
    fixture.host.powerLoss()
    await fixture.restart()
    assert.equal(fixture.read(), 'ab')
  })

  it('does not remove unreadable records below its offset', async () => {
    const fixture = await LogFixture.of('abc')
    fixture.disk.breakSectors(pathOf(0), 0, 4096)
    await assert.rejects(fixture.done(fixture.log.truncateTo(2)), { code: 'EIO' })
    assert.equal(fixture.log.logEndOffset, 3)
  })

  it('does not trust the batches just before corruption', async () => {
    const fixture = await LogFixture.of('')
    await fixture.commit(...[...'abcde'].map((value) => value.repeat(40_000)))
    assert.deepEqual(
      [0, 1, 4].map((offset) => fixture.log.repair.trustedEnd(offset)),
      [0, 0, 3],
    )
  })

  it('does not make a segment without gaps accept one', async () => {
    const fixture = await LogFixture.of('abc')
    await fixture.done(fixture.log.truncateTo(1))
    await fixture.commit('d')
    fixture.disk.flip(pathOf(0), fixture.log.sizeBytes() / 2 + 7, 3)
    await fixture.restart()
    assert.ok(fixture.log.logEndOffset <= 2)
  })

  it('removes an unreadable range from its start', async () => {
    const fixture = await LogFixture.of('abc')
    fixture.disk.breakSectors(pathOf(0), 0, 4096)
    await fixture.done(fixture.log.truncateTo(0))
    await fixture.commit('d')
    assert.equal(fixture.read(), 'd')
  })
})
