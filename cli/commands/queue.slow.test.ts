/** Runs `queue dead` and `queue replay` on dead letters that the test writes itself. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { PROGRAM } from '../../base/testing/program.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { ID_HEADER } from '../../base/wire/messages/1000-queue-jobs.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { deadLettersOf } from '../../libraries/client/dead-letters.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { withCluster } from '../client/session.ts'

describe('cli/commands/queue', () => {
  let nodes: TestCluster
  before(async () => {
    nodes = await startCluster({ nodes: 1 })
  })
  after(() => nodes.stop())

  function run(words: string, { bootstrap } = nodes) {
    const args = [PROGRAM, ...words.split(' '), '-b', bootstrap]
    return promisify(execFile)(process.execPath, args)
  }

  /** Writes a dead letter for each job. The first `expired` and the last `forged` have no job. */
  function addFailed(
    queue: string,
    jobs: readonly Buffer[],
    { bootstrap = nodes.bootstrap, expired = 0, forged = 0, partitionCount = 1, id = '' } = {},
  ): Promise<void> {
    const options = { bootstrap, output: 'text', timeout: '30000' }
    return withCluster(options, async (cluster) => {
      await createTopic(cluster, queue, 1, { 'queue.enable': 'true' })
      const producer = new Producer(cluster)
      const headers = id === '' ? [] : [{ key: ID_HEADER, value: Buffer.from(id) }]
      for (const [offset, value] of jobs.entries()) {
        if (offset < jobs.length - forged) await producer.send(queue, [{ value, headers }])
        const copy = {
          offset,
          timestampMs: 0,
          key: null,
          value,
          headers,
        }
        const position = { topic: queue, partition: 0, offset }
        const failure = { record: copy, position, group: queue, deliveryCount: 1, thrown: 'failed' }
        const letter = deadLettersOf(failure)[0]!
        await producer.send(`dlq.${queue}`, [{ ...letter, partition: offset % partitionCount }])
      }
      const topics = [{ name: queue, partitions: [{ partitionIndex: 0, offset: expired }] }]
      await cluster.request(undefined, deleteRecords, { topics, timeoutMs: 5000 })
    })
  }

  it('lists a binary job in base64', async () => {
    await addFailed('binary', [Buffer.from([0x00, 0x96, 0xff]), Buffer.from('é')])
    const [binary, text] = JSON.parse((await run('queue dead binary -o json')).stdout)
    assert.deepEqual([binary.value, binary.valueEncoding], ['AJb/', 'base64'])
    assert.deepEqual([text.value, text.valueEncoding], ['é', undefined])
  })

  it('replays and discards only below the offsets of --before', async () => {
    await run('topic create dlq.bounded --partitions 3')
    const jobs = Array.from({ length: 12 }, (_, at) => Buffer.from(`${at}`))
    await addFailed('bounded', jobs, { partitionCount: 3 })
    const left = async () =>
      JSON.parse((await run('queue dead bounded -o json')).stdout).map(
        ({ offset }: { offset: number }) => offset,
      )
    await run('queue discard bounded --before 0:1,2:2')
    assert.deepEqual(await left(), [3, 6, 9, 1, 4, 7, 10, 8, 11])
    await run('queue replay bounded --before 0:2,1:3,2:99')
    assert.deepEqual(await left(), [6, 9, 10])
    await assert.rejects(run('queue discard bounded --before 7'), { code: 2 })
  })

  const JOBS = ['expired', 'present', 'forged'].map((one) => Buffer.from(one))
  const listed = async (on: TestCluster): Promise<string[]> =>
    JSON.parse((await run('queue dead mails -o json', on)).stdout).map(
      ({ value }: { value: string }) => value,
    )

  it('replays an expired job without ACLs, but none that never existed', async () => {
    await addFailed('mails', JOBS, { expired: 1, forged: 1 })
    await assert.rejects(run('queue replay mails'), { code: 1, stderr: /queue discard/ })
    assert.deepEqual(await listed(nodes), ['forged'])
    await run('queue discard mails')
    await run('queue replay mails')
  })

  it('keeps and reports a dead letter whose ID is in use', async () => {
    await addFailed('syncs', [Buffer.from('first'), Buffer.from('second')], { id: 'sync' })
    await assert.rejects(run('queue replay syncs'), { code: 1, stderr: /syncs-0@1.*replayed 1 /s })
    const [left, ...others] = JSON.parse((await run('queue dead syncs -o json')).stdout)
    assert.deepEqual([left.value, others], ['second', []])
  })

  it('replays nothing to a topic that is not a queue', async () => {
    await run('topic create events --partitions 1')
    await addFailed('events', JOBS)
    await assert.rejects(run('queue replay events'), { code: 1, stderr: /not a job queue/ })
    assert.equal(JSON.parse((await run('queue dead events -o json')).stdout).length, 3)
  })

  it('replays only verified letters under ACLs, unless it is told otherwise', async () => {
    const settings = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    }
    await using guarded = await startCluster({ nodes: 1, settings })
    await addFailed('mails', JOBS, { bootstrap: guarded.bootstrap, expired: 1, forged: 1 })
    const rejection = { code: 1, stderr: /--allow-unverified/ }
    await assert.rejects(run('queue replay mails', guarded), rejection)
    assert.deepEqual(await listed(guarded), ['expired', 'forged'])
    await run('queue replay mails --allow-unverified', guarded)
    assert.deepEqual(await listed(guarded), [])
  })
})
