import assert from 'node:assert/strict'
import { SimClock } from '../sim/clock.ts'
import { Scheduler } from '../sim/scheduler.ts'
import { tokenSupplier } from './token-source.ts'

describe('base/security/token-source', () => {
  it('gives up on a token function that never settles', async () => {
    const scheduler = new Scheduler()
    const deps = { clock: new SimClock(scheduler), fetch, readText: () => '' }
    const token = tokenSupplier({ token: () => new Promise(() => {}) }, deps)
    const rejected = assert.rejects(token(), { isRetriable: true, message: /within 10000 ms/ })
    await scheduler.runFor(10_001)
    await rejected
  })

  it('treats an empty token file as temporary once it has had a token', async () => {
    const texts = ['', 'abc', '']
    const deps = { clock: new SimClock(new Scheduler()), fetch, readText: () => texts.shift()! }
    const token = tokenSupplier({ tokenFile: 'token' }, deps)
    await assert.rejects(token(), { isRetriable: false })
    assert.equal(await token(), 'abc')
    await assert.rejects(token(), { isRetriable: true })
  })

  it('shares a token until it is nearly expired, and does not cache a failure', async () => {
    const scheduler = new Scheduler()
    const requests: RequestInit[] = []
    let status = 200
    const provider = async (_url: unknown, request?: RequestInit) => {
      requests.push(request!)
      const body = { access_token: `token${requests.length}`, expires_in: 100 }
      return new Response(JSON.stringify(body), { status })
    }
    const token = tokenSupplier(
      { tokenEndpoint: 'https://id.example.com', clientId: 'a', clientSecret: 'b', scope: 'c d' },
      { clock: new SimClock(scheduler), fetch: provider, readText: () => '' },
    )
    assert.deepEqual(await Promise.all([token(), token()]), ['token1', 'token1'])
    assert.equal(String(requests[0]!.body), 'grant_type=client_credentials&scope=c+d')
    assert.equal(new Headers(requests[0]!.headers).get('authorization'), 'Basic YTpi')
    await scheduler.runFor(79_000)
    assert.equal(await token(), 'token1')
    await scheduler.runFor(2000)
    status = 503
    await assert.rejects(token(), { isRetriable: true })
    status = 401
    await assert.rejects(token(), { isRetriable: false })
    status = 200
    assert.equal(await token(), 'token4')
  })
})
