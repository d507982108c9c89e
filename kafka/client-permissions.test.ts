import assert from 'node:assert/strict'
import { SILENT } from '../base/logger.ts'
import { Audit } from './audit.ts'
import { CheckedAcls } from './client-permissions.ts'
import { FakeClock } from './server/testing/fake-clock.ts'

describe('kafka/client-permissions', () => {
  it('caches only existing topics that the client may use', () => {
    const checked: string[] = []
    const acls = {
      epoch: () => 0,
      allows(_subject: unknown, _operation: number, _type: number, name: string) {
        checked.push(name)
        return name !== 'denied'
      },
      allowsAny: () => true,
      topicOf: () => undefined,
      hasTopic: (name: string) => name !== 'missing',
    }
    const subject = { principal: 'User:bob', host: '10.0.0.1' }
    const permissions = new CheckedAcls(acls, new Audit(new FakeClock(), SILENT), subject)
    const names = ['orders', 'denied', 'missing']
    for (const name of [...names, ...names]) {
      assert.equal(permissions.allows('write', 'topic', name), name !== 'denied')
    }
    assert.deepEqual(checked, [...names, 'denied', 'missing'])
  })
})
