import assert from 'node:assert/strict'
import { realClock } from '../../../base/real/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { CheckpointTable } from './checkpoints.ts'

const clock = realClock
const PATH = '/data/recovery-point-offset-checkpoint'

function emptyDisk(seed = 1): SimDisk {
  const disk = new SimDisk({ random: new SimRandom(seed) })
  disk.makeDirectory('/data')
  return disk
}

describe('storage/log/files/checkpoints', () => {
  it('round-trips offsets in the Kafka format', async () => {
    const disk = emptyDisk()
    const table = new CheckpointTable({ disk, clock }, PATH)
    table.set('a-b-0', 7)
    table.set('c-12', 0)
    await table.save()
    assert.equal(disk.readFile(PATH).toString(), '0\n2\na-b 0 7\nc 12 0\n')
    const again = new CheckpointTable({ disk, clock }, PATH)
    assert.ok(again.wasIntact)
    assert.equal(again.get('a-b-0'), 7)
    again.delete('a-b-0')
    await again.save()
    assert.deepEqual([...new CheckpointTable({ disk, clock }, PATH).names()], ['c-12'])
  })

  it('does not replace a lost file with an empty one', async () => {
    const disk = emptyDisk()
    await new CheckpointTable({ disk, clock }, PATH, true).make()
    assert.ok(!new CheckpointTable({ disk, clock }, PATH, true).wasIntact)
    await new CheckpointTable({ disk, clock }, PATH).make()
    assert.ok(new CheckpointTable({ disk, clock }, PATH, true).wasIntact)
  })

  it('shares one write among concurrent saves, and skips unchanged ones', async () => {
    const disk = emptyDisk()
    const table = new CheckpointTable({ disk, clock }, PATH)
    await table.save()
    assert.ok(!disk.exists(PATH))
    table.set('t-0', 1)
    const first = table.save()
    const later = [2, 3, 4].map((offset) => {
      table.set('t-0', offset)
      return table.save()
    })
    const syncs = disk.syncCount
    await first
    await Promise.all(later)
    assert.equal(disk.syncCount - syncs, 4, 'two writes of two files each')
    assert.equal(new CheckpointTable({ disk, clock }, PATH).get('t-0'), 4)
  })

  it('is one of the saved states after a power loss, never a mixture', async () => {
    for (const seed of seeds(100)) {
      const disk = emptyDisk(seed)
      await disk.syncDirectory('')
      const table = new CheckpointTable({ disk, clock }, PATH)
      table.set('t-0', 1)
      table.set('t-1', 1)
      await table.save()
      table.set('t-0', 2)
      table.set('t-1', 2)
      let countdown = new SimRandom(seed).below(8)
      disk.fault = () => {
        if (countdown-- > 0) return undefined
        throw new Error('the power is cut')
      }
      await assert.rejects(table.save(), /power/)
      disk.fault = () => undefined
      disk.powerLoss()
      const again = new CheckpointTable({ disk, clock }, PATH)
      assert.ok(again.wasIntact, `seed ${seed}`)
      assert.equal(again.get('t-0'), again.get('t-1'), `seed ${seed}`)
    }
  })

  it('is empty and reports corruption if its file fails the checksum', async () => {
    const disk = emptyDisk()
    const table = new CheckpointTable({ disk, clock }, PATH)
    table.set('t-0', 1000)
    await table.save()
    disk.flip(PATH, 8)
    const damaged = new CheckpointTable({ disk, clock }, PATH)
    assert.ok(!damaged.wasIntact)
    assert.deepEqual([...damaged.names()], [])
    await damaged.save()
    assert.ok(new CheckpointTable({ disk, clock }, PATH).wasIntact, 'it is written anew')
  })
})
