import assert from 'node:assert/strict'
import { crc32c } from '../../../base/crc32c.ts'
import { CorruptionError } from '../../../base/errors.ts'
import { SILENT } from '../../../base/logger.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { brokerRecord, idOf, partitionRecord, topicRecord } from '../testing/records.ts'
import { Checkpoints, checkpointName, readCheckpoint } from './snapshot-files.ts'
import { takeSnapshot } from './snapshot-writer.ts'

const DIRECTORY = '/data'
const ID = {
  endOffset: 12,
  term: 3,
  membership: { voters: [{ nodeId: 1, directoryId: idOf(9) }], outgoing: [] },
}

async function checkpointBytes(random: SimRandom): Promise<Buffer> {
  const disk = new SimDisk({ random })
  disk.makeDirectory(DIRECTORY)
  const records = [
    brokerRecord(1, 2),
    topicRecord('a', idOf(1)),
    ...Array.from({ length: 40 }, (_, index) => partitionRecord(idOf(1), index)),
  ]
  const checkpoints = new Checkpoints(disk, DIRECTORY, SILENT)
  const content = { records, nowMs: 1_700_000_000_000, pause: async () => {} }
  assert.ok(await takeSnapshot(checkpoints, ID, content))
  return disk.readFile(`${DIRECTORY}/${checkpointName(12, 3)}`)
}

/** Corrupts the bytes as a failed write might. */
function damaged(bytes: Buffer, random: SimRandom): Buffer {
  if (random.chance(0.3)) return bytes.subarray(0, random.below(bytes.length))
  const copy = Buffer.from(bytes)
  const at = random.below(bytes.length)
  if (random.chance(0.5)) {
    copy[at]! ^= 1 << random.below(8)
    return copy
  }
  const length = Math.min(random.pick([1, 4, 64, 512]), bytes.length - at)
  const from = random.below(bytes.length - length)
  bytes.copy(copy, at, from, from + length)
  return copy
}

describe('kafka/metadata/quorum/snapshot-files', () => {
  it('reads a snapshot as it was written or rejects it', async () => {
    const random = new SimRandom(SEED)
    const bytes = await checkpointBytes(random)
    const whole = readCheckpoint('whole', bytes)
    assert.equal(whole.records.length, 42)
    let refused = 0
    for (let round = 0; round < 3000; round++) {
      try {
        assert.deepEqual(readCheckpoint('damaged', damaged(bytes, random)), whole)
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error
        refused++
      }
    }
    assert.ok(refused > 2000, `${refused} were refused`)
  })

  it('keeps the newest snapshot when one is written while another is received', async () => {
    const arriving = await checkpointBytes(new SimRandom(1))
    const sizeBytes = arriving.length
    const sent = { ...ID, endOffset: 20, sizeBytes, checksum: crc32c(arriving) }
    for (const seed of seeds(30)) {
      const scheduler = new Scheduler()
      const disk = new SimDisk({ random: new SimRandom(seed), scheduler })
      disk.makeDirectory(DIRECTORY)
      const checkpoints = new Checkpoints(disk, DIRECTORY, SILENT)
      const content = { records: [brokerRecord(1, 2)], nowMs: 0, pause: async () => {} }
      await scheduler.complete(takeSnapshot(checkpoints, { ...ID, endOffset: 5 }, content))
      checkpoints.receive(sent, 0, arriving)
      const writing = takeSnapshot(checkpoints, ID, content)
      await scheduler.complete(Promise.all([writing, checkpoints.install(sent)]))
      assert.equal(checkpoints.newest?.endOffset, 20, `seed ${seed}`)
      assert.equal(checkpoints.read().records.length, 42)
      const names = disk.list(DIRECTORY).map(({ name }) => name)
      assert.deepEqual(names, [checkpointName(20, 3)], `seed ${seed}`)
      checkpoints.close()
    }
  })
})
