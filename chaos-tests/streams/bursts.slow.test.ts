/** Tests that reading ahead of bursts of one key leaves no more work than `close()` can finish. */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { clientOn } from '../../libraries/client/connected-client.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const uploads = topic('uploads', { key: string, value: json<number>() })

/** The length of a burst, and the duration of a call before and during `close()`. */
const BURSTS: [number, number, number][] = [
  [50, 10, 200],
  [50, 50, 500],
  [20, 150, 1000],
  [50, 20, 400],
  [50, 25, 500],
  [20, 100, 100],
  [200, 4, 100],
]

/** Starts 16 handlers on a backlog of bursts, and resolves after the first call. */
async function startUploads(site: Site, runner: string, length: number, firstMs: number) {
  await site.create('uploads', 1)
  const records = Array.from({ length: 40 * length }, (_, value) => {
    return { key: `${Math.floor(value / length)}`, value }
  })
  await site.write('uploads', records)
  const handled: number[] = []
  let [callMs, startedCount, peak] = [firstMs, 0, 0]
  const handle = async (value: number) => {
    peak = Math.max(peak, ++startedCount - handled.length)
    await delay(site.client.clock, callMs)
    handled.push(value)
  }
  const options = { concurrency: 16 }
  const devices = app('devices', (t) => t.each('store', uploads, options, handle))
  const client = clientOn(site.all.connect(), new SimRandom(1))
  const consume = () =>
    client.consume(uploads, { ...options, group: 'g' }, ({ value }) => handle(value!))
  const running = await (runner === 'each'
    ? site.start('a', () => devices)
    : site.all.ask(consume()))
  while (handled.length === 0) await site.runFor(callMs)
  return {
    get peak() {
      return peak
    },
    /** Slows the handler, closes, checks that no gap is left, and returns how long it took. */
    async closeAt(slowMs: number): Promise<number> {
      callMs = slowMs
      const startMs = site.all.cluster.nowMs
      await site.all.ask(running.close())
      assert.equal(handled.length, Math.max(...handled) + 1)
      return site.all.cluster.nowMs - startMs
    },
  }
}

describe('closing during bursts of one key', () => {
  for (const concurrency of shortOrLong([16], [16, 64])) {
    for (const callMs of shortOrLong([2500], [1000, 2500])) {
      it(`leaves no gap with ${concurrency} handlers of ${callMs} ms`, () =>
        Site.play('bursts', async (site) => {
          await site.create('uploads', 1)
          const records = Array.from({ length: 2 * concurrency ** 2 }, (_, value) => {
            return { key: `${Math.floor(value / (concurrency - 1))}`, value }
          })
          await site.write('uploads', records)
          const handled: number[] = []
          await site.start('a', ({ clock }) =>
            app('devices', (t) =>
              t.each('store', uploads, { concurrency }, async (value) => {
                await delay(clock, callMs)
                handled.push(value)
              }),
            ),
          )
          // The second burst begins after the handler has been measured.
          await site.runFor((concurrency - 3) * callMs)
          await site.stop('a')
          assert.equal(handled.length, Math.max(...handled) + 1)
        }))
    }
  }

  for (const runner of ['each', 'consume']) {
    for (const [length, callMs, slowMs] of shortOrLong(BURSTS.slice(0, 3), BURSTS)) {
      it(`overlaps ${length} calls of ${callMs} ms in ${runner}, and drains at ${slowMs} ms`, () =>
        Site.play('slowed', async (site) => {
          const run = await startUploads(site, runner, length, callMs)
          await site.runFor(1.5 * length * callMs)
          // A consumer lets at most 256 records wait.
          const least = runner === 'each' ? 16 : Math.floor(256 / length)
          assert.ok(run.peak >= least, `${run.peak} calls at a time`)
          assert.ok((await run.closeAt(slowMs)) < (length + 2) * slowMs)
        }))
    }

    for (const seed of seeds(shortOrLong(3, 20), 1)) {
      it(`drains a long burst within a few slowed calls in ${runner} (seed ${seed})`, () =>
        Site.play('generated', async (site) => {
          const random = new SimRandom(seed)
          const length = 30 + random.below(170)
          const callMs = Math.ceil((length > 64 ? 1100 : 4400) / length) * (1 + random.below(4))
          const run = await startUploads(site, runner, length, callMs)
          await site.runFor(random.below(3 * length * callMs))
          assert.ok((await run.closeAt(1000)) < 13_000)
        }))
    }

    it(`does not pass a burst that needs most of a drain in ${runner}`, () =>
      Site.play('long', async (site) => {
        const run = await startUploads(site, runner, 50, 500)
        await site.runFor(5000)
        assert.ok((await run.closeAt(1000)) < 2000)
      }))
  }
})
