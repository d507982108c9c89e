import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { APPEND_TIMES, isForeignEntry } from '../files/names.ts'
import { NO_HISTORY } from '../write/appender.ts'
import { DIRECTORY, LogFixture, TINY } from '../write/testing/log-fixture.ts'

const HOUR_MS = 3_600_000
const timeOf = ({ log }: LogFixture, offset: number) => log.appendTimes.latest(offset, offset + 1)

describe('storage/log/state/append-times', () => {
  it('needs no file for a log with one segment', async () => {
    const fixture = await LogFixture.of('ab')
    const appendedMs = fixture.nowMs
    await fixture.world.runFor(HOUR_MS)
    await fixture.done(fixture.log.close())
    await fixture.restart(true)
    assert.deepEqual(fixture.files(/append-times/), [])
    assert.ok(Math.abs(timeOf(fixture, 1) - appendedMs) < 1000)
  })

  it('uses a file name that every release takes for a part of the log', () => {
    assert.ok(APPEND_TIMES.startsWith('._'))
    assert.ok(!isForeignEntry({ name: APPEND_TIMES, isDirectory: false }))
  })

  it('falls back to the times of the segments if the file is corrupt', async () => {
    const fixture = await LogFixture.of('abc', TINY)
    const appendedMs = fixture.nowMs
    const path = `${DIRECTORY}/${APPEND_TIMES}`
    fixture.disk.flip(path, fixture.disk.sizeOf(path) - 13, 0)
    await fixture.world.runFor(HOUR_MS)
    await fixture.restart()
    assert.ok(Math.abs(timeOf(fixture, 0) - appendedMs) < 1000)
  })

  for (const seed of seeds(10)) {
    it(`never dates a record too early, and keeps few marks (seed ${seed})`, async () => {
      const random = new SimRandom(seed)
      const fixture = await LogFixture.of('', { segmentBytes: random.pick([2000, 1_000_000]) })
      const appendedMs: number[] = []
      const mayCrash = seed % 2 === 1
      for (let step = 0; step < 300; step++) {
        const { log } = fixture
        await fixture.world.runFor(random.below(HOUR_MS))
        if (random.chance(0.03)) {
          await fixture.done(log.truncateTo(Math.max(0, log.logEndOffset - random.below(5))))
          appendedMs.length = log.logEndOffset
        }
        if (random.chance(0.3)) {
          const timeMs = Math.max(appendedMs.at(-1) ?? 0, fixture.nowMs - random.below(HOUR_MS))
          const batch = fixture.batch('copy', { baseOffset: log.logEndOffset })
          const appendTimes = [{ endOffset: log.logEndOffset + 1, timeMs }]
          log.appendAsFollower(batch, 0, batch.length, { ...NO_HISTORY, appendTimes })
          appendedMs.push(timeMs)
          await fixture.commit()
        } else {
          appendedMs.push(Math.floor(fixture.nowMs))
          await fixture.commit('own')
        }
        if (mayCrash && random.chance(0.05)) await fixture.restart()
        else await fixture.checkpoint()
      }
      const { log, nowMs } = fixture
      const stepMs = (nowMs - appendedMs[0]!) / 16
      for (const [offset, trueMs] of appendedMs.entries()) {
        const lateMs = timeOf(fixture, offset) - trueMs
        assert.ok(lateMs >= 0, `offset ${offset} is ${-lateMs} ms early`)
        if (mayCrash) continue
        const endsSegment = fixture.segmentAt(offset).nextOffset === offset + 1
        assert.ok(lateMs <= (endsSegment ? 1000 : stepMs), `offset ${offset} is ${lateMs} ms late`)
      }
      assert.ok(log.appendTimes.between(0).length <= 65 + log.segmentCount())
    })
  }
})
