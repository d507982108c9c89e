/** The client and a queue worker on a topic whose partitions are nearly all idle. */

import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import { LedPartition } from '../../../kafka/coordinator/share/leader/led-partition.ts'
import { BrokerConnection } from '../../../libraries/client/connection.ts'
import { FetchSession } from '../../../libraries/client/fetch-session.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { playQueues, SimQueue } from '../share/sim-queue.ts'

const PARTITIONS = 60
const STEPS = 40
const INDEXES = [...Array(PARTITIONS).keys()]
const placeOf = (partition: number) => ({ topic: 'jobs', partition, offset: 0 })
const recordIn = (partition: number, text: string) => [
  { key: null, value: Buffer.from(text), partition },
]

describe('chaos-tests/sim: idle partitions', () => {
  it('are left out of fetches, and are not evaluated for share fetches', () =>
    playQueues('idle', async (all) => {
      const queue = await SimQueue.open(all, 'jobs', PARTITIONS)
      const done: string[] = []
      await queue.work({}, (job) => void done.push(job))
      const fetcher = new Fetcher(queue.client, { startAt: 'earliest' })
      await fetcher.assign(INDEXES.map(placeOf))
      const producer = new Producer(queue.client, {})
      const deliver = async (count: number) => {
        for (const partition of INDEXES.slice(0, count)) {
          await all.ask(producer.send('jobs', recordIn(partition, 'job')))
          assert.equal((await all.ask(fetcher.poll()))[0]!.partition, partition)
          await all.until('the job is done', () => done.pop() !== undefined)
        }
      }
      await deliver(PARTITIONS)
      const requests = mock.method(BrokerConnection.prototype, 'request').mock
      const acquisitions = mock.method(LedPartition.prototype, 'acquire').mock
      await deliver(10).finally(() => mock.restoreAll())
      const fetches = requests.calls
        .map((call) => call.arguments[1] as { topics: { partitions: unknown[] }[] })
        .filter((body) => 'forgottenTopicsData' in body)
      assert.ok(fetches.length >= 20)
      assert.ok(fetcher.activePositions().length <= 2)
      for (const { topics } of fetches) assert.ok((topics[0]?.partitions.length ?? 0) <= 2)
      const { length } = acquisitions.calls
      assert.ok(length >= 10 && length < PARTITIONS, `${length} acquisitions`)
    }))

  it('stay out of the fetches of a throttled consumer', () =>
    playQueues('quota', async (all) => {
      const { client } = await SimQueue.open(all, 'jobs', PARTITIONS)
      const fetcher = new Fetcher(client, { startAt: 'earliest' })
      await fetcher.assign(INDEXES.map(placeOf))
      for (let polls = 0; polls < 3; polls++) await all.ask(fetcher.poll())
      const ops = [{ key: 'consumer_byte_rate', value: 10_000, remove: false }]
      const entries = [{ entity: [{ entityType: 'client-id', entityName: null }], ops }]
      await all.ask(client.request(undefined, alterClientQuotas, { entries, validateOnly: false }))
      const producer = new Producer(client, {})
      const responses = mock.method(FetchSession.prototype, 'onResponse').mock
      try {
        for (const partition of INDEXES.slice(0, 10)) {
          await all.ask(producer.send('jobs', recordIn(partition, 'x'.repeat(20_000))))
          assert.equal((await all.ask(fetcher.poll()))[0]!.partition, partition)
        }
      } finally {
        mock.restoreAll()
      }
      const exchanges = responses.calls.map((call) => call.arguments)
      assert.ok(exchanges.some(([, response]) => response.throttleTimeMs > 0))
      assert.equal(Math.max(...exchanges.map(([request]) => request.listed.length)), 1)
    }))

  for (const seed of seeds(3)) {
    it(`deliver their next record after restarts, pauses and seeks (seed ${seed})`, () =>
      playQueues(
        String(seed),
        async (all) => {
          const random = new SimRandom(seed)
          const queue = await SimQueue.open(all, 'jobs', PARTITIONS)
          const done = new Set()
          await queue.work({}, (job) => void done.add(job))
          const paused = new Set()
          const isFull = ({ partition }: { partition: number }) => paused.has(partition)
          const fetcher = new Fetcher(all.connect(), { startAt: 'earliest', maxWaitMs: 20, isFull })
          await fetcher.assign(INDEXES.map(placeOf))
          const producer = new Producer(queue.client, {})
          const [written, read] = [INDEXES.map((): string[] => []), INDEXES.map((): string[] => [])]
          const isBehind = (at: number) => !paused.has(at) && read[at]!.length < written[at]!.length
          for (let step = 0; step < STEPS; step++) {
            const [partition, event] = [random.below(6), random.below(12)]
            if (event < 3 && !paused.delete(partition)) paused.add(partition)
            if (event === 3) {
              read[partition] = []
              await fetcher.assign(
                fetcher.positions().map((one, at) => (at === partition ? placeOf(at) : one)),
              )
            }
            if (step === STEPS / 2) {
              const id = 1 + random.below(3)
              all.kill(id)
              await all.start(id)
            }
            written[partition]!.push(`${step}`)
            await all.ask(producer.send('jobs', recordIn(partition, `${step}`)))
            const deadlineMs = all.cluster.nowMs + 20_000
            while (INDEXES.some(isBehind) && all.cluster.nowMs < deadlineMs) {
              for (const one of await all.ask(fetcher.poll()))
                read[one.partition]!.push(`${one.value}`)
            }
            for (const at of INDEXES) if (!paused.has(at)) assert.deepEqual(read[at], written[at])
          }
          await all.until('all jobs are done', () => done.size === STEPS)
        },
        { nodes: 3 },
      ))
  }
})
