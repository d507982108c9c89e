import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Vault } from '../../base/security/vault.ts'
import { EMPTY_IMAGE, userKey } from '../../kafka/metadata/image/image.ts'
import type { RecordOf } from '../../kafka/metadata/image/records.ts'
import { sealRecord } from '../../kafka/metadata/security/secrets.ts'
import { NodeUsers } from './users.ts'

describe('node/adapters/users', () => {
  const newVault = () => new Vault(randomBytes(32).toString('base64'))

  it('decrypts a credential once, and fails with another key file', () => {
    let vault = newVault()
    const record: RecordOf<'UserScramCredentialRecord'> = {
      type: 'UserScramCredentialRecord',
      name: 'alice',
      mechanism: 2,
      salt: Buffer.alloc(8),
      storedKey: Buffer.alloc(64, 1),
      serverKey: Buffer.alloc(64, 2),
      iterations: 4096,
      successorSalt: null,
      successorStoredKey: null,
      successorIterations: 0,
    }
    const draft = EMPTY_IMAGE.users.draft()
    draft.set(userKey(2, 'alice'), sealRecord(record, vault) as typeof record)
    const image = { ...EMPTY_IMAGE, users: draft.finish() }
    const users = new NodeUsers({ image }, () => vault)
    const first = users.credential('SCRAM-SHA-512', 'alice')
    assert.ok(first?.storedKey.equals(record.storedKey))
    assert.equal(users.credential('SCRAM-SHA-512', 'alice'), first)
    vault = newVault()
    assert.equal(users.credential('SCRAM-SHA-512', 'alice'), undefined)
  })
})
