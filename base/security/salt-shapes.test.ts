import assert from 'node:assert/strict'
import { createHash, createHmac, randomBytes } from 'node:crypto'
import { distinctShapes } from './salt-shapes.ts'
import { credentialOf, saltPassword } from './scram.ts'
import { ScramExchange, unknownCredential } from './scram-exchange.ts'

const mechanism = 'SCRAM-SHA-256'

describe('base/security/salt-shapes', () => {
  it('gives unknown names every kind of salt that users have, and no other', () => {
    const shapes = distinctShapes([
      { salt: Buffer.from('1k3x9zq0w8e7r6t5y4u3i2o1pa'), iterations: 4096 },
      { salt: Buffer.alloc(64, 0xf0), iterations: 8192 },
      { salt: Buffer.alloc(100, 'a1'), iterations: 4096 },
    ])
    const deps = { mechanism, secret: Buffer.from('secret'), shapes, randomBytes } as const
    const fakes = Array.from({ length: 100 }, (_, at) => unknownCredential(deps, `user${at}`))
    assert.deepEqual(new Set(distinctShapes(fakes)), new Set(shapes))
    const again = unknownCredential({ ...deps, shapes: shapes.toReversed() }, 'user0')
    assert.deepEqual(again.salt, fakes[0]!.salt)
  })
})

describe('base/security/scram: extensions', () => {
  it('ignores unknown ones, and looks for a token only if tokenauth is true', async () => {
    const salted = { salt: Buffer.from('salt'), iterations: 4096 }
    const password = await saltPassword(mechanism, 'secret', salted)
    const credential = credentialOf(mechanism, password, salted)
    const hmac = (key: Buffer, text: string) => createHmac('sha256', key).update(text).digest()
    for (const [first, last, kind] of [
      [',tokenauth=false', '', 'done'],
      [',trace=a=b,tokenauth=no', ',x=1', 'done'],
      [',x=1,tokenauth=TRUE', '', 'refused'],
    ]) {
      const find = () => credential
      const exchange = new ScramExchange({ mechanism, find, secret: undefined, randomBytes })
      const bare = `n=alice,r=abc${first}`
      const step = await exchange.step(Buffer.from(`n,,${bare}`))
      assert.ok(step.kind === 'next')
      const final = `c=biws,${step.answer.toString().split(',')[0]}${last}`
      const key = hmac(password, 'Client Key')
      const signature = hmac(
        createHash('sha256').update(key).digest(),
        `${bare},${step.answer},${final}`,
      )
      const proof = Buffer.from(key.map((byte, at) => byte ^ signature[at]!)).toString('base64')
      assert.equal((await exchange.step(Buffer.from(`${final},p=${proof}`))).kind, kind, first)
    }
  })
})
