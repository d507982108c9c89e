import assert from 'node:assert/strict'
import { CorruptionError } from '../../../base/errors.ts'
import { areCrcsValid } from '../../../base/wire/batch/batch-crcs.ts'
import { ReadPlan } from '../partition-log.ts'
import { LogFixture } from '../write/testing/log-fixture.ts'

/** Copies the log from its start, and runs `meanwhile` while the CRCs are being checked. */
function copy({ log }: LogFixture, meanwhile: () => Promise<void> | void = () => {}) {
  const plan = new ReadPlan()
  const target = Buffer.alloc(4096)
  log.reader.locate(0, log.logEndOffset, plan)
  return log.reader.copyAsync(plan, 1, target, 0, plan.firstBatchBytes, async (bytes) => {
    const isValid = areCrcsValid(bytes, 0, bytes.length)
    await meanwhile()
    return isValid
  })
}

describe('storage/log/read, with CRCs that another thread checks', () => {
  it('serves nothing of a segment that is truncated or replaced meanwhile', async () => {
    for (const cut of ['truncateTo', 'truncateFullyAndStartAt'] as const) {
      const fixture = await LogFixture.of('', {})
      await fixture.commit('old')
      assert.ok((await fixture.done(copy(fixture))) > 0)
      const replace = async (): Promise<void> => {
        await fixture.log[cut](0)
        fixture.append('new')
      }
      assert.equal(await fixture.done(copy(fixture, replace)), 0, cut)
    }
  })

  it('reports a batch that fails its CRC', async () => {
    const fixture = await LogFixture.of('', {})
    await fixture.commit('old')
    await fixture.checkpoint()
    const { file, sizeBytes } = fixture.segmentAt(0)
    fixture.disk.flip(file.path, sizeBytes - 2, 0)
    await assert.rejects(fixture.done(copy(fixture)), CorruptionError)
  })
})
