import assert from 'node:assert/strict'
import { StorageError } from '../../../base/errors.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Cleaner } from '../compaction/cleaner.ts'
import { StoreFixture } from '../testing/store-fixture.ts'

/** Deletes the log at a disk operation of its compaction. Returns false if there are fewer. */
async function deleteAt(step: number): Promise<boolean> {
  const fixture = await StoreFixture.of(1, 16, { isCompacted: true, isDeleted: false })
  const { store, log, disk } = fixture
  const { clock } = fixture.host.world
  log.updateConfig({ ...log.config, segmentBytes: 4000 })
  log.retention.noteHighWatermark(log.syncedOffset)
  let steps = 0
  let deletion: Promise<void> | undefined
  disk.fault = () => {
    if (steps++ === step) deletion = Promise.resolve().then(() => store.delete('t', 0))
    return undefined
  }
  const cleaner = new Cleaner({ clock, random: new SimRandom(0), checkpoint: store.checkpoints })
  const cleaning = cleaner.clean(log, clock.nowMs())
  await fixture.done(cleaning.catch((error) => assert.ok(error instanceof StorageError, error)))
  if (deletion === undefined) return false
  await fixture.done(deletion)
  await fixture.world.runFor(1000)
  const left = disk.openPaths().filter((path) => path.includes('/t-0'))
  assert.deepEqual(left, [], `step ${step}`)
  return true
}

describe('storage/log/write/replacement', () => {
  it('leaves no file open, whenever a log is deleted during its compaction', async () => {
    let step = 0
    while (await deleteAt(step)) step++
    assert.ok(step > 50, 'segments were replaced')
  })
})
