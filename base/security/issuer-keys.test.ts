import assert from 'node:assert/strict'
import { delay } from '../clock.ts'
import { SimClock } from '../sim/clock.ts'
import { Scheduler } from '../sim/scheduler.ts'
import { IssuerKeys } from './issuer-keys.ts'

describe('base/security/issuer-keys', () => {
  it('waits only once for an issuer that hangs, and again after a quiet minute', async () => {
    const scheduler = new Scheduler()
    const clock = new SimClock(scheduler)
    let kid: string | undefined = 'old'
    const readText = async () => {
      if (kid !== undefined) return JSON.stringify({ keys: [{ kty: 'EC', kid }] })
      await delay(clock, 5000)
      throw new DOMException('timed out', 'TimeoutError')
    }
    const options = { issuer: 'shop', keysUrl: 'file:///keys', refreshMs: 60_000 }
    const keys = new IssuerKeys(options, { clock, readText, fetch: () => assert.fail() })
    const kidAfter = async (pauseMs: number, limitMs: number) => {
      await scheduler.runFor(pauseMs)
      return (await scheduler.complete(keys.current(), limitMs)).keys[0]!.kid
    }
    await keys.current()
    kid = undefined
    assert.equal(await kidAfter(61_000, 6000), 'old')
    for (let round = 0; round < 30; round++) assert.equal(await kidAfter(7000, 1), 'old')
    kid = 'new'
    assert.equal(await kidAfter(66_000, 1), 'new')
  })
})
