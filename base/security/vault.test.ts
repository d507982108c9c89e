import assert from 'node:assert/strict'
import { UserError } from '../errors.ts'
import { isSealed, Vault } from './vault.ts'

const [OLD, NEW] = [Buffer.alloc(32, 1).toString('base64'), Buffer.alloc(32, 2).toString('base64')]
const secret = Buffer.from('a secret')

describe('base/security/vault', () => {
  it('decrypts a secret only for the purpose for which it was encrypted', () => {
    const vault = new Vault(OLD)
    const sealed = vault.seal(secret, 'alice')
    assert.ok(isSealed(sealed) && !isSealed(secret))
    assert.ok(!sealed.includes(secret))
    assert.deepEqual(vault.open(sealed, 'alice'), secret)
    assert.equal(vault.open(sealed, 'bob'), undefined)
    assert.equal(vault.open(secret, 'alice'), undefined)
    assert.notDeepEqual(vault.seal(secret, 'bob').subarray(12, 24), sealed.subarray(12, 24))
  })

  it('does not decrypt modified or truncated data', () => {
    const vault = new Vault(OLD)
    const sealed = vault.seal(secret, 'alice')
    for (let at = 0; at < sealed.length; at++) {
      const changed = Buffer.from(sealed)
      changed[at]! ^= 1
      assert.equal(vault.open(changed, 'alice'), undefined, `byte ${at}`)
      assert.equal(vault.open(sealed.subarray(0, at), 'alice'), undefined, `${at} bytes`)
    }
  })

  it('encrypts with the first key, and decrypts with any key', () => {
    const sealed = new Vault(OLD).seal(secret, 'alice')
    const both = new Vault(`# keys\n${NEW}\r\n\n${OLD}\n`)
    assert.deepEqual(both.open(sealed, 'alice'), secret)
    assert.ok(!both.isFresh(sealed) && !both.isFresh(secret))
    const anew = both.seal(secret, 'alice')
    assert.ok(both.isFresh(anew))
    assert.deepEqual(new Vault(NEW).open(anew, 'alice'), secret)
    assert.equal(new Vault(NEW).open(sealed, 'alice'), undefined)
  })

  it('reports an invalid key file without revealing its contents', () => {
    for (const text of ['', '# none', 'short', `${OLD}\nsecret`]) {
      assert.throws(
        () => new Vault(text),
        (error: Error) => error instanceof UserError && !/short|secret$/.test(error.message),
      )
    }
  })
})
