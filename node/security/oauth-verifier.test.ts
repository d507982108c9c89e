import assert from 'node:assert/strict'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { loadSettings } from '../../config/load.ts'
import { httpTokensOf } from './oauth-verifier.ts'

const listener = (name: string) => `
listener.name.${name}.sasl.enabled.mechanisms=OAUTHBEARER
listener.name.${name}.sasl.oauthbearer.expected.issuer=${name}
listener.name.${name}.sasl.oauthbearer.expected.audience=kafka
listener.name.${name}.sasl.oauthbearer.jwks.endpoint.url=file:///keys.json`

describe('node/security/oauth-verifier', () => {
  it('accepts over HTTP the tokens of every listener, and no others', async () => {
    const text = `node.id=1
listeners=A://:1,B://:2,CONTROLLER://:3
listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
${listener('a')}${listener('b')}`
    const clock = new SimClock(new Scheduler())
    const { publicKey, privateKey } = await generateKeyPair('ES256')
    const tokens = httpTokensOf(loadSettings({ file: { path: 'a.properties', text } }), {
      clock,
      fetch: () => assert.fail('the keys are in a file'),
      readText: async () => JSON.stringify({ keys: [await exportJWK(publicKey)] }),
    })!
    const iat = Math.floor(clock.nowMs() / 1000)
    const verify = async (iss: string, aud = 'kafka') => {
      const claims = new SignJWT({ iss, aud, sub: 'alice', iat, exp: iat + 60 })
      return tokens.verify(await claims.setProtectedHeader({ alg: 'ES256' }).sign(privateKey))
    }
    for (const issuer of ['a', 'b']) assert.equal((await verify(issuer)).user, 'alice')
    await assert.rejects(verify('c'), { isRetriable: false })
    await assert.rejects(verify('a', 'shop'), { isRetriable: false })
  })
})
