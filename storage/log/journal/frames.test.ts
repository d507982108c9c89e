import assert from 'node:assert/strict'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Contents, FrameBuilder, filterBitOf, SALT_BYTES, SECTOR_BYTES } from './frames.ts'
import { Generation, journalPath } from './generation.ts'

const SECTORS = 10
const NAMES = ['a', 'b', 'c']

/** Writes a frame of two sectors for each log, and returns the start of the file. */
async function write(disk: SimDisk, salt: Buffer, names: readonly string[]): Promise<Buffer> {
  const generation = await Generation.create(disk, 'data', 0, salt, 0)
  for (const name of names.map((one) => Buffer.from(one))) {
    const frame = new FrameBuilder()
    const entry = { baseOffset: 0, from: 0, to: SECTOR_BYTES, copyTo() {}, onCommitted() {} }
    frame.add({ id: 0, name, filterBit: filterBitOf(name) }, entry)
    await generation.commit(frame, 0, false)
  }
  return disk.peek(journalPath('data', 0)).subarray(0, SECTORS * SECTOR_BYTES)
}

describe('storage/log/journal/frames', () => {
  it('neither invents nor silently loses an entry if a sector is stale or misplaced', async () => {
    const disk = new SimDisk({ random: new SimRandom(1) })
    disk.makeDirectory('data')
    const earlier = await write(disk, Buffer.alloc(SALT_BYTES, 1), ['v', 'w', 'x', 'y', 'z'])
    const salt = Buffer.alloc(SALT_BYTES, 2)
    const file = await write(disk, salt, NAMES)
    const positions = Array.from({ length: SECTORS }, (_, sector) => sector * SECTOR_BYTES)
    const sectorOf = (bytes: Buffer, at: number) => bytes.subarray(at, at + SECTOR_BYTES)
    for (const at of positions) {
      const replacements = [
        ...positions.map((from) => sectorOf(file, from)),
        ...positions.map((from) => file.subarray(from, from + 2 * SECTOR_BYTES)),
        sectorOf(earlier, at),
        Buffer.from(sectorOf(file, at)).fill(0, 32),
      ]
      for (const replacement of replacements) {
        const changed = Buffer.from(file)
        replacement.copy(changed, at)
        const contents = new Contents()
        contents.read(changed, salt.toString('hex'))
        const found = contents.entries.map(({ name }) => name)
        const expected = NAMES.filter((name) => found.includes(name) || !contents.mayHaveLost(name))
        assert.deepEqual(found, expected, `position ${at}`)
      }
    }
    for (const end of positions.slice(0, 2 * NAMES.length)) {
      const contents = new Contents()
      contents.read(file.subarray(0, end), salt.toString('hex'))
      assert.ok(contents.mayHaveLost('c'))
    }
  })
})
