/** Tests that reading ahead of bursts of one key leaves no more work than `close()` can finish. */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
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
})
