/** Tests that reading ahead of bursts of one key leaves no more work than `close()` can finish. */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { clientOn } from '../../libraries/client/connected-client.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const uploads = topic('uploads', { key: string, value: json<number>() })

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
    for (const quickMs of shortOrLong([10, 50], [10, 20, 25, 50, 100])) {
      it(`leaves no gap if calls of ${quickMs} ms slow 20-fold in ${runner}`, () =>
        Site.play('slowed', async (site) => {
          await site.create('uploads', 1)
          const records = Array.from({ length: 2000 }, (_, value) => {
            return { key: `${Math.floor(value / 50)}`, value }
          })
          await site.write('uploads', records)
          const handled: number[] = []
          let callMs = quickMs
          const handle = async (value: number) => {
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
          while (handled.length < 45) await site.runFor(quickMs)
          callMs *= 20
          const startMs = site.all.cluster.nowMs
          await site.all.ask(running.close())
          const tookMs = site.all.cluster.nowMs - startMs
          assert.ok(tookMs < (quickMs < 50 ? 52 : 12) * callMs, `${tookMs} ms`)
          assert.equal(handled.length, Math.max(...handled) + 1)
        }))
    }
  }
})
