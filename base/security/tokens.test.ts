import assert from 'node:assert/strict'
import {
  type CryptoKey,
  exportJWK,
  generateKeyPair,
  type JWTPayload,
  SignJWT,
  UnsecuredJWT,
} from 'jose'
import { SimClock } from '../sim/clock.ts'
import { Scheduler } from '../sim/scheduler.ts'
import { checkKeysUrl } from './issuer-keys.ts'
import { TokenExchange } from './token-exchange.ts'
import { type TokenOptions, TokenRejected, TokenVerifier } from './tokens.ts'

const ISSUER = 'https://id.example.com'
const KEYS = `${ISSUER}/keys`
const HOUR = 3600

const OPTIONS: TokenOptions = {
  issuer: ISSUER,
  audiences: ['kafka', 'streams'],
  keysUrl: KEYS,
  userClaim: 'sub',
  skewSeconds: 30,
  refreshMs: HOUR * 1000,
}

/** A fake identity provider whose keys and availability the test controls. */
class Provider {
  readonly asked: string[] = []
  readonly answers = new Map<string, unknown>()
  keys: object[] = []
  isDown = false

  readonly fetch = (async (url: string) => {
    this.asked.push(url)
    if (this.isDown) throw new Error('no way there')
    const answer = this.answers.get(url) ?? (url === KEYS ? { keys: this.keys } : undefined)
    return new Response(JSON.stringify(answer ?? {}), { status: answer === undefined ? 404 : 200 })
  }) as unknown as typeof fetch

  /** Replaces the published key with a new one, and returns its private key. */
  async rotate(kid: string): Promise<CryptoKey> {
    const { publicKey, privateKey } = await generateKeyPair('ES256')
    this.keys = [{ ...(await exportJWK(publicKey)), kid, alg: 'ES256' }]
    return privateKey
  }
}

describe('base/security/tokens', () => {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const nowSeconds = () => Math.floor(clock.nowMs() / 1000)
  let provider: Provider
  let key: CryptoKey

  beforeEach(async () => {
    provider = new Provider()
    key = await provider.rotate('one')
  })

  const verifier = (given: Partial<TokenOptions> = {}) =>
    new TokenVerifier({ ...OPTIONS, ...given }, { clock, fetch: provider.fetch })
  const claims = (given: JWTPayload = {}): JWTPayload => ({
    iss: ISSUER,
    aud: 'kafka',
    sub: 'alice',
    iat: nowSeconds(),
    exp: nowSeconds() + HOUR,
    ...given,
  })
  const sign = (given: JWTPayload = {}, by = key, kid = 'one') =>
    new SignJWT(claims(given)).setProtectedHeader({ alg: 'ES256', kid }).sign(by)
  const refuses = (token: string, reason: RegExp, tokens = verifier()) =>
    assert.rejects(tokens.verify(token), (error) => {
      return error instanceof TokenRejected && reason.test(error.message)
    })

  it('accepts a token for this cluster until it expires', async () => {
    const tokens = verifier()
    const found = await tokens.verify(await sign())
    assert.deepEqual(found, { user: 'alice', endsAtMs: (nowSeconds() + HOUR) * 1000 })
    assert.equal((await tokens.verify(await sign({ aud: ['x', 'streams'] }))).user, 'alice')
    assert.deepEqual(provider.asked, [KEYS], 'keys are kept')
  })

  it('rejects expired, foreign, unsigned and future tokens', async () => {
    const stranger = (await generateKeyPair('ES256')).privateKey
    const past = nowSeconds() - 31
    await refuses(await sign({ exp: past }), /"exp" claim timestamp check failed/)
    await refuses(await sign({ nbf: nowSeconds() + 60 }), /"nbf" claim/)
    await refuses(await sign({ iat: nowSeconds() + 60 }), /iat claim/)
    await refuses(await sign({ iss: 'https://other.example.com' }), /"iss" claim/)
    await refuses(await sign({ aud: 'shop' }), /"aud" claim/)
    await refuses(await sign({}, stranger), /signature verification failed/)
    await refuses(await sign({}, key, 'two'), /no applicable key/)
    await refuses(new UnsecuredJWT(claims()).encode(), /"alg"/)
    const secret = new TextEncoder().encode('x'.repeat(32))
    const symmetric = new SignJWT(claims()).setProtectedHeader({ alg: 'HS256', kid: 'one' })
    await refuses(await symmetric.sign(secret), /"alg"/)
    for (const missing of ['exp', 'iat', 'sub', 'aud', 'iss']) {
      await refuses(await sign({ [missing]: undefined }), new RegExp(missing))
    }
    await refuses(await sign({ sub: '' }), /sub claim/)
    await refuses('a.b.c', /invalid token/)
    const [head, , signature] = (await sign()).split('.')
    const body = Buffer.from(JSON.stringify(claims({ sub: 'admin' }))).toString('base64url')
    await refuses(`${head}.${body}.${signature}`, /signature verification failed/)
  })

  it('picks up rotated keys, and keeps working while the provider is down', async () => {
    const tokens = verifier()
    await tokens.verify(await sign())
    provider.isDown = true
    await scheduler.runFor(2 * HOUR * 1000)
    assert.equal((await tokens.verify(await sign())).user, 'alice')
    await scheduler.runFor(24 * HOUR * 1000)
    await refuses(await sign(), /no way there/, tokens)
    provider.isDown = false
    const old = key
    key = await provider.rotate('two')
    assert.equal((await tokens.verify(await sign({}, key, 'two'))).user, 'alice')
    await refuses(await sign({}, old), /no applicable key/, tokens)
  })

  it('expires cached keys while the provider responds without keys', async () => {
    const tokens = verifier()
    await tokens.verify(await sign())
    provider.answers.set(KEYS, { message: 'This service has moved.' })
    await scheduler.runFor(20 * HOUR * 1000)
    assert.equal((await tokens.verify(await sign())).user, 'alice')
    await scheduler.runFor(20 * HOUR * 1000)
    await refuses(await sign(), /Key Set malformed/, tokens)
  })

  it('does not use expired keys while another request is refreshing them', async () => {
    const tokens = verifier()
    await tokens.verify(await sign())
    await provider.rotate('two')
    await scheduler.runFor(26 * HOUR * 1000)
    const token = await sign()
    await Promise.all([1, 2].map(() => refuses(token, /no applicable key/, tokens)))
  })

  it('rejects a withdrawn key on the first use after the refresh interval', async () => {
    const tokens = verifier()
    await tokens.verify(await sign())
    await provider.rotate('two')
    await scheduler.runFor(HOUR * 1000 + 1)
    await refuses(await sign(), /no applicable key/, tokens)
  })

  it('tries every matching key, and follows a key that is replaced under its ID', async () => {
    const [first] = provider.keys
    const second = await provider.rotate('one')
    provider.keys.push(first!)
    const tokens = verifier()
    for (const by of [key, second]) assert.ok(await tokens.verify(await sign({}, by)))
    await refuses(await sign({ aud: 'shop' }), /"aud" claim/, tokens)
    const third = await provider.rotate('one')
    await refuses(await sign({}, third), /signature verification failed/, tokens)
    await scheduler.runFor(30_000)
    assert.ok(await tokens.verify(await sign({}, third)))
  })

  it('keeps its keys after one empty key set, but not if the set stays empty', async () => {
    const tokens = verifier()
    const { keys } = provider
    await tokens.verify(await sign())
    provider.keys = []
    await scheduler.runFor(HOUR * 1000 + 1)
    for (const _ of [1, 2]) assert.ok(await tokens.verify(await sign()))
    await scheduler.runFor(30_000)
    await refuses(await sign(), /no keys/, tokens)
    provider.keys = keys
    assert.ok(await tokens.verify(await sign()))
  })

  it('fails retriably while the keys cannot be fetched', async () => {
    provider.isDown = true
    const message = Buffer.from(`n,,\x01auth=Bearer ${await sign()}\x01\x01`)
    const step = await new TokenExchange(verifier()).step(message)
    assert.deepEqual(step, { ...step, kind: 'refused', isRetriable: true })
  })

  it('fails retriably for a new key until it may fetch the keys again', async () => {
    const tokens = verifier()
    await tokens.verify(await sign())
    const next = await provider.rotate('two')
    for (const kid of ['one', 'two']) {
      await assert.rejects(tokens.verify(await sign({}, next, kid)), { isRetriable: true })
    }
    for (const given of [{ iat: nowSeconds() - HOUR }, { iss: 'https://other.example.com' }]) {
      await assert.rejects(tokens.verify(await sign(given, next, 'two')), { isRetriable: false })
    }
    await scheduler.runFor(30_000)
    await assert.rejects(tokens.verify(await sign({}, next, 'three')), { isRetriable: false })
    assert.ok(await tokens.verify(await sign({}, next, 'two')))
  })

  it('retries a failed refresh within a short refresh interval', async () => {
    const tokens = verifier({ refreshMs: 2000 })
    await tokens.verify(await sign())
    provider.keys = []
    await scheduler.runFor(2001)
    await tokens.verify(await sign())
    await provider.rotate('two')
    await scheduler.runFor(2001)
    await refuses(await sign(), /no applicable key/, tokens)
  })

  it('gives a session to a token that is valid only because of the clock skew', async () => {
    const { endsAtMs } = await verifier().verify(await sign({ exp: nowSeconds() - 5 }))
    assert.equal(endsAtMs, (nowSeconds() + 25) * 1000)
  })

  it('accepts an authorization ID that contains a comma or an equals sign', async () => {
    const token = await sign({ sub: 'CN=alice,O=shop' })
    const message = `n,a=CN=3Dalice=2CO=3Dshop,\x01auth=Bearer ${token}\x01\x01`
    const step = await new TokenExchange(verifier()).step(Buffer.from(message))
    assert.equal(step.kind === 'done' && step.user, 'CN=alice,O=shop')
  })

  it('discovers the JWKS URL, and checks the issuer of the discovery document', async () => {
    const page = `${ISSUER}/.well-known/openid-configuration`
    const discovering = verifier({ keysUrl: undefined })
    const find = (jwks_uri: string, issuer = ISSUER) =>
      provider.answers.set(page, { issuer, jwks_uri })
    await refuses(await sign(), /404/, discovering)
    find(KEYS, 'https://other.example.com')
    await refuses(await sign(), /expected issuer/, discovering)
    find('http://id.example.com/keys')
    await refuses(await sign(), /https:/, discovering)
    find(KEYS)
    assert.equal((await discovering.verify(await sign())).user, 'alice')
  })

  it('rejects a JWKS URL that could be tampered with in transit', () => {
    assert.equal(checkKeysUrl('https://a.example/keys'), undefined)
    assert.equal(checkKeysUrl('http://127.0.0.1:8080/keys'), undefined)
    assert.match(checkKeysUrl('http://a.example/keys')!, /https/)
    assert.match(checkKeysUrl('http://localhost.a.example/keys')!, /https/)
    assert.match(checkKeysUrl('file:///keys')!, /https/)
    assert.match(checkKeysUrl('keys')!, /not a valid URL/)
  })

  it('does not accept a second token after rejecting one', async () => {
    const exchange = new TokenExchange(verifier())
    const show = (token: string) =>
      exchange.step(Buffer.from(`n,,\x01auth=Bearer ${token}\x01\x01`))
    assert.equal((await show(await sign({ aud: 'shop' }))).kind, 'next')
    assert.equal((await show(await sign())).kind, 'refused')
  })

  it('parses the client message, and reports a failure in two steps', async () => {
    const tell = async (message: string) => {
      const exchange = new TokenExchange({
        verify: (token) => {
          if (token === 'a.b.c') return Promise.resolve({ user: 'alice', endsAtMs: 5 })
          return Promise.reject(new TokenRejected('no'))
        },
      })
      const first = await exchange.step(Buffer.from(message))
      return first.kind === 'next' ? exchange.step(Buffer.from('\x01')) : first
    }
    const good = { kind: 'done', answer: Buffer.alloc(0), user: 'alice', endsAtMs: 5 }
    assert.deepEqual(await tell('n,,\x01auth=Bearer a.b.c\x01\x01'), good)
    assert.deepEqual(await tell('n,a=alice,\x01auth=Bearer a.b.c\x01x=y\x01\x01'), good)
    for (const message of [
      'n,a=bob,\x01auth=Bearer a.b.c\x01\x01',
      'n,,\x01auth=Bearer a.b.d\x01\x01',
      'n,,\x01auth=Bearer a.b.c\x01',
      'n,,\x01auth=Bearer a.b.c',
      'n,,\x01auth=Basic a.b.c\x01\x01',
      'y,,\x01auth=Bearer a.b.c\x01\x01',
      'n,,\x01\x01',
      '',
    ]) {
      assert.equal((await tell(message)).kind, 'refused', JSON.stringify(message))
    }
  })
})
