import assert from 'node:assert/strict'
import { LogFixture, pathOf } from '../write/testing/log-fixture.ts'

/** Most records follow a gap. The segments start at these offsets. */
const BASES = [0, 9, 19]

async function logWithGaps(isCompacted: boolean): Promise<LogFixture> {
  const fixture = await LogFixture.of('', { segmentBytes: 400, isCompacted })
  // A segment that has its first gap after a record would roll there.
  for (let i = 0; i < 12; i++) fixture.follow('v', Math.max(1, 2 * i))
  await fixture.commit()
  await fixture.checkpoint()
  assert.deepEqual(
    fixture
      .files(/\.log$/)
      .sort()
      .map(Number.parseFloat),
    BASES,
  )
  return fixture
}

/** Each fault returns the first record that it destroys. The last one is at offset 18. */
const FAULTS: Record<string, (fixture: LogFixture) => number> = {
  deleted({ disk }) {
    disk.replace(pathOf(9), undefined)
    return 10
  },
  emptied({ disk }) {
    disk.shorten(pathOf(9), 0)
    return 10
  },
  'emptied along with its .sums file'({ disk }) {
    for (const suffix of ['.log', '.sums']) disk.shorten(pathOf(9, suffix), 0)
    return 10
  },
  'shortened by whole batches'({ disk }) {
    disk.shorten(pathOf(9), (3 * disk.sizeOf(pathOf(9))) / 5)
    return 16
  },
}
const RECOVERY_POINTS = { later: 23, 'at its end': 19, lost: undefined }

describe('storage/log/recovery/missing-segments', () => {
  for (const isCompacted of [true, false]) {
    const log = isCompacted ? 'a compacted log' : 'a log that was copied from a compacted one'
    for (const [where, recoveryPoint] of Object.entries(RECOVERY_POINTS)) {
      for (const [name, fault] of Object.entries(FAULTS)) {
        it(`finds a segment ${name} in ${log}, with the recovery point ${where}`, async () => {
          const fixture = await logWithGaps(isCompacted)
          const firstLost = fault(fixture)
          // A recovery must not destroy the evidence for the next one.
          for (const point of [recoveryPoint, recoveryPoint, 23]) {
            fixture.recoveryPoint = point
            await fixture.restart()
            await fixture.done(
              fixture.log.repair.scrub({ isDue: () => true, rest: async () => true }),
            )
            assert.deepEqual(fixture.log.integrity.holes, [
              { fromOffset: firstLost - 1, toOffset: 19 },
            ])
          }
        })
      }
    }

    // A checkpoint that replaces a lost one has no entry for a log that was not open yet.
    for (const [where, recoveryPoint] of Object.entries({ ...RECOVERY_POINTS, 'back at 0': 0 })) {
      it(`takes no gap for a loss in ${log}, with the recovery point ${where}`, async () => {
        const fixture = await logWithGaps(isCompacted)
        const { compaction, cuts } = fixture.log
        const [, old] = compaction.closedSegments()
        const cleaned = compaction.startCleaned(9)
        const bytes = fixture.disk.peek(pathOf(9))
        cleaned.append(bytes, 0, bytes.length / 5)
        assert.ok(await fixture.done(compaction.replace([old!], cleaned, cuts)))
        fixture.recoveryPoint = recoveryPoint
        await fixture.restart()
        assert.deepEqual([fixture.log.integrity.holes, fixture.read().length], [[], 8])
      })
    }
  }
})
