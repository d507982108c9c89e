import assert from 'node:assert/strict'
import { seeds } from '../../../base/testing/test-run.ts'
import { FIRST, SECOND, StoreFixture } from '../testing/store-fixture.ts'

/** Between file systems, `mv` copies every file, and then deletes every original. */
async function interruptMove(fixture: StoreFixture): Promise<void> {
  const { disk, random } = fixture
  const names = disk
    .list(`${FIRST}/t-0`)
    .map(({ name }) => ({ name, order: random.unit() }))
    .sort((a, b) => a.order - b.order)
    .map(({ name }) => name)
  const steps = random.below(2 * names.length + 1)
  disk.makeDirectory(`${SECOND}/t-0`)
  for (const [at, name] of names.slice(0, steps + 1).entries()) {
    const bytes = disk.readFile(`${FIRST}/t-0/${name}`)
    const copied = at < steps ? bytes : bytes.subarray(0, random.below(bytes.length + 1))
    await fixture.done(disk.replaceFile(`${SECOND}/t-0/${name}`, copied))
  }
  for (const name of names.slice(0, Math.max(0, steps - names.length))) {
    await fixture.done(disk.remove(`${FIRST}/t-0/${name}`))
  }
}

describe('storage/log/store: two copies of a log', () => {
  it('uses the complete one, wherever a move by hand was interrupted', async () => {
    for (const seed of seeds(60)) {
      const fixture = await StoreFixture.of(seed, 33)
      fixture.log.advanceLogStart(2)
      await fixture.done(fixture.store.close())
      fixture.host.kill()
      fixture.host.boot()
      await interruptMove(fixture)
      // The metadata names the original's directory, which may also have been used more recently.
      const named = seed % 2 === 0 ? FIRST : SECOND
      await fixture.start(({ parent, topicId }) => [Number(!!topicId), Number(parent === named)])
      const { logStartOffset, logEndOffset, integrity } = fixture.log
      assert.deepEqual(
        [logStartOffset, logEndOffset, integrity.doubts],
        [2, 33, []],
        `seed ${seed}`,
      )
    }
  })
})
