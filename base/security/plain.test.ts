import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { SimLogger } from '../sim/logger.ts'
import type { ScramMechanism } from './mechanisms.ts'
import { PasswordChecks, PlainExchange } from './plain.ts'
import { credentialOf, type ScramCredential, saltPassword } from './scram.ts'

describe('base/security/plain', () => {
  const kept = new Map<string, ScramCredential>()
  const checks = new PasswordChecks()
  const find = (mechanism: ScramMechanism, user: string) => kept.get(`${mechanism} ${user}`)
  const tell = (message: string) =>
    new PlainExchange({ checks, find, secret: undefined, randomBytes }).step(Buffer.from(message))

  before(async () => {
    for (const [mechanism, user] of [
      ['SCRAM-SHA-512', 'alice'],
      ['SCRAM-SHA-256', 'bob'],
    ] as const) {
      const salted = { salt: randomBytes(24), iterations: 4096 }
      const key = await saltPassword(mechanism, `of ${user}`, salted)
      kept.set(`${mechanism} ${user}`, credentialOf(mechanism, key, salted))
    }
  })

  it('accepts the correct password for a credential of either SCRAM mechanism', async () => {
    for (const user of ['alice', 'bob']) {
      const step = await tell(`\0${user}\0of ${user}`)
      assert.equal(step.kind === 'done' && step.user, user)
      assert.equal((await tell(`${user}\0${user}\0of ${user}`)).kind, 'done')
    }
  })

  it('rejects bad credentials, and treats an unknown user like a wrong password', async () => {
    assert.deepEqual(await tell('\0alice\0wrong'), await tell('\0nobody\0wrong'))
    const messages = ['', 'alice', '\0alice', '\0alice\0', '\0\0of alice', '\0alice\0of bob']
    for (const message of [...messages, 'bob\0alice\0of alice', '\0alice\0of alice\0']) {
      assert.equal((await tell(message)).kind, 'refused', JSON.stringify(message))
    }
  })

  it('caches a verified password until it is changed', async () => {
    const own = new PasswordChecks()
    let derived = 0
    const run = own.run.bind(own)
    own.run = (check) => {
      derived++
      return run(check)
    }
    const logIn = (password: string) =>
      new PlainExchange({ checks: own, find, secret: undefined, randomBytes }).step(
        Buffer.from(`\0carol\0${password}`),
      )
    const keep = async (password: string) => {
      const salted = { salt: randomBytes(24), iterations: 4096 }
      const key = await saltPassword('SCRAM-SHA-256', password, salted)
      kept.set('SCRAM-SHA-256 carol', credentialOf('SCRAM-SHA-256', key, salted))
    }
    await keep('first')
    assert.equal((await logIn('first')).kind, 'done')
    assert.equal((await logIn('first')).kind, 'done')
    assert.equal(derived, 1)
    assert.equal((await logIn('second')).kind, 'refused')
    assert.equal(derived, 2, 'a wrong one costs what it did')
    await keep('second')
    assert.equal((await logIn('first')).kind, 'refused')
    assert.equal((await logIn('second')).kind, 'done')
  })

  it('warns about a user who has two passwords of unknown order', async () => {
    const logger = new SimLogger()
    const deps = { checks, find, secret: undefined, randomBytes, logger }
    const salted = { salt: randomBytes(24), iterations: 4096 }
    const key = await saltPassword('SCRAM-SHA-256', 'of alice', salted)
    const strong = kept.get('SCRAM-SHA-512 alice')!
    const different = kept.get('SCRAM-SHA-256 bob')!
    for (const [user, weak] of Object.entries({
      same: credentialOf('SCRAM-SHA-256', key, salted),
      ordered: { ...different, successor: strong },
      unordered: different,
    })) {
      kept.set(`SCRAM-SHA-512 ${user}`, { ...strong }).set(`SCRAM-SHA-256 ${user}`, weak)
      const step = await new PlainExchange(deps).step(Buffer.from(`\0${user}\0of alice`))
      assert.equal(step.kind, 'done')
    }
    const logged = logger.lines.map(({ fields }) => [fields['event'], fields['user']])
    assert.deepEqual(logged, [['sasl.password_order_unknown', 'unordered']])
  })

  it('fails retriably when the queue is full', async () => {
    const own = new PasswordChecks()
    const others = Array.from({ length: 1002 }, () => own.run(async () => true))
    const exchange = new PlainExchange({ checks: own, find, secret: undefined, randomBytes })
    const step = await exchange.step(Buffer.from('\0alice\0of alice'))
    assert.deepEqual(step, { ...step, kind: 'refused', isRetriable: true })
    assert.ok((await Promise.all(others)).every((wasChecked) => wasChecked))
  })

  it('accepts 2,000 concurrent clients with the same correct password', async () => {
    const deps = { checks: new PasswordChecks(), find, secret: undefined, randomBytes }
    const passwords = [...Array.from({ length: 2000 }, () => 'of alice'), 'wrong']
    const steps = await Promise.all(
      passwords.map((one) => new PlainExchange(deps).step(Buffer.from(`\0alice\0${one}`))),
    )
    assert.equal(steps.pop()!.kind, 'refused')
    assert.ok(steps.every(({ kind }) => kind === 'done'))
  })

  it('rejects a password whose credential is deleted during the check', async () => {
    kept.set('SCRAM-SHA-512 dave', kept.get('SCRAM-SHA-512 alice')!)
    const deps = { checks: new PasswordChecks(), find, secret: undefined, randomBytes }
    const step = new PlainExchange(deps).step(Buffer.from('\0dave\0of alice'))
    kept.delete('SCRAM-SHA-512 dave')
    assert.equal((await step).kind, 'refused')
  })

  it('checks two passwords at a time, in order', async () => {
    const ends: (() => void)[] = []
    const begun: number[] = []
    const own = new PasswordChecks()
    const all = [1, 2, 3, 4].map((number) =>
      own.run(() => {
        begun.push(number)
        return new Promise<void>((resolve) => ends.push(resolve))
      }),
    )
    await new Promise(setImmediate)
    assert.deepEqual(begun, [1, 2])
    for (let at = 0; at < 4; at++) {
      ends[at]!()
      await new Promise(setImmediate)
    }
    assert.deepEqual(begun, [1, 2, 3, 4])
    await Promise.all(all)
  })
})
