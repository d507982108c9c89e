import assert from 'node:assert/strict'
import { NOT_LEADER_OR_FOLLOWER } from '../../../base/wire/errors.ts'
import { CANCEL, type JobOperation } from '../../../base/wire/messages/1000-queue-jobs.ts'
import { KafkaError } from '../errors.ts'
import { BLANK, performJobs } from './job-operations.ts'

describe('libraries/client/admin/job-operations', () => {
  it('repeats only the operations that a change of leader has interrupted', async () => {
    const requests: string[] = []
    const send = async (partition: number, operations: JobOperation[]) => {
      requests.push(operations.map(({ id }) => id).join(''))
      const moved = new KafkaError(NOT_LEADER_OR_FOLLOWER, 'jobs-0')
      return operations.map((_, at) => (at === 0 ? { partition, offset: 0, existed: true } : moved))
    }
    const calls = [...'abc'].map((id) => ({
      operation: { ...BLANK, kind: CANCEL, id },
      mayExist: true,
    }))
    const outcomes = await performJobs({ count: 1, send }, calls)
    assert.deepEqual(requests, ['abc', 'bc', 'c'])
    assert.ok(outcomes.every((one) => !(one instanceof Error)))
  })
})
