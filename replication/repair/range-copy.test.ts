import assert from 'node:assert/strict'
import { decodeBatches } from '../../base/wire/batch/records.ts'
import { type LogFixture, pathOf, TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { logOf, makeHole, tornLogOf } from '../testing/replica-fixture.ts'
import { copyRange } from './range-copy.ts'

/** Returns the state, the next offset and the values. `meanwhile` runs during the disk read. */
async function copy(
  storage: LogFixture,
  from: number,
  to: number,
  meanwhile?: () => unknown,
): Promise<string> {
  storage.disk.latencyUs = () => 1_000_000
  const copying = copyRange(storage.log, from, to)
  await storage.world.runFor(1)
  storage.disk.latencyUs = () => 1000
  meanwhile?.()
  const { state, nextOffset, records } = await storage.done(copying)
  const values = decodeBatches(records, 0, records.length).map(({ value }) => value)
  return `${state} ${nextOffset} ${values.join('')}`.trim()
}

describe('replication/repair/range-copy', () => {
  it('copies whole written batches, and tells a gap from deleted and absent records', async () => {
    const storage = await logOf('a1 bc1', { isCompacted: true })
    storage.follow('d', 6)
    storage.log.write()
    storage.follow('e', 7)
    storage.log.advanceLogStart(1)
    assert.equal(await copy(storage, 0, 9), 'DELETED 1')
    assert.equal(await copy(storage, 1, 9), 'INTACT 7 bcd')
    assert.equal(await copy(storage, 1, 2), 'ABSENT -1')
    assert.equal(await copy(storage, 3, 5), 'INTACT 5')
    assert.equal(await copy(storage, 7, 9), 'ABSENT -1')
    assert.equal(await copy(storage, 8, 9), 'ABSENT -1')
  })

  it('reports corruption once it knows its extent', async () => {
    const storage = await logOf('a1 b1 c1', TINY)
    storage.disk.flip(pathOf(1), 66)
    assert.equal(await copy(storage, 1, 3), 'UNAVAILABLE -1')
    await makeHole(storage, 1)
    assert.equal(await copy(storage, 0, 3), 'INTACT 1 a')
    assert.equal(await copy(storage, 1, 3), 'CORRUPT 2')
  })

  it('does not take a failed read for a range without records', async () => {
    for (let goodReads = 0; goodReads < 2; goodReads++) {
      const storage = await logOf('a1')
      let reads = 0
      storage.disk.fault = (operation) =>
        operation === 'read' && reads++ >= goodReads ? 'EMFILE' : undefined
      assert.equal(await copy(storage, 0, 1), 'UNAVAILABLE -1')
    }
  })

  it('copies nothing from a log that is truncated or closed meanwhile', async () => {
    for (const change of [
      ({ log }: LogFixture) => void log.truncateTo(1),
      ({ log }: LogFixture) => log.abandon(),
    ]) {
      const during = await logOf('a1 b1', TINY)
      assert.equal(await copy(during, 0, 1, () => change(during)), 'UNAVAILABLE -1')
      const before = await logOf('a1 b1')
      change(before)
      assert.equal(await copy(before, 2, 3), 'UNAVAILABLE -1')
    }
  })

  it('reads again if compaction has replaced the segment meanwhile', async () => {
    const storage = await logOf('a1 b1 c1', { ...TINY, isCompacted: true })
    assert.equal(await copy(storage, 0, 2, storage.compact(2)), 'INTACT 2 b')
  })

  it('offers the batches after a torn write', async () => {
    const storage = await tornLogOf('a1 (b1) cd1 e1')
    assert.equal(await copy(storage, 1, 9), 'ABSENT 2')
    assert.equal(await copy(storage, 2, 3), 'ABSENT -1')
    assert.equal(await copy(storage, 2, 4), 'INTACT 4 cd')
    assert.equal(await copy(storage, 4, 9), 'INTACT 5 e')
    storage.fail('open', 'EMFILE')
    assert.equal(await copy(storage, 2, 4), 'UNAVAILABLE -1')
  })
})
