import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { decodeBatch, encodeBatch } from '../../base/wire/batch/records.ts'
import { NOT_LEADER_OR_FOLLOWER } from '../../base/wire/errors.ts'
import type { ProduceResponse } from '../../base/wire/messages/00-produce.ts'
import { produce } from '../api/00-produce.ts'
import { roundUp } from './memory.ts'
import { Fixture } from './testing/fixture.ts'

const PRODUCE = produce as unknown as ApiSchema

async function connected() {
  const fixture = new Fixture()
  await fixture.start()
  const topic = fixture.data.add('t', 1)
  const rules = { compressionType: 'producer', maxMessageBytes: 1000 }
  const partition = Object.assign(topic.partitions[0]!, { rules })
  const client = fixture.client()
  const send = (timestampMs: number, compression: 'none' | 'gzip', acks = 1, version = 9) => {
    const records = encodeBatch([{ timestampMs, key: null, value: null }], { compression })
    const topicData = [{ name: 't', topicId: topic.id, partitionData: [{ index: 0, records }] }]
    client.send(PRODUCE, version, { transactionalId: null, acks, timeoutMs: 1000, topicData })
  }
  const appended = () => partition.batches.map((batch) => [...decodeBatch(batch)][0]!.timestampMs)
  return { ...fixture, topic, partition, client, send, appended }
}

describe('kafka/server/waiting-requests', () => {
  it('appends in the order of the requests, in whichever order their jobs end', async () => {
    const { jobs, send, appended } = await connected()
    const random = new SimRandom(SEED)
    const endOne = () => jobs.splice(random.below(jobs.length), 1)[0]!()
    const all = Array.from({ length: 80 }, (_, at) => at)
    for (const at of all) {
      send(at, random.pick(['none', 'gzip'] as const))
      if (jobs.length > 0 && random.chance(0.4)) endOne()
    }
    while (jobs.length > 0) endOne()
    assert.deepEqual(appended(), all)
  })

  it('passes the summary to the log, whatever the version and the acks', async () => {
    const { jobs, send, partition } = await connected()
    for (const version of [3, 9, 13]) {
      send(0, 'gzip', version % 3, version)
      jobs.pop()!()
      assert.equal(partition.lastOptions!.summary?.codec, 'gzip')
    }
  })

  it('checks the leadership after the wait', async () => {
    const { jobs, send, topic, client, clock } = await connected()
    send(0, 'gzip')
    topic.partitions[0] = undefined
    jobs.pop()!()
    clock.endTurn()
    const { responses } = client.answer(PRODUCE, 9).body as ProduceResponse
    assert.equal(responses[0]!.partitionResponses[0]!.errorCode, NOT_LEADER_OR_FOLLOWER)
  })

  it('stops reading, and counts the waiting bytes until their jobs have ended', async () => {
    const { jobs, send, client, server, appended } = await connected()
    for (let at = 0; at < 8; at++) send(at, at === 1 ? 'none' : 'gzip')
    assert.deepEqual([jobs.length, client.connection.isPaused], [4, true])
    server.suspend(true)
    client.connection.finish()
    const held = server.memory.usedBytes
    for (const end of jobs) end()
    assert.equal(held - server.memory.usedBytes, jobs.length * roundUp(1))
    assert.deepEqual(appended(), [])
  })

  for (const compression of ['gzip', 'lz4'] as const) {
    it(`gives a small ${compression} request to a worker if it expands much`, async () => {
      const { jobs, client, partition, workers } = await connected()
      Object.assign(workers, { worthBytes: 24 * 1024 })
      partition.rules.maxMessageBytes = 1e6
      for (const valueBytes of [1000, 3_000_000]) {
        const value = Buffer.alloc(valueBytes)
        const records = encodeBatch([{ timestampMs: 1, key: null, value }], { compression })
        assert.ok(records.length < 24 * 1024)
        const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
        client.send(PRODUCE, 9, { transactionalId: null, acks: 0, timeoutMs: 1000, topicData })
      }
      assert.deepEqual([partition.batches.length, jobs.length], [1, 1])
    })
  }
})
