/** Tests of consumers that every broker must pass. */
import assert from 'node:assert/strict'
import { type Consumer, ProcessingError, string, topic } from '../../../libraries/client/client.ts'
import { eventually, fixture, gate, range, sleep, sorted } from './fixture.ts'

export function handlerTests(brokers: () => string): void {
  it('runs keys concurrently, each in order, and commits only finished records', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 40, 4)
    const slow = gate()
    const seen: number[] = []
    const options = { group: f.group, concurrency: 3, commitEvery: 10 }
    const consumer = await f.client.consume(f.numbers, options, async ({ value }) => {
      await (value === 5 ? slow.opened : sleep(value! % 3))
      seen.push(value!)
    })
    await eventually(
      'the other keys are done',
      async () => seen.length === 31 && (await f.committed()) > 4,
    )
    assert.equal(await f.committed(), 5)
    // The records behind the slow one are finished too, so that the next owner repeats nothing.
    const closed = consumer.close()
    slow.open()
    await closed
    assert.equal(await f.committed(), 40)
    for (const key of range(0, 4)) {
      assert.deepEqual(
        seen.filter((value) => value % 4 === key),
        range(0, 10).map((at) => at * 4 + key),
      )
    }
  })

  it('stops at a record that fails, commits those before it, and rejects done', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 10)
    const attempts: number[] = []
    const consumer = await f.client.consume(
      f.numbers,
      { group: f.group, attempts: 2 },
      ({ value }, { attempt }) => {
        if (value! < 6) return
        attempts.push(attempt)
        throw new RangeError('no')
      },
    )
    await assert.rejects(consumer.done, (error) => {
      return (
        error instanceof ProcessingError && error.offset === 6 && error.cause instanceof RangeError
      )
    })
    assert.deepEqual([attempts, await f.committed()], [[1, 2], 6])
  })

  it('fails an attempt that hangs, and aborts its signal', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    let signal: AbortSignal | undefined
    const consumer = await f.client.consume(
      f.numbers,
      { group: f.group, timeout: 50 },
      (_, context) => {
        signal = context.signal
        return gate().opened
      },
    )
    await assert.rejects(consumer.done, ProcessingError)
    assert.equal(signal?.reason.name, 'TimeoutError')
  })

  for (const method of ['consume', 'consumeBatches'] as const) {
    it(`${method} dead-letters only the records that fail or cannot be decoded`, async () => {
      await using f = await fixture(brokers())
      const dead = topic(f.another().name, { key: string, value: string })
      const texts = ['0', '1', '2', '{', '4', '5', '6']
      await f.client.send(
        { ...dead, name: f.numbers.name },
        texts.map((value) => ({ value })),
      )
      const seen: unknown[] = []
      const handle = (values: readonly unknown[]) => {
        if (values.includes(5)) throw new Error('five')
        seen.push(...values)
      }
      const options = { group: f.group, deadLetter: dead.name, commitEvery: 10 }
      if (method === 'consume')
        await f.client.consume(f.numbers, options, ({ value }) => handle([value]))
      else
        await f.client.consumeBatches(f.numbers, options, ({ records }) =>
          handle(records.map(({ value }) => value)),
        )
      await eventually('all is committed', async () => (await f.committed()) === texts.length)
      assert.deepEqual(seen, [0, 1, 2, 4, 6])
      const letters = (await f.readAll(dead)).map(
        ({ value, headers }) => `${value}@${headers['__streams.errors.offset']}`,
      )
      assert.deepEqual(letters.sort(), ['5@5', '{@3'])
    })
  }

  it('pauses, resumes and seeks, also from inside a handler', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 6)
    const seen: number[] = []
    const consumer: Consumer = await f.client.consume(
      f.numbers,
      { group: f.group },
      async ({ value }) => {
        seen.push(value!)
        if (seen.length === 2) consumer.pause(f.numbers, 0)
        if (seen.length === 4) await consumer.seek(f.numbers, 0, 1)
      },
    )
    await eventually('it is paused', () => seen.length === 2)
    await sleep(100)
    assert.deepEqual(seen, [0, 1])
    consumer.resume()
    await eventually('it has read everything', () => seen.length === 9)
    assert.deepEqual(seen, [0, 1, 2, 3, 1, 2, 3, 4, 5])
    await assert.rejects(consumer.seek(f.numbers, 1, 0), /does not have/)
  })

  it('lets the last handlers send while the client closes', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 1)
    const [started, closing] = [gate(), gate()]
    const consumer = await f.client.consume(f.numbers, { group: f.group }, async () => {
      started.open()
      await closing.opened
      await f.client.send(f.numbers, { value: 1 })
    })
    await started.opened
    const closed = f.client.close()
    closing.open()
    await Promise.all([closed, consumer.done])
    await assert.rejects(f.client.send(f.numbers, { value: 2 }), /closed/)
  })
}

export function groupTests(brokers: () => string, protocol: 'classic' | 'consumer'): void {
  it('hands partitions over without losing, repeating or reordering a record', async () => {
    await using f = await fixture(brokers(), 6)
    const seen: number[] = []
    const running = new Set<string | null>()
    const start = () =>
      f.client.consume(
        f.numbers,
        { group: f.group, protocol, concurrency: 4 },
        async ({ key, value }) => {
          assert.ok(!running.has(key))
          running.add(key)
          await sleep(2)
          running.delete(key)
          seen.push(value!)
        },
      )
    let sent = 0
    const sendUntil = (what: string, condition: () => boolean) =>
      eventually(what, async () => {
        sent += 30
        await f.fill(sent - 30, sent, 30)
        return condition()
      })
    const first = await start()
    await sendUntil('the first has started', () => seen.length > 0)
    const second = await start()
    await sendUntil(
      'they share',
      () => first.assignment.length === 3 && second.assignment.length === 3,
    )
    await first.close()
    await sendUntil('the second has all', () => second.assignment.length === 6)
    await eventually('all are handled', () => seen.length >= sent)
    assert.deepEqual(sorted(seen), range(0, sent))
    for (const key of range(0, 30)) {
      const ofKey = seen.filter((value) => value % 30 === key)
      assert.deepEqual(ofKey, sorted(ofKey))
    }
    assert.equal((await f.client.admin.describeGroup(f.group)).type, protocol)
  })

  it("starts at 'latest', but reads an added partition from its beginning", async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 3)
    const seen: unknown[] = []
    await f.client.consume(f.numbers, { group: f.group, protocol, from: 'latest' }, ({ value }) =>
      seen.push(value),
    )
    await f.client.send(f.numbers, { value: 3 })
    await f.client.admin.createPartitions(f.numbers, 2)
    await f.client.send(f.numbers, { value: 4, partition: 1 })
    await eventually('both arrive', () => seen.length === 2)
    assert.deepEqual(sorted(seen as number[]), [3, 4])
  })

  it("reads a partition that was added after the group started at 'latest'", async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 3)
    const seen: unknown[] = []
    const options = { group: f.group, protocol, from: 'latest' } as const
    const start = () => f.client.consume(f.numbers, options, ({ value }) => seen.push(value))
    await (await start()).close()
    for (const partition of [1, 2]) {
      await f.client.admin.createPartitions(f.numbers, partition + 1)
      await f.client.send(f.numbers, [
        { value: partition * 10, partition: 0 },
        { value: partition * 10 + 1, partition },
      ])
      await using _ = await start()
      await eventually('both arrive', () => seen.length === partition * 2)
    }
    assert.deepEqual(sorted(seen as number[]), [10, 11, 20, 21])
  })

  it('rejects done when its topic is deleted', async () => {
    await using f = await fixture(brokers())
    const consumer = await f.client.consume(f.numbers, { group: f.group, protocol }, () => {})
    const rejected = assert.rejects(consumer.done, { codeName: 'UNKNOWN_TOPIC_OR_PARTITION' })
    await f.client.admin.deleteTopics([f.numbers])
    await rejected
  })
}
