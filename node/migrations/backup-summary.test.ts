import assert from 'node:assert/strict'
import { wasSecured } from './backup-summary.ts'

describe('node/migrations/backup-summary', () => {
  it('takes an old backup for that of a secured cluster only if it shows so', () => {
    const [acl, user] = ['AccessControlEntryRecord', 'UserScramCredentialRecord']
    const open = { audiences: ['users', 'local'] }
    assert.ok(!wasSecured({ topics: [{}] }, ['ConfigRecord']))
    assert.ok(!wasSecured({ topics: [open] }, [user]))
    assert.ok(!wasSecured({ isSecured: false, topics: [{}] }, [user]))
    assert.ok(wasSecured({ topics: [{}] }, [user]))
    assert.ok(wasSecured({ topics: [open] }, [acl]))
    assert.ok(wasSecured({ topics: [open, { audiences: [] }] }, []))
  })
})
