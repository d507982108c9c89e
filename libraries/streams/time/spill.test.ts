import assert from 'node:assert/strict'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { Spill } from './spill.ts'

describe('Spill', () => {
  function setUp() {
    const random = new SimRandom(SEED)
    const disk = new SimDisk({ random })
    const events: string[] = []
    const spill = new Spill({
      disk,
      random,
      directory: '/state/shop',
      sortBytes: 4,
      log: (_, { event }) => events.push(event),
    })
    return { disk, events, spill }
  }
  const TEXTS = ['abc', 'defg', 'h', 'ijk']

  it('writes what exceeds its memory to a file that has no name', async () => {
    const { disk, spill } = setUp()
    const entries = TEXTS.map((text) => spill.put(Buffer.from(text)))
    assert.deepEqual(entries.map(Buffer.isBuffer), [true, false, true, false])
    await new Promise(setImmediate)
    assert.deepEqual(disk.list('/state/shop'), [])
    assert.deepEqual(
      entries.map((entry) => String(spill.take(entry))),
      TEXTS,
    )
    assert.ok(Buffer.isBuffer(spill.put(Buffer.from('lmno'))))
  })

  it('keeps records in memory while the disk is full, and warns once', () => {
    const { disk, events, spill } = setUp()
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    const entries = TEXTS.map((text) => spill.put(Buffer.from(text)))
    assert.deepEqual(entries.map(String), TEXTS)
    assert.deepEqual(events, ['streams.state_in_memory'])
    disk.fault = () => undefined
    assert.equal(Buffer.isBuffer(spill.put(Buffer.from('lmno'))), false)
  })
})
