/** Tests stores whose keys were written with a former key codec. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { app, json, string, topic } from '../app.ts'
import { driver } from '../testing/driver.ts'

/** Leaves the bytes of a key as they are. */
const asWritten = { ...string, name: 'json' }
const checked = json({
  '~standard': { version: 1, validate: (value: unknown) => ({ value }) },
}) as typeof string
const topicOf = (name: string, key: typeof string) => topic(name, { key, value: json<number>() })
const raw = topicOf('in', string)
const out = topicOf('out', string)
const SPELLINGS = [
  (id: number) => `{"é":${id}}`,
  (id: number) => `{"é": ${id}}`,
  (id: number) => `{"\\u00e9": ${id}}`,
  (id: number) => `{"é":${id}.0}`,
]
const [own, spaced, escaped] = SPELLINGS as [Spelling, Spelling, Spelling]
type Spelling = (id: number) => string

/** Counts the records of a key, until a record of 0 or 100 ms of silence. A timer sends -count. */
const counter = (key: typeof string) =>
  app('shop', (t) => {
    const { state } = t.each(
      'count',
      topicOf('in', key),
      {
        state: json<number>(),
        onTimer: ({ state, send }) => {
          send(out, 'timer', -state.get()!)
          state.delete()
        },
      },
      (value, { state, timer, send, timestampMs }) => {
        if (value === 0) {
          state.delete()
          return timer.cancel()
        }
        state.set((state.get() ?? 0) + 1)
        timer.at(timestampMs + 100)
        send(out, 'record', state.get()!)
      },
    )
    return { state }
  })

describe('keys that a former codec has stored as they were written', () => {
  it('share their state with other encodings', async () => {
    const d = driver(counter(asWritten), { partitions: 1 })
    await d.send(raw, spaced(1), 1)
    const { stores } = await d.upgrade(counter(checked))
    for (const spell of [escaped, own, spaced]) await d.send(raw, spell(1), 1)
    assert.deepEqual(
      d.read(out).map(({ value }) => value),
      [1, 2, 3, 4],
    )
    assert.equal(await stores.state.get({ é: 1 } as never), 4)
  })

  it('are found after a rollback, as are new keys', async () => {
    const d = driver(counter(asWritten), { partitions: 1 })
    await d.send(raw, spaced(1), 1)
    await d.upgrade(counter(checked))
    for (const key of [own(1), spaced(2), escaped(2)]) await d.send(raw, key, 1)
    await d.upgrade(counter(asWritten))
    assert.deepEqual(Object.fromEntries(d.store('count')), { [spaced(1)]: 2, [spaced(2)]: 2 })
  })

  for (const seed of seeds(shortOrLong(5, 20), 1)) {
    it(`give the results of one encoding, with seed ${seed}`, async () => {
      const resultsOf = async (isMixed: boolean) => {
        const random = new SimRandom(seed)
        const d = driver(counter(isMixed ? asWritten : checked), { partitions: 1 })
        for (let at = 0; at < 80; at++) {
          if (at === 10) await d.upgrade(counter(checked))
          const id = random.below(6)
          const spell = SPELLINGS[(at < 10 ? id + seed : random.below(4)) % 4]!
          const value = Number(random.chance(0.85))
          await d.send(raw, (isMixed ? spell : own)(id), value, { timestampMs: 1000 + 13 * at })
          if (random.chance(0.1)) await d.crash()
        }
        return d.read(out)
      }
      assert.deepEqual(await resultsOf(true), await resultsOf(false))
    })
  }

  for (const pair of [
    [own, spaced],
    [spaced, escaped],
  ]) {
    it(`need accept if both ${pair.map((spell) => spell(1))} have state`, async () => {
      const d = driver(counter(asWritten), { partitions: 1 })
      for (const at of [0, 1, 1]) await d.send(raw, pair[at]!(1), 1, { timestampMs: 1000 })
      await assert.rejects(d.upgrade(counter(checked)), /separate state/)
      await d.upgrade(counter(checked), { accept: ['count'] })
      for (const spell of pair) await d.send(raw, spell(1), 1, { timestampMs: 1000 })
      await d.send(raw, own(2), 0, { timestampMs: 1200 })
      const counts = d.read(out).map(({ value }) => value)
      assert.deepEqual(counts.slice(3).sort(), [-2, -3, 2, 3])
    })
  }

  it('stop the start if they are in the changelog of a table', async () => {
    const shop = (key: typeof string) =>
      app('shop', (t) => {
        t.stream(topicOf('orders', key)).lookup(t.table('rows', topicOf('in', key)), () => 1)
      })
    const d = driver(shop(asWritten), { partitions: 1 })
    await d.send(raw, spaced(1), 1)
    await assert.rejects(d.upgrade(shop(checked)), /give the table a new name/)
  })
})

describe('the keys of a new handler', () => {
  it('share their state in any encoding', async () => {
    const d = driver(counter(checked), { partitions: 1 })
    for (const spell of [...SPELLINGS].reverse()) {
      await d.send(raw, spell(1), 1)
      await d.restart()
    }
    assert.equal(await d.stores.state.get({ é: 1 } as never), 4)
  })
})
