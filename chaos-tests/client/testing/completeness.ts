/** Tests that a reader gets every record once, or an error whose advice works. */
import assert from 'node:assert/strict'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { type ReadOptions, topic } from '../../../libraries/client/client.ts'
import { accessOf, clusterOf } from '../../../libraries/client/options/access.ts'
import { eventually, type Fixture, fixture, gate, range, sleep } from './fixture.ts'

const gapOf = (from: number, to: number) => ({
  codeName: 'OFFSET_OUT_OF_RANGE',
  message: new RegExp(`offsets ${from} to ${to} of \\S+-0 `),
})

async function valuesOf(f: Fixture, options: ReadOptions): Promise<unknown[]> {
  const values = []
  for await (const { value } of f.client.read(f.numbers, options)) values.push(value)
  return values
}

export async function deleteBefore(
  brokers: string,
  { numbers: { name } }: Fixture,
  offset: number,
): Promise<void> {
  const cluster = clusterOf(accessOf('test', { brokers }))
  try {
    const { leaderId } = await cluster.leader(name, 0)
    const topics = [{ name, partitions: [{ partitionIndex: 0, offset }] }]
    const response = await cluster.request(leaderId, deleteRecords, { topics, timeoutMs: 20_000 })
    assert.equal(response.topics[0]!.partitions[0]!.errorCode, 0)
  } finally {
    await cluster.close()
  }
}

export function completenessTests(brokers: () => string): void {
  /** Leaves the group at offset 20 of partition 0, which then has the offsets 80 to 99. */
  async function overtake(f: Fixture): Promise<void> {
    const send = (partition: number) =>
      f.client.send(
        f.numbers,
        range(0, 100).map((at) => ({ partition, value: 100 * partition + at })),
      )
    await Promise.all([send(0), send(1)])
    await f.client.admin.resetOffsets(f.group, { topic: f.numbers, to: 20 })
    await deleteBefore(brokers(), f, 80)
  }

  it('stops where retention has passed its group, until the offsets are reset', async () => {
    await using f = await fixture(brokers(), 2)
    await overtake(f)
    const seen: number[] = []
    const consume = () =>
      f.client.consume(f.numbers, { group: f.group }, ({ value }) => seen.push(value!))
    for (const _ of range(0, 2)) await assert.rejects((await consume()).done, gapOf(20, 79))
    assert.ok(seen.every((value) => value >= 100))
    await f.client.admin.resetOffsets(f.group, { to: { shift: 0 } })
    await consume()
    await eventually('the rest is handled', () => seen.length >= 100)
    assert.deepEqual(
      seen.sort((a, b) => a - b),
      [...range(80, 100), ...range(120, 200)],
    )
  })

  for (const way of ['skipGaps', 'a seek in onAssigned']) {
    it(`passes a gap with ${way}`, async () => {
      await using f = await fixture(brokers(), 2)
      await overtake(f)
      const onAssigned = (): Promise<void> =>
        sleep(500).then(() => consumer.seek(f.numbers, 0, 'earliest'))
      const options = {
        group: f.group,
        ...(way === 'skipGaps' ? { skipGaps: true } : { onAssigned }),
      }
      let count = 0
      const consumer = await f.client.consume(f.numbers, options, () => count++)
      await Promise.race([consumer.done, eventually('the rest is handled', () => count === 100)])
    })
  }

  it('finishes the records that it has fetched before it stops at a gap', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 20)
    const [started, slow] = [gate(), gate()]
    const seen: unknown[] = []
    const consumer = await f.client.consume(f.numbers, { group: f.group }, async ({ value }) => {
      started.open()
      await slow.opened
      seen.push(value)
    })
    await started.opened
    consumer.pause()
    // The pending fetch must end before there are more records.
    await sleep(1000)
    await f.fill(20, 100)
    await deleteBefore(brokers(), f, 80)
    consumer.resume()
    await sleep(300)
    slow.open()
    await assert.rejects(consumer.done, gapOf(20, 79))
    assert.deepEqual([seen, await f.committed()], [range(0, 20), 20])
  })

  it('follows the start of the log until a new group has fetched or committed', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    await deleteBefore(brokers(), f, 1)
    const seen: unknown[] = []
    const options = { group: f.group, commitEvery: '1m' } as const
    const consumer = await f.client.consume(f.numbers, options, ({ value }) => seen.push(value))
    consumer.pause()
    await sleep(1000)
    await f.fill(1, 10)
    await deleteBefore(brokers(), f, 8)
    consumer.resume()
    await Promise.race([consumer.done, eventually('it has started', () => seen.length === 2)])
  })

  for (const how of ['the consumer', 'a transaction']) {
    it(`has no gap where only markers follow the records that ${how} has committed`, async () => {
      await using f = await fixture(brokers())
      const { transaction } = f.client.transactional(`in-${f.group}`)
      const copier = f.client.transactional(f.group)
      const seen: unknown[] = []
      const consume = () =>
        f.client.consumeBatches(f.numbers, { group: f.group, commitEvery: 50 }, async (batch) => {
          if (how === 'a transaction') await copier.transaction((tx) => tx.commitOffsets(batch))
          seen.push(...batch.records.map(({ value }) => value))
        })
      const first = await consume()
      await transaction((tx) => tx.send(f.numbers, { value: 0 }))
      await eventually('it has passed the marker', async () => (await f.committed()) === 2)
      const aborted = transaction((tx) =>
        tx.send(f.numbers, { value: 1 }).then(() => assert.fail()),
      )
      await assert.rejects(aborted)
      await eventually('it has passed the abort', async () => (await f.committed()) === 4)
      await first.close()
      await deleteBefore(brokers(), f, 4)
      await f.fill(2, 3)
      await Promise.race([
        (await consume()).done,
        eventually('it goes on', () => seen.length === 2),
      ])
      assert.deepEqual(seen, [0, 2])
    })
  }

  it('rejects a deleted offset in seek and read', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 10)
    await deleteBefore(brokers(), f, 8)
    await assert.rejects(valuesOf(f, { from: 3, until: 'latest' }), gapOf(3, 7))
    for (const options of [{ from: 3, skipGaps: true }, { from: 'earliest' }, { from: 8 }] as const)
      assert.deepEqual(await valuesOf(f, { ...options, until: 'latest' }), [8, 9])
    const consumer = await f.client.consume(f.numbers, { group: f.group }, () => {})
    await assert.rejects(consumer.seek(f.numbers, 0, 7), gapOf(7, 7))
  })

  for (const outcome of ['commits', 'aborts']) {
    it(`reads its own send behind a transaction that ${outcome} later`, async () => {
      await using f = await fixture(brokers())
      const [sent, finish] = [gate(), gate()]
      const open = f.client.transactional(f.group).transaction(async (tx) => {
        await tx.send(f.numbers, { value: 0 }).finally(sent.open)
        await finish.opened
        if (outcome === 'aborts') throw new Error('no')
      })
      await sent.opened
      await f.fill(1, 2)
      const values = valuesOf(f, { until: 'latest' })
      await sleep(300)
      finish.open()
      await open.catch(() => {})
      assert.deepEqual(await values, outcome === 'commits' ? [0, 1] : [1])
    })
  }

  it('does not let a transaction wait for itself', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    await f.client.transactional(f.group).transaction(async (tx) => {
      assert.deepEqual(await valuesOf(f, { until: 'latest' }), [0])
      await tx.send(f.numbers, { value: 1 })
      await assert.rejects(valuesOf(f, { until: 'latest' }), { name: 'UserError' })
    })
    assert.deepEqual(await valuesOf(f, { until: 'latest' }), [0, 1])
  })

  for (const other of ['running without offsets', 'stopped']) {
    it(`replays no dead letter to another group that is ${other}`, async () => {
      await using f = await fixture(brokers())
      const dead = topic(f.another().name, { key: f.numbers.key!, value: f.numbers.value })
      const sums = { ledger: 0, mailer: 0 }
      await f.fill(100, 101)
      const ofLedger = { group: `ledger-${f.group}`, commitEvery: '1m' } as const
      const ledger = await f.client.consume(
        f.numbers,
        ofLedger,
        ({ value }) => (sums.ledger += value!),
      )
      let isDown = true
      const mail = ({ value }: { value: number | null }) => {
        if (isDown) throw new Error('down')
        sums.mailer += value!
      }
      const options = { group: f.group, deadLetter: dead.name }
      await f.client.consume(f.numbers, options, mail)
      await eventually('it has failed', async () => (await f.readAll(dead)).length === 1)
      await eventually('it is booked', () => sums.ledger === 100)
      if (other === 'stopped') await ledger.close()
      isDown = false
      const { replayDeadLetters } = f.client.admin
      const advice = `{ group: '${f.group}', deadLetter: '${dead.name}', handler }`
      const message = new RegExp(advice)
      await assert.rejects(replayDeadLetters(f.numbers, options), { code: 'conflict', message })
      const alone = () => replayDeadLetters(f.numbers, { ...options, handler: mail })
      assert.deepEqual([(await alone()).replayed, (await alone()).replayed], [1, 0])
      assert.deepEqual([sums.mailer, sums.ledger], [100, 100])
      assert.equal((await f.readAll(f.numbers)).length, 1)
      isDown = true
      await f.fill(1, 2)
      await eventually('it has failed', async () => (await f.readAll(dead)).length === 2)
      await assert.rejects(alone(), { name: 'ProcessingError', code: 'handler_failed', offset: 1 })
      isDown = false
      assert.deepEqual([(await alone()).replayed, (await alone()).replayed], [1, 0])
      assert.equal(sums.mailer, 101)
    })
  }

  it('stops rather than overlap a handler that ignores its signal', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 2, 1)
    let calls = 0
    const options = { group: f.group, attempts: 3, timeout: 50, closeTimeout: 50 }
    const { done } = await f.client.consume(f.numbers, options, () => {
      calls++
      return gate().opened
    })
    await assert.rejects(done, { name: 'ProcessingError', offset: 0 })
    assert.deepEqual([calls, await f.committed()], [1, 0])
  })
}
