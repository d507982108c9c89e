import assert from 'node:assert/strict'
import { isShortage } from './errors.ts'
import type { DiskOperation } from './sim/disk.ts'
import { SimWorld } from './sim/world.ts'

describe('base/errors', () => {
  for (const path of ['file', 'file.tmp']) {
    it(`repeats a failed fsync of ${path} only if the file is written again`, async () => {
      const world = new SimWorld(1)
      const { disk } = world.host('a')
      world.host('a').boot()
      const mayRepeat = (failing: DiskOperation, run: () => Promise<void>) => {
        disk.fault = (operation) => (operation === failing ? 'ENOSPC' : undefined)
        return world.complete(run().then(() => assert.fail('no error'), isShortage))
      }
      const replace = () => disk.replaceFile(path, Buffer.of(1))
      assert.equal(await mayRepeat('sync', () => disk.open(path, 'new').sync()), false)
      assert.equal(await mayRepeat('write', replace), true)
      assert.equal(await mayRepeat('sync', replace), true)
      assert.equal(await mayRepeat('syncDirectory', replace), false)
    })
  }
})
