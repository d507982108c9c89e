import assert from 'node:assert/strict'
import { TestIssuer } from '../../base/security/testing/token-issuer.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { loadSettings } from '../../kafka/config/load.ts'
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
    const provider = new TestIssuer()
    const tokens = httpTokensOf(loadSettings({ file: { path: 'a.properties', text } }), {
      clock,
      fetch: () => assert.fail('the keys are in a file'),
      readText: async () => provider.keySet,
    })!
    const verify = (iss: string, aud = 'kafka') =>
      tokens.verify(provider.token({ iss, aud }, clock.nowMs()))
    for (const issuer of ['a', 'b']) assert.equal((await verify(issuer)).user, 'alice')
    await assert.rejects(verify('c'), { isRetriable: false })
    await assert.rejects(verify('a', 'shop'), { isRetriable: false })
  })
})
