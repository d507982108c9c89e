import assert from 'node:assert/strict'
import { type Logger, SILENT } from '../../base/logger.ts'
import { RpcError } from '../../base/rpc.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { INVALID_TOPIC_EXCEPTION, TRANSACTION_COORDINATOR_FENCED } from '../../base/wire/errors.ts'
import type { AddedTransaction } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import type { WriteTxnMarkersRequest } from '../../base/wire/messages/27-write-txn-markers.ts'
import type { TopicPort } from '../../kafka/broker.ts'
import { TransactionCalls } from './transaction-calls.ts'

const END = {
  transactionalId: 't',
  producerId: 7,
  producerEpoch: 1,
  coordinatorEpoch: 3,
  isCommit: true,
  version: 2,
  partitions: new Map([['orders', new Set([0, 1, 2])]]),
}

/**
 * Sets up two nodes. Node `leaders[k]` leads partition k of `orders`, and node 2 is the transaction
 * coordinator.
 */
function setUp() {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const leaders = [1, 2, 2]
  const epochs = [0, 0, 0]
  const topics = new Map<string, number>([
    ['orders', 3],
    ['__transaction_state', 1],
  ])
  const written: string[] = []
  const asked: AddedTransaction[] = []
  const calls: Buffer[] = []
  const events: unknown[] = []
  const logger: Logger = { ...SILENT, warn: (_message, fields) => events.push(fields?.['event']) }
  const state = { markerError: 0, askError: 0, isAway: false, isBehind: false, isLate: false }
  const nodes: TransactionCalls[] = [1, 2].map(
    (nodeId) =>
      new TransactionCalls({
        self: {
          nodeId,
          directoryId: `d${nodeId}`,
          incarnationId: `${nodeId}.1`,
          clusterId: () => 'c',
        },
        clock,
        logger,
        level: () => 0,
        partitions: {
          topic: (name) => {
            if (state.isBehind && nodeId === 2 && name === 'orders') return undefined
            const partitionCount = topics.get(name)
            return partitionCount === undefined
              ? undefined
              : ({ name, partitionCount } as unknown as TopicPort)
          },
          leader: ({ name }, index) => ({
            leaderId: name === 'orders' ? leaders[index]! : 2,
            leaderEpoch: name === 'orders' ? epochs[index]! : 0,
          }),
        },
        peer: (id) => ({
          async call(_method, request) {
            if (state.isAway) throw new RpcError('unavailable', 'away')
            calls.push(Buffer.from(request))
            if (state.isLate) throw new RpcError('unavailable', 'the connection broke')
            return Buffer.from(await nodes[id - 1]!.answer(Buffer.from(request)))
          },
          stream: () => assert.fail('calls only'),
          close() {},
        }),
        addPartitions: async (transaction) => {
          asked.push(transaction)
          return state.askError
        },
        writeMarkers: async ({ markers }: WriteTxnMarkersRequest) => ({
          markers: markers.map(({ producerId, topics }) => ({
            producerId,
            topics: topics.map(({ name, partitionIndexes }) => ({
              name,
              partitions: partitionIndexes.map((partitionIndex) => {
                if (state.markerError === 0) written.push(`${nodeId}: ${name}-${partitionIndex}`)
                return { partitionIndex, errorCode: state.markerError }
              }),
            })),
          })),
        }),
      }),
  )
  const write = (isWanted = () => true) => {
    const told = { isDone: false }
    nodes[0]!.write(END, isWanted, () => {
      assert.equal(told.isDone, false, 'once')
      told.isDone = true
    })
    return told
  }
  return { scheduler, nodes, leaders, epochs, topics, written, asked, calls, events, state, write }
}

describe('calls about transactions', () => {
  it('send each marker to its partition leader, with one call per node', async () => {
    const { scheduler, written, calls, write } = setUp()
    const told = write()
    await scheduler.runFor(1)
    assert.equal(told.isDone, true)
    assert.deepEqual(written.sort(), ['1: orders-0', '2: orders-1', '2: orders-2'])
    assert.equal(calls.length, 1)
  })

  it('retry until every partition has its marker, following leader changes', async () => {
    const { scheduler, written, state, leaders, write } = setUp()
    state.isAway = true
    const told = write()
    await scheduler.runFor(5000)
    assert.deepEqual([told.isDone, written], [false, ['1: orders-0']])
    leaders[1] = 1
    leaders[2] = -1
    await scheduler.runFor(2000)
    assert.deepEqual([told.isDone, written.at(-1)], [false, '1: orders-1'])
    leaders[2] = 1
    await scheduler.runFor(2000)
    assert.deepEqual([told.isDone, written.length], [true, 3])
  })

  it('skip deleted partitions, and stop when the marker is no longer wanted', async () => {
    const { scheduler, topics, state, calls, write } = setUp()
    state.markerError = 6
    const told = write()
    let isWanted = true
    const other = write(() => isWanted)
    await scheduler.runFor(100)
    isWanted = false
    topics.delete('orders')
    await scheduler.runFor(2000)
    assert.deepEqual([told.isDone, other.isDone], [true, false])
    const count = calls.length
    await scheduler.runFor(10_000)
    assert.equal(calls.length, count)
  })

  it('skip and report a marker for a topic that cannot hold one', async () => {
    const { scheduler, nodes, state, events, write } = setUp()
    state.markerError = INVALID_TOPIC_EXCEPTION
    const told = write()
    await scheduler.runFor(1)
    assert.deepEqual([told.isDone, nodes[0]!.failed], [true, 3])
    assert.deepEqual(events, Array(3).fill('transaction.marker_skipped'))
  })

  it('report each marker that keeps failing once, and keep retrying it', async () => {
    const { scheduler, nodes, state, events, write } = setUp()
    state.markerError = TRANSACTION_COORDINATOR_FENCED
    let isWanted = true
    const told = write()
    write(() => isWanted)
    await scheduler.runFor(20_000)
    assert.deepEqual(events, [])
    await scheduler.runFor(60_000)
    assert.deepEqual(events, Array(6).fill('transaction.marker_stalled'))
    assert.deepEqual([told.isDone, nodes[0]!.stalled], [false, 6])
    isWanted = false
    await scheduler.runFor(2000)
    assert.equal(nodes[0]!.stalled, 3)
    state.markerError = 0
    await scheduler.runFor(2000)
    assert.deepEqual([told.isDone, nodes[0]!.stalled, nodes[0]!.failed], [true, 0, 6])
  })

  it('reject markers that arrive after a newer call', async () => {
    const { scheduler, nodes, calls, written, write } = setUp()
    write()
    await scheduler.runFor(1)
    write()
    await scheduler.runFor(1)
    assert.equal(written.length, 6)
    await assert.rejects(nodes[1]!.answer(calls[0]!), RpcError)
    await assert.rejects(nodes[1]!.answer(calls[1]!), RpcError)
    assert.equal(written.length, 6)
  })

  it('reject markers that were sent for another leader epoch', async () => {
    const { scheduler, nodes, leaders, epochs, state, calls, written, write } = setUp()
    state.isLate = true
    const told = write()
    await scheduler.runFor(1)
    assert.equal(calls.length, 1)
    const lead = (nodeId: number, epoch: number) => {
      leaders.fill(nodeId)
      epochs.fill(epoch)
    }
    lead(1, 1)
    await scheduler.runFor(1000)
    const all = ['1: orders-0', '1: orders-1', '1: orders-2']
    assert.deepEqual([told.isDone, written], [true, all])
    lead(2, 2)
    await nodes[1]!.answer(calls[0]!)
    assert.deepEqual(written, all)
  })

  it('verify a partition with the coordinator, using codes that old producers know', async () => {
    const { nodes, asked, state } = setUp()
    const producer = { transactionalId: 't', producerId: 7, producerEpoch: 0 }
    const admission = { ...producer, topic: 'orders', partition: 1 }
    assert.equal(await nodes[0]!.admit({ ...admission, adds: false }), 0)
    assert.equal(await nodes[1]!.admit({ ...admission, adds: true }), 0)
    const topics = [{ name: 'orders', partitions: [1] }]
    assert.deepEqual(asked, [
      { ...producer, verifyOnly: true, topics },
      { ...producer, verifyOnly: false, topics },
    ])
    const responses: number[] = []
    for (const error of [120, 51, 16, 90]) {
      state.askError = error
      responses.push(await nodes[0]!.admit({ ...admission, adds: false }))
      responses.push(await nodes[0]!.admit({ ...admission, adds: true }))
    }
    assert.deepEqual(responses, [48, 120, 19, 51, 19, 19, 47, 47])
    state.askError = 120
    const newer = { ...admission, adds: false, knowsAbortable: true }
    assert.equal(await nodes[0]!.admit(newer), 120)
    state.isAway = true
    assert.equal(await nodes[0]!.admit({ ...admission, adds: true }), 19)
  })

  it('verify the partitions of one request in one call, each with its own result', async () => {
    const { nodes, calls } = setUp()
    const claim = { producerId: 7, producerEpoch: 1, topic: 'orders', adds: false }
    const admit = (transactionalId: string, partition: number) =>
      nodes[0]!.admit({ ...claim, transactionalId, partition })
    // The coordinator does not know partition 3.
    const results = await Promise.all([
      admit('t', 0),
      admit('other', 0),
      admit('t', 3),
      admit('t', 2),
    ])
    assert.deepEqual([results, calls.length], [[0, 0, 19, 0], 2])
    assert.deepEqual([await admit('t', 1), calls.length], [0, 3])
  })

  it('add no partition that the coordinator does not know yet', async () => {
    const { nodes, asked, state } = setUp()
    const producer = { transactionalId: 't', producerId: 7, producerEpoch: 0 }
    const admission = { ...producer, topic: 'orders', partition: 0, adds: true }
    state.isBehind = true
    assert.deepEqual([await nodes[0]!.admit(admission), asked.length], [19, 0])
    state.isBehind = false
    assert.deepEqual([await nodes[0]!.admit(admission), asked.length], [0, 1])
  })
})
