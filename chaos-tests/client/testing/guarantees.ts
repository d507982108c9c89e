/** Tests that the client keeps its guarantees when handlers, transactions and topics misbehave. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import {
  type Batch,
  bytes,
  type ConsumerRecord,
  json,
  type ReadOptions,
  string,
  type Transaction,
  topic,
} from '../../../libraries/client/client.ts'
import { eventually, type Fixture, fixture, gate, type Numbers, range, sleep } from './fixture.ts'

const MIB = 1024 * 1024
const CLIENT = new URL('../../../libraries/client/client.ts', import.meta.url).href

async function created(f: Fixture): Promise<Numbers> {
  const another = f.another()
  await f.client.admin.createTopics([another], { partitions: 1 })
  return another
}

async function copy(tx: Transaction, batch: Batch<string, number>, to: Numbers): Promise<void> {
  await tx.send(
    to,
    batch.records.map(({ value }) => ({ value })),
  )
  await tx.commitOffsets(batch)
}

async function offsetsOf(
  records: AsyncIterable<ConsumerRecord<unknown, unknown>>,
): Promise<number[]> {
  const offsets: number[] = []
  for await (const { offset } of records) offsets.push(offset)
  return offsets
}

export function positionTests(brokers: () => string): void {
  for (const protocol of ['consumer', 'classic'] as const) {
    it(`stops, and commits nothing, when its topic is recreated (${protocol})`, async () => {
      await using f = await fixture(brokers())
      await f.fill(0, 10)
      const recreated = gate()
      const seen: unknown[] = []
      const options = { group: f.group, protocol, commitEvery: '1m' } as const
      const consumer = await f.client.consume(f.numbers, options, async ({ value }) => {
        if (seen.push(value) === 10) await recreated.opened
      })
      const stopped = assert.rejects(consumer.done, /UNKNOWN_TOPIC/)
      await eventually('all have started', () => seen.length === 10)
      await f.client.admin.deleteTopics([f.numbers])
      await f.client.admin.createTopics([f.numbers], { partitions: 1 })
      await f.fill(100, 125)
      recreated.open()
      await consumer.close()
      await stopped
      assert.deepEqual([seen, await f.committed()], [range(0, 10), 0])
    })
  }

  it('honours positions behind an open transaction and past the end, or rejects them', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    const [sent, finish] = [gate(), gate()]
    const open = f.client.transactional(f.group).transaction(async (tx) => {
      await tx.send(f.numbers, { value: 1 }).finally(sent.open)
      await finish.opened
    })
    await sent.opened
    await f.fill(2, 7)
    const read = (options: ReadOptions) => offsetsOf(f.client.read(f.numbers, options))
    const reads = Promise.all([read({ from: 5, until: 7 }), read({ from: 9, until: 11 })])
    const future = new Date(Date.now() + 3_600_000)
    await assert.rejects(read({ from: future, until: 'latest' }), /in the future/)
    await assert.rejects(read({ until: future }), /in the future/)
    finish.open()
    await open
    await f.fill(0, 6)
    assert.deepEqual(await reads, [
      [5, 6],
      [9, 10],
    ])
    const consumer = await f.client.consume(f.numbers, { group: f.group }, () => {})
    await eventually('it has the partition', () => consumer.assignment.length > 0)
    await assert.rejects(consumer.seek(f.numbers, 0, 99), { codeName: 'OFFSET_OUT_OF_RANGE' })
  })

  it('limits what it fetches ahead in total, also while partitions are paused', async () => {
    await using f = await fixture(brokers())
    const large = topic(f.another().name, { value: bytes })
    await f.client.admin.createTopics([large], { partitions: 60, replicationFactor: 1 })
    const value = Buffer.alloc(0.9 * MIB)
    await f.client.send(
      large,
      range(0, 60).map((partition) => ({ value, partition })),
    )
    let fetchedBytes = 0
    const onFetch = (event: unknown) => {
      fetchedBytes += (event as { sizeBytes: number }).sizeBytes
    }
    subscribe('odradek:fetch', onFetch)
    const slow = gate()
    const seen = new Set<number>()
    const consumer = await f.client.consume(large, { group: f.group }, ({ partition }) => {
      seen.add(partition)
      return slow.opened
    })
    await eventually('the buffer is full', () => fetchedBytes > 20 * MIB)
    await sleep(500)
    unsubscribe('odradek:fetch', onFetch)
    consumer.pause()
    consumer.resume(large, 59)
    slow.open()
    assert.ok(fetchedBytes < 40 * MIB, `fetched ${fetchedBytes} bytes`)
    await eventually('the last partition is read', () => seen.has(59))
    consumer.resume()
    await eventually('all are read', () => seen.size === 60)
    await consumer.close()

    // Slow partitions that fill the buffer do not keep the others from free handlers.
    const stuck = gate()
    const started = new Set<number>()
    const options = { group: `${f.group}-2`, concurrency: 64 }
    const wide = await f.client.consume(large, options, ({ partition }) => {
      started.add(partition)
      return stuck.opened
    })
    await eventually('every partition has a handler', () => started.size === 60).finally(stuck.open)
    await wide.close()
    await f.client.admin.deleteTopics([large])
  })
}

export function failureTests(brokers: () => string): void {
  it('keeps the order of a key when a handler runs past its timeout', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 2, 1)
    const seen: unknown[] = []
    const options = { group: f.group, timeout: 50, attempts: 2 }
    await f.client.consume(f.numbers, options, async ({ value }, { attempt }) => {
      if (value === 0 && attempt === 1) await sleep(400)
      seen.push(value)
    })
    await eventually('all have ended', () => seen.length === 3)
    assert.deepEqual(seen, [0, 0, 1])
  })

  for (const step of ['before its offsets', 'before its commit', 'after its commit']) {
    it(`writes one output if an attempt times out ${step}`, async () => {
      await using f = await fixture(brokers())
      const output = await created(f)
      const { transaction } = f.client.transactional(f.group)
      await transaction((tx) => tx.send(output, { value: -1 }))
      await f.fill(0, 2)
      const options = { group: f.group, timeout: 500, attempts: 20, batch: 1 }
      await f.client.consumeBatches(f.numbers, options, async (batch, { attempt, signal }) => {
        const stall = async (at: string) => {
          const isDue = at === step && attempt === 1 && batch.records[0]!.value === 0
          if (isDue && !signal.aborted) await once(signal, 'abort')
        }
        await transaction(async (tx) => {
          await stall('before its offsets')
          await copy(tx, batch, output)
          await stall('before its commit')
        })
        await stall('after its commit')
      })
      const values = async () => (await f.readAll(output)).map(({ value }) => value)
      await eventually('the last one is copied', async () => (await values()).includes(1))
      assert.deepEqual(await values(), [-1, 0, 1])
    })
  }

  it('stops, and dead-letters nothing, when its transactional producer is fenced', async () => {
    await using f = await fixture(brokers())
    const [output, dead] = [await created(f), await created(f)]
    const { transaction } = f.client.transactional(f.group)
    await transaction(() => {})
    await f.client.transactional(f.group).transaction(() => {})
    await f.fill(0, 3)
    const options = { group: f.group, deadLetter: dead.name }
    const consumer = await f.client.consumeBatches(f.numbers, options, (batch) =>
      transaction((tx) => copy(tx, batch, output)),
    )
    const isDeadLettered = () => f.logged.some(({ event }) => event === 'client.dead_lettered')
    let error: unknown
    consumer.done.catch((thrown) => {
      error = thrown
    })
    await eventually('it reacts', () => error !== undefined || isDeadLettered())
    assert.match(String(error), /fenced/i)
    assert.deepEqual([await f.readAll(dead), await f.committed()], [[], 0])
  })

  it('commits no transaction of a handler that has timed out', async () => {
    await using f = await fixture(brokers())
    const output = await created(f)
    const producer = f.client.transactional(f.group)
    await producer.transaction((tx) => tx.send(output, { value: 0 }))
    await f.fill(0, 1)
    const options = { group: f.group, timeout: '1s', attempts: 9, commitEvery: 50 } as const
    await f.client.consume(f.numbers, options, (_, { attempt, signal }) =>
      producer.transaction(async (tx) => {
        await tx.send(output, { value: attempt })
        if (attempt === 1 && !signal.aborted) await once(signal, 'abort')
      }),
    )
    await eventually('it has committed', async () => (await f.committed()) === 1)
    assert.ok((await f.readAll(output)).every(({ value }) => value !== 1))
  })

  it('dead-letters no record that waits behind a hung transaction', async () => {
    await using f = await fixture(brokers())
    const [output, deadLetter] = [await created(f), await created(f)]
    const producer = f.client.transactional(f.group)
    await producer.transaction((tx) => tx.send(output, { value: 0 }))
    await f.fill(1, 5)
    const options = { group: f.group, timeout: '2s', attempts: 1, concurrency: 4 } as const
    await f.client.consume(f.numbers, { ...options, deadLetter: deadLetter.name }, ({ value }) =>
      producer.transaction<unknown>((tx) =>
        value === 1 ? gate().opened : tx.send(output, { value }),
      ),
    )
    await eventually('it has committed', async () => (await f.committed()) === 4)
    const dead = (await f.readAll(deadLetter)).map(({ value }) => value)
    assert.deepEqual(dead, [1])
  })

  it('aborts a transaction that is stuck or nested, and runs the next one', async () => {
    await using f = await fixture(brokers())
    const { transaction } = f.client.transactional(f.group, { timeout: 200 })
    await assert.rejects(
      transaction(() => gate().opened),
      { name: 'TimeoutError' },
    )
    const nesting = transaction(async () => {
      await null
      await transaction(() => {})
    })
    await assert.rejects(nesting, /cannot be nested/)
    assert.equal(await transaction(() => 7), 7)
  })

  it('closes within closeTimeout although a transaction is stuck', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    const { transaction } = f.client.transactional(f.group, { timeout: '10m' })
    const started = gate()
    await f.client.consumeBatches(f.numbers, { group: f.group, closeTimeout: 50 }, () =>
      transaction(() => {
        started.open()
        return gate().opened
      }),
    )
    await started.opened
    await f.client.close()
    await assert.rejects(f.client.admin.listTopics(), /the client is closed/)
  })

  it('holds back a retry while its partition is paused', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    let calls = 0
    const consumer = await f.client.consume(f.numbers, { group: f.group, attempts: 2 }, () => {
      if (++calls > 1) return
      consumer.pause()
      throw new Error('the database is down')
    })
    await eventually('it has failed', () => calls > 0)
    await sleep(300)
    assert.equal(calls, 1)
    consumer.resume()
    await eventually('it is retried', () => calls === 2)
  })

  it('writes every view as its bytes, and rejects invalid UTF-8 and unknown options', async () => {
    await using f = await fixture(brokers())
    const raw = topic(f.numbers.name, { value: bytes })
    const { buffer } = new Uint8Array([0, 0, 0x22, 0xff, 0xfe, 0x22])
    for (const view of [new DataView(buffer, 2), new Uint16Array(buffer, 2)] as never[])
      await f.client.send(raw, { value: view, headers: { view } })
    const written = (await f.readAll(raw)).flatMap(({ value, headers }) => [value, headers['view']])
    assert.deepEqual(written, Array(4).fill(Buffer.from(buffer, 2)))
    await assert.rejects(f.readAll(topic(raw.name, { value: json() })), /not valid json/)
    assert.throws(() => topic('a', { value: string, keys: string } as never), /did you mean key/)
    assert.throws(() => topic('a', { value: json } as never), /value of topic a must be a codec/)
    const send = f.client.send as (...given: unknown[]) => Promise<unknown>
    await assert.rejects(send(f.numbers, { value: 1 }, { acks: 0 }), /takes no options/)
  })
}

/** These tests start programs, so they need real brokers. */
export function programTests(brokers: () => string): void {
  it('writes the accepted sends, and lets the program close, before SIGTERM ends it', async () => {
    await using f = await fixture(brokers())
    const output = await created(f)
    await f.fill(0, 1)
    const program = `
      import { connect, string, topic } from '${CLIENT}'
      const input = topic('${f.numbers.name}', { value: string })
      const output = topic('${output.name}', { value: string })
      const client = await connect({ brokers: '${brokers()}', log() {} })
      const consumer = await client.consume(input, { group: '${f.group}' }, () => {
        for (let n = 0; n < 100; n++) client.send(output, { value: 'x'.repeat(1e5) })
        process.kill(process.pid, 'SIGTERM')
      })
      await consumer.done
      await client.close()
      console.log('closed')`
    const child = spawn(process.execPath, ['--input-type=module', '-e', program])
    const printed = (await child.stdout.toArray()).join('')
    const [offsets] = await f.client.admin.listOffsets(output)
    assert.deepEqual([printed, offsets!.latest], ['closed\n', 100])
  })

  it("aborts a program's first transaction when the attempt that runs it times out", async () => {
    await using f = await fixture(brokers())
    const output = f.another()
    await f.client.admin.createTopics([output], { partitions: 1 })
    await f.client.transactional(f.group).transaction((tx) => tx.send(output, { value: 0 }))
    await f.fill(0, 1)
    const program = `
      import { connect, string, topic } from '${CLIENT}'
      const input = topic('${f.numbers.name}', { value: string })
      const output = topic('${output.name}', { value: string })
      const client = await connect({ brokers: '${brokers()}', log() {} })
      const options = { group: '${f.group}', timeout: 500, attempts: 20 }
      let producer
      await client.consume(input, options, async (_, { attempt, signal }) => {
        await null
        producer ??= client.transactional('${f.group}')
        await producer.transaction(async (tx) => {
          await tx.send(output, { value: String(attempt) })
          if (attempt === 1 && !signal.aborted) await new Promise((end) => (signal.onabort = end))
        })
        if (!signal.aborted) client.close()
      })`
    const child = spawn(process.execPath, ['--input-type=module', '-e', program])
    assert.deepEqual(await child.stderr.toArray(), [])
    const values = async () => (await f.readAll(output)).map(({ value }) => value!)
    await eventually('a retry has committed', async () => (await values()).some((n) => n > 1))
    assert.ok(!(await values()).includes(1))
  })
}
