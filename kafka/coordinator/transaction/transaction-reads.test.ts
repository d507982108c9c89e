import assert from 'node:assert/strict'
import { INVALID_REGULAR_EXPRESSION } from '../../../base/wire/errors.ts'
import { TransactionWorld } from './testing/transaction-world.ts'

const NOT_FOUND = 105
const ALL = {
  stateFilters: [],
  producerIdFilters: [],
  durationFilter: -1,
  transactionalIdPattern: null,
}
const anyId = () => true

describe('DescribeTransactions and ListTransactions', () => {
  it('describes a transaction, and reports unknown IDs', async () => {
    const w = new TransactionWorld()
    assert.deepEqual(await described(w, 't'), ['t', 16, ''])
    await w.lead()
    const producer = await w.init()
    await w.add({ producerId: producer.producerId!, producerEpoch: producer.producerEpoch })
    const { transactionStates } = await w.coordinator.describe({}, { transactionalIds: ['t'] })
    const [state] = [...transactionStates]
    assert.equal(state!.transactionState, 'Ongoing')
    assert.deepEqual([...state!.topics], [{ topic: 'orders', partitions: [0, 1] }])
    assert.deepEqual(await described(w, 'nobody'), ['nobody', NOT_FOUND, ''])
  })

  it('lists those that pass all filters', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const open = await w.init({ id: 'shop-1' })
    await w.init({ id: 'other' })
    const ids = async (filters: Partial<typeof ALL>) => {
      const response = await w.coordinator.list(
        { apiVersion: 2 },
        { ...ALL, ...filters } as never,
        anyId,
      )
      return [...response.transactionStates].map(({ transactionalId }) => transactionalId)
    }
    assert.deepEqual(await ids({}), ['shop-1', 'other'])
    assert.deepEqual(await ids({ transactionalIdPattern: 'shop-\\d' as never }), ['shop-1'])
    assert.deepEqual(await ids({ producerIdFilters: [open.producerId] as never }), ['shop-1'])
    assert.deepEqual(await ids({ stateFilters: ['Ongoing'] as never }), [])
    assert.deepEqual(await ids({ durationFilter: 0 }), [], 'none has begun')
    const visible = await w.coordinator.list({ apiVersion: 2 }, ALL, (id) => id === 'other')
    assert.deepEqual(
      visible.transactionStates.map(({ transactionalId }) => transactionalId),
      ['other'],
    )
    const odd = await w.coordinator.list(
      { apiVersion: 2 },
      {
        ...ALL,
        stateFilters: ['Sleeping'],
        transactionalIdPattern: '(',
      } as never,
      anyId,
    )
    assert.equal(odd.errorCode, 128)
    const unknown = await w.coordinator.list(
      { apiVersion: 2 },
      { ...ALL, stateFilters: ['Sleeping'] } as never,
      anyId,
    )
    assert.deepEqual([...unknown.unknownStateFilters], ['Sleeping'])
    assert.deepEqual([...unknown.transactionStates], [])
  })

  it('rejects a pattern that would block the event loop', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const transactionalIdPattern = `(?i)${'[B-\\x{1e942}]'.repeat(10)}`
    const { errorCode } = await w.coordinator.list(
      { apiVersion: 2 },
      { ...ALL, transactionalIdPattern },
      anyId,
    )
    assert.equal(errorCode, INVALID_REGULAR_EXPRESSION)
  })

  it('matches long IDs in several turns, unless the pattern is too slow for one', async () => {
    const w = new TransactionWorld()
    await w.lead()
    const prefix = 'an-application-with-a-long-name-'
    for (const letter of 'abc') await w.init({ id: prefix + letter.repeat(32_000) })
    let turn = 0
    const turns = new Set<number>()
    const mayDescribe = () => {
      w.clock.soon(() => turn++)
      w.clock.busyMs += 3
      turns.add(turn)
      return true
    }
    const list = (transactionalIdPattern: string) =>
      w.coordinator.list({ apiVersion: 2 }, { ...ALL, transactionalIdPattern }, mayDescribe)
    assert.equal((await list('.*a.{25}b')).errorCode, INVALID_REGULAR_EXPRESSION)
    turns.clear()
    assert.equal((await w.complete(list(`${prefix}[ab]*`))).transactionStates.length, 2)
    assert.equal(turns.size, 3)
  })
})

async function described(w: TransactionWorld, id: string) {
  const { transactionStates } = await w.coordinator.describe({}, { transactionalIds: [id] })
  const [state] = [...transactionStates]
  return [state!.transactionalId, state!.errorCode, state!.transactionState]
}
