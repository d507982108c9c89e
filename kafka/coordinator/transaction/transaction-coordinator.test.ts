import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { transactionRecords } from './records.ts'
import { TransactionWorld } from './testing/transaction-world.ts'

const errors = {
  CONCURRENT: 51,
  FENCED: 90,
  INVALID_EPOCH: 47,
  INVALID_MAPPING: 49,
  INVALID_REQUEST: 42,
  INVALID_STATE: 48,
  INVALID_TIMEOUT: 50,
  NOT_COORDINATOR: 16,
}

async function begun(world: TransactionWorld) {
  const { producerId, producerEpoch } = await world.init()
  const producer = { producerId: producerId!, producerEpoch }
  assert.equal(await world.add(producer), 0)
  return producer
}

/** Loads a transactional ID whose next epoch is the highest that a producer can be given. */
async function leadNearLastEpoch(w: TransactionWorld): Promise<void> {
  const value = {
    producerId: 5,
    previousProducerId: -1,
    nextProducerId: -1,
    epoch: 32_765,
    lastEpoch: -1,
    timeoutMs: 60_000,
    state: 'Empty' as const,
    partitions: new Map(),
    updatedMs: 0,
    startedMs: -1,
    version: 0,
  }
  const record = transactionRecords.encode({ transactionalId: 't', value })
  w.partition.batches.push(encodeBatch([{ timestampMs: 0, ...record }]))
  w.partition.highWatermark = 1
  await w.lead()
}

describe('the transaction coordinator', () => {
  it('rejects a transactional ID that does not fit in a record', async () => {
    const w = new TransactionWorld()
    await w.lead()
    assert.equal((await w.init({ id: 'é'.repeat(16_384) })).errorCode, errors.INVALID_REQUEST)
    assert.equal((await w.init({ id: 'a'.repeat(32_767) })).errorCode, 0)
  })

  it('commits and aborts, and writes the markers', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    assert.equal(await w.verify(producer), 0)
    assert.equal((await w.end(producer, true)).errorCode, 0)
    assert.equal(w.state()?.state, 'CompleteCommit')
    assert.equal(await w.add(producer), 0)
    assert.equal((await w.end(producer, false)).errorCode, 0)
    assert.equal(w.state()?.state, 'CompleteAbort')
    assert.deepEqual(
      w.ends.map(({ isCommit, partitions, producerEpoch, coordinatorEpoch }) => {
        return [isCommit, [...partitions.get('orders')!], producerEpoch, coordinatorEpoch]
      }),
      [
        [true, [0, 1], 0, 1],
        [false, [0, 1], 0, 1],
      ],
    )
  })

  it('writes no marker before the outcome is replicated, and all after a failover', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    w.log!.replicationMs = 8000 // longer than the append timeout
    assert.equal((await w.end(producer, true)).errorCode, 15)
    assert.equal(w.ends.length, 0)
    await w.scheduler.runFor(5000)
    assert.equal(w.ends.length, 1, 'however late')
    await w.lead()
    assert.equal(w.ends.length, 2, 'the completion was not replicated: markers are resent')
    assert.equal(w.ends[1]!.coordinatorEpoch, 2)
    assert.equal(w.state()?.state, 'CompleteCommit')
  })

  it('begins no transaction while markers of the previous one are pending', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    w.completesImmediately = false
    assert.equal((await w.end(producer, true)).errorCode, 0)
    assert.equal(await w.add(producer), errors.CONCURRENT)
    assert.equal((await w.end(producer, true)).errorCode, errors.CONCURRENT)
    assert.equal((await w.end(producer, false)).errorCode, errors.INVALID_STATE)
    assert.equal((await w.init()).errorCode, errors.CONCURRENT)
    const waiting = w.add(producer)
    w.ends[0]!.done()
    assert.equal(await waiting, 0, 'it waits a while')
    assert.equal((await w.end(producer, true)).errorCode, 0)
    w.ends[1]!.done()
    assert.equal((await w.end(producer, true)).errorCode, 0, 'the response may have been lost')
    assert.equal(await w.add(producer), 0)
  })

  it('fences the previous producer of the ID, and aborts its open transaction', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const old = await begun(w)
    const fresh = await w.init()
    assert.equal(w.ends[0]!.isCommit, false)
    assert.equal(w.ends[0]!.producerEpoch, 1)
    assert.deepEqual([fresh.errorCode, fresh.producerId, fresh.producerEpoch], [0, 1000, 2])
    assert.equal(await w.add(old), errors.FENCED)
    assert.equal(await w.add(old, { version: 1 }), errors.INVALID_EPOCH)
    assert.equal((await w.end(old, true)).errorCode, errors.FENCED)
    assert.equal((await w.init(old)).errorCode, errors.FENCED)
    assert.equal((await w.init({ ...old, version: 3 })).errorCode, errors.INVALID_EPOCH)
  })

  it('aborts a transaction that exceeds its timeout, also after a failover', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    await w.scheduler.runFor(50_000)
    await w.lead()
    assert.equal(w.state()?.state, 'Ongoing')
    await w.scheduler.runFor(10_000)
    assert.equal(w.state()?.state, 'CompleteAbort')
    assert.equal((await w.end(producer, true)).errorCode, errors.FENCED)
    assert.equal(w.coordinator.transactions.aborted.timeout, 1)
  })

  for (const hasFailover of [false, true]) {
    it(`lets a timed-out producer abort and continue (failover: ${hasFailover})`, async () => {
      const w = new TransactionWorld()
      await w.lead()
      const producer = await begun(w)
      await w.scheduler.runFor(61_000)
      if (hasFailover) await w.lead()
      const commit = await w.end(producer, true, { version: 5 })
      assert.equal(commit.errorCode, hasFailover ? errors.INVALID_STATE : errors.FENCED)
      const next = { ...producer, producerEpoch: 1 }
      assert.deepEqual(await w.end(producer, false, { version: 5 }), { errorCode: 0, ...next })
      assert.deepEqual(await w.init(producer), { errorCode: 0, ...next })
      assert.equal(await w.add(next), 0)
      assert.equal((await w.end(producer, false, { version: 5 })).errorCode, errors.FENCED)
      assert.equal((await w.end(next, true)).errorCode, 0)
    })
  }

  it('fences a producer that timed out once another has taken its ID', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const old = await begun(w)
    await w.scheduler.runFor(61_000)
    await w.init()
    assert.equal((await w.end(old, false, { version: 5 })).errorCode, errors.FENCED)
    assert.equal((await w.init(old)).errorCode, errors.FENCED)
  })

  it('does not fence a producer that bumps its own epoch during a transaction', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    assert.deepEqual(await w.init(producer), { errorCode: 0, ...producer, producerEpoch: 1 })
    assert.equal(w.ends[0]!.isCommit, false)
  })

  for (const api of ['EndTxn', 'InitProducerId']) {
    it(`rotates the producer ID in ${api} after a timeout in the last epoch`, async () => {
      const w = new TransactionWorld()
      await leadNearLastEpoch(w)
      const last = await begun(w)
      await w.scheduler.runFor(61_000)
      const recover = () => (api === 'EndTxn' ? w.end(last, false, { version: 5 }) : w.init(last))
      const next = { producerId: 1000, producerEpoch: 0 }
      assert.deepEqual(await recover(), { errorCode: 0, ...next })
      assert.deepEqual(await recover(), { errorCode: 0, ...next }, 'the response may be lost')
      assert.equal(await w.add(next), 0)
    })
  }

  it('retries the abort of a timed-out transaction if the log rejected it', async () => {
    const w = new TransactionWorld()
    await w.lead()
    await begun(w)
    w.log!.appendErrorCode = 19
    await w.scheduler.runFor(61_000)
    assert.equal(w.state()?.state, 'Ongoing')
    w.log!.appendErrorCode = 0
    await w.scheduler.runFor(1000)
    assert.equal(w.state()?.state, 'CompleteAbort')
  })

  it('gives another producer id when the epochs are used up', async () => {
    const w = new TransactionWorld()
    await leadNearLastEpoch(w)
    const last = await w.init()
    assert.deepEqual([last.producerId, last.producerEpoch], [5, 32_766])
    const first = await w.init()
    assert.deepEqual([first.producerId, first.producerEpoch], [1000, 0])
  })

  it('does not end a transaction for a request delayed on an older connection', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const producer = await begun(w)
    // The producer abandoned a connection with a stuck request, and retried on another.
    assert.equal((await w.end(producer, true, { connectionId: 2 })).errorCode, 0)
    assert.equal(await w.add(producer, { connectionId: 2 }), 0)
    const late = await w.end(producer, true, { connectionId: 1 })
    assert.equal(late.errorCode, errors.NOT_COORDINATOR)
    assert.equal(w.state()?.state, 'Ongoing')
    assert.equal((await w.end(producer, false, { connectionId: 2 })).errorCode, 0)
  })

  it('bumps the epoch at every commit or abort in transaction version 2', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const { producerId, producerEpoch } = await w.init()
    const first = { producerId: producerId!, producerEpoch }
    assert.equal(await w.add(first, { version: 5 }), 0)
    const ended = await w.end(first, true, { version: 5 })
    assert.deepEqual([ended.errorCode, ended.producerEpoch], [0, 1])
    assert.equal(w.ends[0]!.producerEpoch, 1)
    const again = await w.end(first, true, { version: 5 })
    assert.deepEqual([again.errorCode, again.producerEpoch], [0, 1], 'the response may be lost')
    assert.equal((await w.end(first, false, { version: 5 })).errorCode, errors.INVALID_STATE)
    const second = { ...first, producerEpoch: 1 }
    assert.equal(await w.add(second, { version: 5 }), 0)
    const late = await w.end(first, true, { version: 5 })
    assert.equal(late.errorCode, errors.FENCED, 'a late end is not for this transaction')
    assert.equal((await w.end(second, false, { version: 5 })).producerEpoch, 2)
    const empty = { ...first, producerEpoch: 2 }
    assert.equal((await w.end(empty, true, { version: 5 })).errorCode, errors.INVALID_STATE)
    assert.equal((await w.end(empty, false, { version: 5 })).producerEpoch, 3)
  })

  it('holds the next request of a version 2 producer until its markers are written', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const first = await begun(w)
    w.completesImmediately = false
    assert.equal((await w.end(first, true, { version: 5 })).errorCode, 0)
    const second = { ...first, producerEpoch: 1 }
    assert.equal((await w.end(second, false, { version: 5 })).errorCode, errors.CONCURRENT)
    const waiting = w.end(second, false, { version: 5 })
    w.ends[0]!.done()
    assert.equal((await waiting).producerEpoch, 2)
  })

  it('holds that request under a new producer ID too, when the epochs are used up', async () => {
    const w = new TransactionWorld()
    await leadNearLastEpoch(w)
    const last = await begun(w)
    w.completesImmediately = false
    const { producerId, producerEpoch } = await w.end(last, true, { version: 5 })
    assert.deepEqual([producerId, producerEpoch], [1000, 0])
    const next = { producerId: 1000, producerEpoch: 0 }
    assert.equal(await w.add(next, { version: 5 }), errors.CONCURRENT)
    assert.equal((await w.end(next, false, { version: 5 })).errorCode, errors.CONCURRENT)
    const waiting = w.add(next, { version: 5 })
    w.ends[0]!.done()
    assert.equal(await waiting, 0)
  })

  it('starts no transaction in the epoch that is reserved for fencing', async () => {
    const w = new TransactionWorld()
    await leadNearLastEpoch(w)
    const last = await begun(w)
    await w.scheduler.runFor(61_000)
    assert.deepEqual([w.state()?.state, w.state()?.epoch], ['CompleteAbort', 32_767])
    const beyond = { ...last, producerEpoch: 32_767 }
    assert.equal(await w.add(beyond), errors.FENCED)
    assert.equal((await w.end(beyond, false, { version: 5 })).errorCode, errors.FENCED)
    assert.equal((await w.init()).producerId, 1000)
  })

  it("rejects bad input with Kafka's errors", async () => {
    const w = new TransactionWorld()
    assert.equal((await w.init()).errorCode, errors.NOT_COORDINATOR)
    await w.lead()
    assert.equal((await w.init({ timeoutMs: 900_001 })).errorCode, errors.INVALID_TIMEOUT)
    assert.equal((await w.init({ timeoutMs: 0 })).errorCode, errors.INVALID_TIMEOUT)
    const nobody = { producerId: 1, producerEpoch: 0 }
    assert.equal(await w.add(nobody), errors.INVALID_MAPPING)
    assert.equal((await w.end(nobody, true)).errorCode, errors.INVALID_MAPPING)
    const { producerId, producerEpoch } = await w.init()
    const producer = { producerId: producerId!, producerEpoch }
    assert.equal((await w.end(producer, true)).errorCode, errors.INVALID_STATE, 'never began')
    assert.equal(await w.add({ ...producer, producerEpoch: 7 }), errors.FENCED, 'unknown epoch')
    assert.equal(await w.add(producer), 0)
    assert.notEqual(await w.verify(producer, 5), 0, 'another partition')
    assert.equal((await w.end(producer, true)).errorCode, 0)
    assert.notEqual(await w.verify(producer), 0, 'after the end')
  })

  it('expires unused transactional IDs', async () => {
    const w = new TransactionWorld({ idExpirationMs: 100_000, idExpirationCheckMs: 10_000 })
    await w.lead()
    await w.init({ id: 'idle' })
    await w.scheduler.runFor(90_000)
    assert.notEqual(w.state('idle'), undefined)
    await w.scheduler.runFor(30_000)
    assert.equal(w.state('idle'), undefined)
    await w.lead()
    assert.equal(w.state('idle'), undefined)
  })
})
