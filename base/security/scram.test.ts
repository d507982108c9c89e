import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import type { ScramMechanism, Step } from './mechanisms.ts'
import { credentialOf, saltPassword } from './scram.ts'
import { ScramClient, ScramKeys } from './scram-client.ts'
import { type ScramDeps, ScramExchange } from './scram-exchange.ts'

const MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
const SECRET = Buffer.alloc(32, 7)
const WRONG = 'unknown user or wrong password'

async function partsWith(mechanism: ScramMechanism, users: Readonly<Record<string, string>>) {
  const known = new Map<string, ReturnType<typeof credentialOf>>()
  for (const [name, password] of Object.entries(users)) {
    const salted = { salt: randomBytes(24), iterations: 4096 }
    const key = await saltPassword(mechanism, password, salted)
    known.set(name, credentialOf(mechanism, key, salted))
  }
  const find = (user: string) => known.get(user)
  return { mechanism, find, secret: SECRET, randomBytes } satisfies ScramDeps
}

async function logIn(deps: ScramDeps, user: string, password: string) {
  const client = new ScramClient({ mechanism: deps.mechanism, user, password }, randomBytes)
  const exchange = new UserExchange(deps)
  const offer = answerOf(exchange.step(client.first()))
  const end = exchange.step(await client.last(offer))
  return { offer: offer.toString(), end, client }
}

function answerOf(step: Step): Buffer {
  assert.ok(step.kind !== 'refused', JSON.stringify(step))
  return step.answer
}

/** An exchange for user credentials, which, unlike one for tokens, responds synchronously. */
class UserExchange extends ScramExchange {
  override step(message: Buffer): Step {
    const step = super.step(message)
    assert.ok(!(step instanceof Promise))
    return step
  }
}

describe('base/security/scram', () => {
  it('derives the credential for the example in RFC 7677', async () => {
    const salted = { salt: Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64'), iterations: 4096 }
    const key = await saltPassword('SCRAM-SHA-256', 'pencil', salted)
    const { serverKey } = credentialOf('SCRAM-SHA-256', key, salted)
    const nonce = 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0'
    const signed =
      `n=user,r=rOprNGfwEbeRWgbNEkqO,r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,` +
      `c=biws,r=${nonce}`
    const signature = createHmac('sha256', serverKey).update(signed).digest('base64')
    assert.equal(signature, '6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=')
  })

  for (const mechanism of MECHANISMS) {
    it(`accepts the correct password (${mechanism})`, async () => {
      const names = ['alice', 'User:*', 'a,b=c', 'Ünïcödé 名前']
      const deps = await partsWith(mechanism, Object.fromEntries(names.map((one) => [one, 'pw'])))
      for (const name of names) {
        const { end, client } = await logIn(deps, name, 'pw')
        assert.equal(end.kind === 'done' && end.user, name)
        assert.ok(client.isProof(answerOf(end)))
      }
    })
  }

  it('shows no difference between an unknown user and a wrong password', async () => {
    const deps = await partsWith('SCRAM-SHA-512', { alice: 'right' })
    const shape = /^r=[^,]{64},s=([^,]{32}),i=4096$/
    const saltOf = (offer: string) => shape.exec(offer)?.[1]
    const known = [await logIn(deps, 'alice', 'x'), await logIn(deps, 'alice', 'x')]
    const unknown = [await logIn(deps, 'nobody', 'x'), await logIn(deps, 'nobody', 'x')]
    for (const [one, other] of [known, unknown]) {
      assert.deepEqual(one!.end, { kind: 'refused', reason: WRONG })
      assert.deepEqual(other!.end, one!.end)
      assert.ok(saltOf(one!.offer) !== undefined)
      assert.equal(saltOf(one!.offer), saltOf(other!.offer), 'the salt stays')
    }
    assert.notEqual(saltOf(known[0]!.offer), saltOf(unknown[0]!.offer))
  })

  it('accepts the final message of librdkafka before 2.6.1, which repeats the nonce', async () => {
    const deps = await partsWith('SCRAM-SHA-256', { alice: 'pw' })
    const credential = deps.find('alice')!
    const key = await saltPassword('SCRAM-SHA-256', 'pw', credential)
    for (const [prefix, binding, isTaken] of [
      ['abc', 'biws', true],
      ['', 'biws', true],
      ['abcabc', 'biws', false],
      ['ab', 'biws', false],
      ['', 'eSws', false], // the channel binding does not match the first message
    ] as const) {
      const exchange = new UserExchange(deps)
      const offer = answerOf(exchange.step(Buffer.from('n,,n=alice,r=abc'))).toString()
      const withoutProof = `c=${binding},r=${prefix}${/r=([^,]+)/.exec(offer)![1]}`
      const proof = proofOf(key, credential.storedKey, `n=alice,r=abc,${offer},${withoutProof}`)
      const end = exchange.step(Buffer.from(`${withoutProof},p=${proof}`))
      assert.equal(end.kind, isTaken ? 'done' : 'refused', `${prefix} ${binding}`)
    }
  })

  it('lets a client derive its keys once, as long as the salt stays', async () => {
    const deps = await partsWith('SCRAM-SHA-512', { alice: 'pw' })
    const login = { mechanism: 'SCRAM-SHA-512', user: 'alice', password: 'pw' } as const
    const keys = new ScramKeys()
    const enter = async (known: typeof deps) => {
      const exchange = new UserExchange(known)
      const client = new ScramClient(login, randomBytes, keys)
      const end = exchange.step(await client.last(answerOf(exchange.step(client.first()))))
      assert.equal(end.kind, 'done')
    }
    await enter(deps)
    const salted = { salt: deps.find('alice')!.salt, iterations: deps.find('alice')!.iterations }
    const made = keys.of(login, salted)
    await enter(deps)
    assert.equal(keys.of(login, salted), made)
    assert.notEqual(keys.of({ ...login, password: 'other' }, salted), made)
    await enter(await partsWith('SCRAM-SHA-512', { alice: 'pw' }))
  })

  it('rejects a proof from another exchange or for another channel binding', async () => {
    const deps = await partsWith('SCRAM-SHA-512', { alice: 'pw' })
    const client = new ScramClient(
      { mechanism: 'SCRAM-SHA-512', user: 'alice', password: 'pw' },
      randomBytes,
    )
    const exchange = new UserExchange(deps)
    const last = await client.last(answerOf(exchange.step(client.first())))
    const again = new UserExchange(deps)
    again.step(client.first())
    assert.equal(again.step(last).kind, 'refused')
    const bound = Buffer.from(last.toString().replace('c=biws', 'c=eSws'))
    assert.equal(exchange.step(bound).kind, 'refused')
  })

  it('authenticates a delegation token as its owner until it expires', async () => {
    const deps = await partsWith('SCRAM-SHA-512', { token1: 'hmac' })
    const token = { owner: 'alice', endsAtMs: 77, credential: deps.find('token1')! }
    const findToken = async (id: string) => (id === 'token1' ? token : undefined)
    const find = () => undefined
    const logIn = async (user: string, given: typeof deps & Partial<ScramDeps>) => {
      const exchange = new ScramExchange(given)
      const login = { mechanism: 'SCRAM-SHA-512', user, password: 'hmac', isToken: true } as const
      const client = new ScramClient(login, randomBytes)
      const offer = await exchange.step(client.first())
      return exchange.step(await client.last(answerOf(offer)))
    }
    const end = await logIn('token1', { ...deps, find, findToken })
    assert.ok(end.kind === 'done')
    assert.deepEqual([end.user, end.endsAtMs, end.isByToken], ['alice', 77, true])
    assert.equal((await logIn('token2', { ...deps, find, findToken })).kind, 'refused')
    assert.equal((await logIn('token1', deps)).kind, 'refused', 'a user is no token')
  })

  it('rejects malformed messages and a different authorization ID', async () => {
    const deps = await partsWith('SCRAM-SHA-512', { alice: 'pw' })
    for (const first of [
      '',
      'n,,n=alice',
      'n,,n=,r=abc',
      'n,,n=al=ice,r=abc',
      'p=tls-unique,,n=alice,r=abc',
      'n,a=bob,n=alice,r=abc',
      'n,,m=x,n=alice,r=abc',
      'n,,n=alice,r=abc,tokenauth',
    ]) {
      assert.equal(new UserExchange(deps).step(Buffer.from(first)).kind, 'refused', first)
    }
    const exchange = new UserExchange(deps)
    const offer = answerOf(exchange.step(Buffer.from('n,,n=alice,r=abc'))).toString()
    const nonce = /r=([^,]+)/.exec(offer)![1]
    for (const last of [
      '',
      `c=biws,r=${nonce}`,
      `c=biws,r=${nonce},p=AAAA`,
      'c=biws,r=abc,p=AAAA',
    ]) {
      assert.equal(exchange.step(Buffer.from(last)).kind, 'refused', last)
    }
  })
})

/** Computes the client proof from the salted password. */
function proofOf(salted: Buffer, storedKey: Buffer, signed: string): string {
  const proof = createHmac('sha256', salted).update('Client Key').digest()
  const signature = createHmac('sha256', storedKey).update(signed).digest()
  for (let at = 0; at < proof.length; at++) proof[at] = proof[at]! ^ signature[at]!
  return proof.toString('base64')
}
