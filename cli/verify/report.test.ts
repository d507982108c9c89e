import assert from 'node:assert/strict'
import { GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR } from '../../base/wire/errors.ts'
import { KafkaError } from '../../libraries/client/errors.ts'
import { problemIn } from './report.ts'

describe('cli/verify/report', () => {
  it('tells a missing permission from an outage, and both from a bug', () => {
    const denied = problemIn('cleanup', null, new KafkaError(GROUP_AUTHORIZATION_FAILED, 'g'))
    assert.equal(denied.isDenied, true)
    assert.match(denied.message, /Delete on groups/)
    assert.equal(problemIn('commit', 1, new KafkaError(NOT_COORDINATOR, 'g')).isDenied, false)
    assert.throws(() => problemIn('commit', 1, new TypeError('bug')), TypeError)
  })
})
