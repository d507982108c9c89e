import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { baseSequenceAt } from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  KAFKA_STORAGE_ERROR,
  MESSAGE_TOO_LARGE,
  NONE,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
} from '../../../base/wire/errors.ts'
import type { ProduceResponse } from '../../../base/wire/messages/00-produce.ts'
import { produce } from '../../api/00-produce.ts'
import { Fixture } from '../testing/fixture.ts'
import { FirstBatches, GIVEN_UP_MS, OVERTAKES_SINCE, WAITING_MAX } from './first-batches.ts'

const PRODUCER = 7

/** A producer that the partition `orders-0` does not know, on a server that has long led it. */
async function unknownProducer(version: number) {
  const fixture = new Fixture()
  const topic = fixture.data.add('orders', 2)
  await fixture.start()
  const [partition, busy] = [topic.partitions[0]!, topic.partitions[1]!]
  busy.knownProducers.add(PRODUCER)
  partition.leadingSinceMs = fixture.clock.monotonicMs() - GIVEN_UP_MS
  let client = fixture.client()
  const request = (baseSequence: number, index: number, producerId = PRODUCER) => {
    const record = { timestampMs: 1, key: null, value: Buffer.from('v') }
    const records = encodeBatch([record], { producerId, producerEpoch: 0, baseSequence })
    const topicData = [{ name: 'orders', partitionData: [{ index, records }] }]
    client.send(produce as never, version, { acks: 1, timeoutMs: 1000, topicData })
  }
  const response = () => {
    fixture.clock.endTurn()
    const body = client.answer(produce as never, version).body as ProduceResponse
    return body.responses![0]!.partitionResponses[0]!.errorCode
  }
  const send = (baseSequence: number, index = 0, producerId = PRODUCER) => {
    request(baseSequence, index, producerId)
    topic.partitions[index]?.commit()
    return response()
  }
  const reconnect = (producerId: number) => {
    send(0, 1, producerId)
    client.connection.finish()
    client = fixture.client()
  }
  /** Each of these makes the partition miss one batch. */
  const failures = {
    rejected(sequence: number) {
      partition.refusal = { error: NOT_ENOUGH_REPLICAS }
      send(sequence)
      partition.refusal = undefined
    },
    notCreatedYet(sequence: number) {
      topic.partitions[0] = undefined
      send(sequence)
      topic.partitions[0] = partition
    },
    fullDisk(sequence: number) {
      request(sequence, 0)
      const { waiter, slot } = partition.written.pop()!
      partition.batches.pop()
      waiter.onAck(slot, KAFKA_STORAGE_ERROR)
      response()
    },
    lostWithLeader() {
      partition.leadingSinceMs = fixture.clock.monotonicMs()
    },
    lostWithConnection: () => reconnect(PRODUCER),
  }
  return { fixture, partition, send, reconnect, failures }
}

const batch = (baseSequence: number, producerId = 1, producerEpoch = 0, log = 'log') => ({
  log,
  producerId,
  producerEpoch,
  baseSequence,
})

/** Returns true if a new leader turns the batch away. */
function waits(guard: FirstBatches, one: ReturnType<typeof batch>, nowMs = 0): boolean {
  const mustRetry = guard.mustRetry(one, OVERTAKES_SINCE, 0, nowMs)
  if (mustRetry) guard.onRejected(one, nowMs)
  return mustRetry
}

describe('kafka/server/produce/first-batches', () => {
  it('stores the earliest batch first, whatever has happened to it', async () => {
    const seen = ['rejected', 'notCreatedYet'] as const
    const unseen = ['fullDisk', 'lostWithLeader', 'lostWithConnection'] as const
    const burst = fc.record({
      failure: fc.oneof(
        fc.tuple(fc.constantFrom(...seen), fc.integer({ min: 3, max: 12 })),
        fc.tuple(fc.constantFrom(...unseen), fc.integer({ min: OVERTAKES_SINCE, max: 12 })),
      ),
      first: fc.oneof(fc.constant(0), fc.nat(1_000_000)),
      count: fc.integer({ min: 1, max: 5 }),
      backoffMs: fc.constantFrom(0, 100, 2 * GIVEN_UP_MS),
    })
    await fc.assert(
      fc.asyncProperty(burst, async ({ failure: [failure, version], first, count, backoffMs }) => {
        const { fixture, partition, send, failures } = await unknownProducer(version)
        const sequences = Array.from({ length: count }, (_, at) => first + at)
        failures[failure](first)
        for (const round of [sequences.slice(1), sequences, sequences]) {
          if (round.some((sequence) => send(sequence) === NONE)) break
          fixture.clock.advance(backoffMs)
        }
        assert.equal(baseSequenceAt(partition.batches[0]!, 0), first)
      }),
    )
  })

  it('returns no error where no earlier batch can be missing', async () => {
    for (let version = 3; version <= 12; version++) {
      const { fixture, partition, send, reconnect, failures } = await unknownProducer(version)
      assert.equal(send(5), NONE, 'nothing has happened')
      reconnect(PRODUCER + 1)
      assert.equal(send(6), NONE, 'another producer has left')
      partition.refusal = { error: MESSAGE_TOO_LARGE }
      send(7)
      partition.refusal = undefined
      assert.equal(send(8), NONE, 'the earlier batch will not be retried')
      failures.rejected(9)
      assert.equal(send(9), NONE, 'it is the retry')
      failures.lostWithLeader()
      failures.lostWithConnection()
      assert.equal(send(0, 0, PRODUCER + 2), NONE, 'a first batch has no predecessor')
      assert.equal(send(10), version < OVERTAKES_SINCE ? NONE : NOT_LEADER_OR_FOLLOWER)
      assert.equal(send(10), NONE)
      fixture.clock.advance(GIVEN_UP_MS)
      assert.equal(send(11), NONE, 'the incidents are over')
    }
  })

  it('does not wait forever for a batch that its producer has given up', () => {
    const guard = new FirstBatches()
    const at = (sequence: number, nowMs: number) => waits(guard, batch(sequence), nowMs)
    assert.deepEqual([at(5, 0), at(6, 1), at(6, 2)], [true, true, true])
    assert.deepEqual([at(6, GIVEN_UP_MS), at(6, GIVEN_UP_MS)], [true, false])
  })

  it('keeps logs, producers and epochs apart', () => {
    const guard = new FirstBatches()
    waits(guard, batch(5))
    assert.ok(waits(guard, batch(5, 1, 0, 'other')))
    assert.ok(waits(guard, batch(5, 2)))
    assert.ok(waits(guard, batch(5, 1, 1)))
  })

  it('admits a crowd that exceeds its memory, and none of it unchecked', () => {
    const guard = new FirstBatches()
    let waiting = Array.from({ length: 2 * WAITING_MAX }, (_, id) => id)
    const left = [0, 1, 2].map(() => {
      waiting = waiting.filter((id) => waits(guard, batch(5, id)))
      return waiting.length
    })
    assert.deepEqual(left, [2 * WAITING_MAX, WAITING_MAX, 0])
  })
})
