import assert from 'node:assert/strict'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { batchSizeAt, lastOffsetAt, maxTimestampAt } from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, encodeBatch } from '../../../base/wire/batch/records.ts'
import { ReadPlan } from '../partition-log.ts'
import { DIRECTORY, LogFixture } from '../write/testing/log-fixture.ts'

/** Returns a follower whose records have their offset as their value and in their timestamp. */
async function followerOf(random: SimRandom, hasGaps: boolean) {
  const fixture = await LogFixture.of('', { isCompacted: hasGaps, isDeleted: false })
  const firstMs = fixture.nowMs
  const offsets: number[] = []
  for (let baseOffset = 0; offsets.length < 12; baseOffset++) {
    if (hasGaps && random.chance(0.4)) baseOffset += random.between(1, 9)
    const record = { timestampMs: firstMs + baseOffset, value: Buffer.from(`${baseOffset}`) }
    const batch = encodeBatch([{ ...record, key: record.value }], { leaderEpoch: 1, baseOffset })
    fixture.log.appendAsFollower(batch, 0, batch.length)
    offsets.push(baseOffset)
  }
  await fixture.commit()
  await fixture.checkpoint()
  return { fixture, offsets, firstMs }
}

function flipBaseOffset({ disk, log }: LogFixture, random: SimRandom): void {
  const places = log.reader.segmentFiles().flatMap(({ name }) => {
    const path = `${DIRECTORY}/${name}`
    const bytes = disk.peek(path)
    const found: [string, number][] = []
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) found.push([path, at])
    return found
  })
  const [path, position] = random.pick(places)
  disk.flip(path, position + 7, random.below(5))
}

/** Returns the offset and value of each record that a fetch gets, or undefined if it fails. */
function fetch({ log }: LogFixture, fromOffset: number): number[][] | undefined {
  const plan = new ReadPlan()
  const target = Buffer.alloc(4096)
  log.reader.locate(fromOffset, log.logEndOffset, plan)
  if (plan.error !== 0) return undefined
  try {
    const bytes = log.reader.copy(plan, log.logEndOffset, target, 0, target.length)
    return [...decodeBatches(target, 0, bytes)].map(({ offset, value }) => [offset, Number(value)])
  } catch (error) {
    assert.ok(error instanceof CorruptionError)
    return undefined
  }
}

/** Rewrites the indexes as a release did that indexed a segment with gaps like any other. */
async function thinIndexes(fixture: LogFixture): Promise<void> {
  for (const { name } of fixture.log.reader.segmentFiles()) {
    const segment = fixture.segmentAt(Number(name.slice(0, 20)))
    const { indexes, hasGaps } = segment
    const bytes = fixture.disk.peek(segment.path)
    indexes.clear()
    segment.hasGaps = false
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      const size = batchSizeAt(bytes, at)
      indexes.note(at, size, lastOffsetAt(bytes, at), maxTimestampAt(bytes, at), 300)
    }
    segment.hasGaps = hasGaps
    indexes.save()
    indexes.isDurable = false
  }
  await fixture.checkpoint()
  await fixture.done(fixture.log.close())
  await fixture.restart(true)
}

const scrub = ({ log }: LogFixture) =>
  log.repair.scrub({ isDue: () => true, rest: async () => true })

const HISTORIES: Record<string, (fixture: LogFixture, random: SimRandom) => Promise<unknown>> = {
  'has copied them': async () => {},
  async 'has recovered from a crash'(fixture) {
    await fixture.restart()
    await fixture.checkpoint()
  },
  async 'has scrubbed its sparse indexes'(fixture) {
    await thinIndexes(fixture)
    await fixture.done(scrub(fixture))
    await fixture.checkpoint()
    await fixture.restart()
    const operations = fixture.heal()
    await fixture.done(scrub(fixture))
    assert.deepEqual(operations, [], 'an index is completed only once')
    assert.equal(fixture.probe.rebuiltIndexes, 0, 'a sparse index is not corrupt')
  },
  async 'has crashed while it scrubbed its sparse indexes'(fixture, random) {
    await thinIndexes(fixture)
    const { logEndOffset } = fixture.log
    scrub(fixture).catch(() => {})
    await fixture.world.runFor(random.below(30))
    if (random.chance(0.7)) fixture.host.powerLoss()
    await fixture.restart()
    assert.equal(fixture.log.logEndOffset, logEndOffset)
    await fixture.done(scrub(fixture))
    assert.equal(fixture.log.integrity.needsRepair, false)
  },
  async 'has rebuilt its indexes'(fixture) {
    await fixture.done(fixture.log.close())
    for (const name of fixture.files(/\.(time)?index$/)) {
      await fixture.done(fixture.disk.remove(`${DIRECTORY}/${name}`))
    }
    await fixture.restart(true)
    for (const { name } of fixture.log.reader.segmentFiles()) {
      fixture.segmentAt(Number(name.slice(0, 20))).verifyIndexes()
    }
  },
}

describe('storage/log/read: a corrupt base offset', () => {
  for (const hasGaps of [true, false]) {
    for (const [history, happen] of Object.entries(HISTORIES)) {
      const kind = hasGaps ? 'compacted' : 'consecutive'
      it(`moves and hides none of the ${kind} records of a replica that ${history}`, async () => {
        for (const seed of seeds(40)) {
          const random = new SimRandom(seed)
          const { fixture, offsets, firstMs } = await followerOf(random, hasGaps)
          await happen(fixture, random)
          flipBaseOffset(fixture, random)
          const { log } = fixture
          for (let lookup = 0; lookup < 30; lookup++) {
            const from = random.below(log.logEndOffset)
            const expected = offsets.filter((offset) => offset >= from)
            const where = `seed ${seed}, offset ${from}`
            const found = fetch(fixture, from)
            const wanted = expected.slice(0, Math.max(1, found?.length ?? 0)).map((at) => [at, at])
            if (found !== undefined) assert.deepEqual(found, wanted, where)
            await fixture.done(
              log.offsetForTimestamp(firstMs + from, log.logEndOffset).then(
                (one) => assert.equal(one?.offset, expected[0], where),
                (error) => assert.ok(error instanceof StorageError, error),
              ),
            )
          }
        }
      })
    }
  }
})
