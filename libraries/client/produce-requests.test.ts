import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { ProduceRequests } from './produce-requests.ts'

/** Sends batches of these sizes in one turn, and returns the partitions of each request. */
async function requestsOf(sizes: readonly number[], isOdradek: boolean): Promise<number[][]> {
  const sent: number[][] = []
  const connection = {
    knows: () => isOdradek,
    version: () => 13,
    request(_: unknown, { topicData }: { topicData: [{ partitionData: { index: number }[] }] }) {
      const partitionResponses = topicData[0].partitionData
      sent.push(partitionResponses.map(({ index }) => index))
      return { responses: [{ name: 'orders', partitionResponses }] }
    },
  }
  const cluster = {
    clock: realClock,
    options: { timeoutMs: 1000 },
    leaderNode: async () => connection,
    waitFor: async (_: unknown, response: unknown) => response,
  }
  const requests = new ProduceRequests(cluster as never, { acks: -1, transactionalId: null })
  const batch = { topic: 'orders', topicId: 'id', onSending: () => true }
  const send = (size: number, partition: number) =>
    requests.send(1, { ...batch, partition, records: Buffer.alloc(size) })
  await send(1, 0)
  await Promise.all(sizes.map(send))
  return sent.slice(1)
}

describe('libraries/client/produce-requests', () => {
  it('starts a large request early only if the broker pipelines requests', async () => {
    const sizes = [100, 70_000, 70_000, 100, 100]
    assert.deepEqual(await requestsOf(sizes, true), [[0, 1], [2], [3, 4]])
    assert.deepEqual(await requestsOf(sizes, false), [[0, 1, 2, 3, 4]])
  })
})
