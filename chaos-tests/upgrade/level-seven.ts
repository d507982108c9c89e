/**
 * Stores and checks what format 7 adds: the outcomes and cancellations of jobs, and a group's
 * `expired.offset.reset`. A node's registration has the defaults from `settingsFor` too.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { until } from '../../base/testing/until.ts'
import { batchSizeAt, isControlAt } from '../../base/wire/batch/batch-layout.ts'
import { decodeBatch } from '../../base/wire/batch/records.ts'
import { fetch } from '../../base/wire/messages/01-fetch.ts'
import { ABORTED, COMPLETED, FAILED, REMOVED } from '../../base/wire/messages/1000-queue-jobs.ts'
import { decodeStep, ENDED } from '../../kafka/coordinator/share/queue/records.ts'
import { connect, string } from '../../libraries/client/client.ts'
import { queue, Reject } from '../../libraries/queue/queue.ts'
import { clientOf, type FixtureNode } from './node.ts'
import { quiet } from './services.ts'

const TOPIC = 'exports'
const GROUP = { group: 'auditors' }
const RESET = 'expired.offset.reset'
const TIMEOUT_MS = 10_000

const exportsOf = ({ server }: FixtureNode) =>
  queue(TOPIC, string, { brokers: server.bootstrap, partitions: 1, result: string, ...quiet })

/** Ends a job in each way. No worker passes the later cancellations, so they must still apply. */
export async function fillLevelSeven(node: FixtureNode): Promise<void> {
  await using jobs = exportsOf(node)
  const add = (id: string, options = {}) => jobs.add(id, { id, ...options })
  let isRunning = false
  const worker = await jobs.work({}, async (job, { signal }) => {
    if (job === 'failed') throw new Reject('unreadable')
    isRunning = job === 'running'
    if (isRunning) await once(signal, 'abort')
    return `${job}.csv`
  })
  for (const id of ['completed', 'failed']) {
    await add(id)
    await jobs.outcome(id)
  }
  await add('running')
  await until('the job runs', () => isRunning)
  assert.equal(await jobs.cancel('running'), 'aborted')
  await worker.close()
  await add('waiting')
  await add('delayed', { delay: '1h' })
  for (const id of ['waiting', 'delayed']) assert.equal(await jobs.cancel(id), 'removed')
  await add('before', { key: 'ann' })
  assert.deepEqual(await jobs.cancel({ key: 'ann' }), { removed: 1, aborted: 0 })
  await add('after', { key: 'ann' })

  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  await client.admin.alterConfigs({ topic: TOPIC }, { 'retention.ms': -1 })
  await client.admin.alterConfigs(GROUP, { [RESET]: 'none' })
}

/** Reads the log, because `outcome` forgets a job after a week at most, and a fixture lasts. */
async function storedOutcomes({ server }: FixtureNode): Promise<unknown[]> {
  await using stack = new AsyncDisposableStack()
  const cluster = stack.adopt(clientOf(server.ports.kafka), (one) => one.close())
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1024 * 1024 }]
  const { topicId } = (await cluster.metadata([TOPIC])).topics[0]!
  const topics = [{ topic: TOPIC, topicId, partitions }]
  const body = { maxWaitMs: 0, minBytes: 1, isolationLevel: 0, topics }
  const { responses } = await cluster.request(undefined, fetch, body, TIMEOUT_MS)
  const bytes = responses[0]!.partitions[0]!.records!
  const outcomes = []
  for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
    for (const record of decodeBatch(bytes.subarray(at))) {
      const step = decodeStep(record, isControlAt(bytes, at))
      if (step?.kind === ENDED) outcomes.push([step.id, step.status, step.value?.toString()])
    }
  }
  return outcomes
}

export async function expectLevelSeven(node: FixtureNode): Promise<void> {
  await using jobs = exportsOf(node)
  const ran: string[] = []
  await jobs.work({}, (job) => {
    ran.push(job)
    return `${job}.csv`
  })
  assert.deepEqual(await jobs.outcome('after'), { status: 'completed', result: 'after.csv' })
  await jobs.drained()
  assert.deepEqual(ran, ['after'])
  assert.deepEqual(await storedOutcomes(node), [
    ['completed', COMPLETED, 'completed.csv'],
    ['failed', FAILED, 'unreadable'],
    ['running', ABORTED, undefined],
    ['waiting', REMOVED, undefined],
    ['delayed', REMOVED, undefined],
    ['after', COMPLETED, 'after.csv'],
  ])
  await using client = await connect({ brokers: node.server.bootstrap, ...quiet })
  assert.equal((await client.admin.describeConfigs(GROUP))[RESET]?.value, 'none')
}
