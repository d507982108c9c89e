import assert from 'node:assert/strict'
import { SECOND, StoreFixture } from '../testing/store-fixture.ts'

/** Counts the files that a move writes while the log is closed. */
async function writtenWhileClosed(records: number): Promise<number> {
  const fixture = await StoreFixture.of(1, records)
  const { store, log, disk } = fixture
  const future = store.mover.begin(log, SECOND)
  await fixture.done(future.catchUp(async () => true))
  const written = new Set<string>()
  disk.fault = (operation, path) => {
    if (operation === 'write' && path.startsWith(future.directory)) written.add(path)
    return undefined
  }
  await fixture.done(store.mover.switchOver(log, log.syncedOffset))
  store.mover.end(log)
  assert.ok(fixture.log.directory.startsWith(SECOND))
  return written.size
}

describe('storage/log/store/future-log', () => {
  it('copies no more files of a closed log if it has more segments', async () => {
    assert.equal(await writtenWhileClosed(203), await writtenWhileClosed(13))
  })
})
