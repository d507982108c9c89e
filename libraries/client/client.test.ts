/** Tests the rules of docs/build/client.md that the client itself enforces, on virtual time. */
import assert from 'node:assert/strict'
import { MESSAGE_TOO_LARGE, NOT_ENOUGH_REPLICAS } from '../../base/wire/errors.ts'
import { clientOn } from './connected-client.ts'
import { ProcessingError } from './errors.ts'
import { ScriptedGroup } from './testing/scripted-group.ts'
import { json, string } from './topics/codec.ts'
import { topic } from './topics/topic.ts'
import type { Client, ConsumeOptions, RecordHandler } from './types.ts'

const input = topic('in', { key: string, value: json<number>() })
const output = topic('out', { value: string })

let broker: ScriptedGroup
let client: Client
/** The value and the time of each call of the handler. */
let seen: (number | null)[]
let timesMs: number[]

const run = (ms: number) => broker.sim.runFor(ms)
const complete = <T>(promise: Promise<T>) => broker.sim.complete(promise, 60_000)
const never = () => new Promise(() => {})
const failAt =
  (bad: number): RecordHandler<string, number> =>
  ({ value }) =>
    assert.notEqual(value, bad)

/** Appends a record for each letter, which is its key. Its value is its offset. */
function append(keys: string): void {
  const log = broker.log('in')
  for (const key of keys) {
    log.push({
      timestampMs: 0,
      key: key === '-' ? null : Buffer.from(key),
      value: Buffer.from(`${log.length}`),
    })
  }
}

async function consume(options: Partial<ConsumeOptions>, handler?: RecordHandler<string, number>) {
  const started = client.consume(input, { group: 'g', ...options }, (record, context) => {
    seen.push(record.value)
    timesMs.push(broker.nowMs)
    return handler?.(record, context)
  })
  const consumer = await complete(started)
  consumer.done.catch(() => {})
  await run(50)
  return consumer
}

describe('libraries/client/client', () => {
  beforeEach(() => {
    broker = new ScriptedGroup()
    client = clientOn(broker.cluster, broker.world.random, {
      deliveryTimeoutMs: 2000,
      bufferBytes: 1000,
    })
    seen = []
    timesMs = []
  })
  afterEach(() => complete(client.close()))

  describe('sending', sendTests)
  describe('consuming', consumeTests)
  describe('failures', failureTests)
  describe('controls', controlTests)
})

function sendTests(): void {
  it('writes concurrent sends in order and in one batch, before it closes', async () => {
    const sent = Promise.all([...'abc'].map((value) => client.send(output, { value })))
    await complete(client.close())
    assert.deepEqual(
      (await sent).map(({ offset }) => offset),
      [0, 1, 2],
    )
    assert.deepEqual([broker.values('out').join(''), broker.produceRequests], ['abc', 1])
  })

  it('reports whether a failed send may have been written', async () => {
    const send = () => complete(client.send(output, { value: 'a' }))
    broker.produceError = MESSAGE_TOO_LARGE
    await assert.rejects(send, { mayHaveBeenWritten: false })
    broker.produceError = 0
    await send()
    broker.sim.host('broker').freeze()
    const startMs = broker.nowMs
    await assert.rejects(send, { mayHaveBeenWritten: true })
    assert.equal(Math.round((broker.nowMs - startMs) / 1000), 2)
  })

  it('is not ready while its buffer is full', async () => {
    void client.send(output, { value: 'a'.repeat(1000) })
    assert.equal(await complete(client.ready().then(() => broker.log('out').length)), 1)
  })
}

function consumeTests(): void {
  it('runs a key in order, and other records beside it up to the concurrency', async () => {
    append('aa--b')
    await consume({ concurrency: 3 }, () => broker.sleep(1000))
    assert.deepEqual(seen, [0, 2, 3])
    await run(1000)
    assert.deepEqual(seen.slice(3).sort(), [1, 4])
  })

  it('commits only the offsets below the first unfinished record', async () => {
    append('abc')
    await consume({ concurrency: 3 }, ({ value }) => value === 1 && broker.sleep(3000))
    await run(2000)
    assert.deepEqual([seen.length, broker.committed], [3, 1])
    await run(3000)
    assert.equal(broker.committed, 3)
  })

  it("starts after the existing records with 'latest', and commits that position", async () => {
    append('ab')
    await consume({ from: 'latest' })
    assert.equal(broker.committed, 2)
    append('c')
    await run(1000)
    assert.deepEqual(seen, [2])
  })

  it('lets a running handler finish and send, commits and leaves when it closes', async () => {
    append('ab')
    await consume({}, () => broker.sleep(500).then(() => client.send(output, { value: 'x' })))
    await complete(client.close())
    assert.deepEqual([broker.values('out'), broker.committed, broker.isMember], [['x'], 1, false])
  })

  it('aborts its handlers before its session of 45 s expires', async () => {
    let abortedMs = Number.POSITIVE_INFINITY
    append('a')
    await consume({}, (_, { signal }) => {
      signal.onabort = () => {
        abortedMs = broker.nowMs
      }
      return never()
    })
    broker.sim.links.cut('client', 'broker')
    await run(45_000)
    assert.equal(Math.round((abortedMs - timesMs[0]!) / 1000), 44)
  })

  it('passes one batch of a partition at a time, and does not wait for it to fill', async () => {
    const sizes: number[] = []
    append('abc')
    const options = { group: 'g', batch: 2, concurrency: 4 }
    await complete(
      client.consumeBatches(input, options, ({ records }) => {
        sizes.push(records.length)
        return broker.sleep(500)
      }),
    )
    await run(400)
    assert.deepEqual(sizes, [2])
    await run(200)
    assert.deepEqual(sizes, [2, 1])
  })
}

function failureTests(): void {
  it('doubles a backoff of 100 ms, and dead-letters after the last attempt', async () => {
    append('aa')
    await consume({ attempts: 4, deadLetter: 'dlq' }, failAt(0))
    await run(2000)
    assert.deepEqual(seen, [0, 0, 0, 0, 1])
    assert.deepEqual(
      timesMs.slice(1, 4).map((ms, at) => Math.round((ms - timesMs[at]!) / 10) * 10),
      [100, 200, 400],
    )
    assert.deepEqual([broker.values('dlq'), broker.committed], [['0'], 2])
  })

  it('gives each attempt a new copy of the record', async () => {
    append('a')
    await consume({ attempts: 2 }, (record, { attempt }) => {
      Object.assign(record, { value: 7 })
      assert.equal(attempt, 2)
    })
    await run(500)
    assert.deepEqual(seen, [0, 0])
  })

  it('stops at a failure without a dead-letter topic, and commits up to it', async () => {
    append('abc')
    const { done } = await consume({}, failAt(1))
    await assert.rejects(complete(done), ProcessingError)
    assert.deepEqual([seen, broker.committed, broker.isMember], [[0, 1], 1, false])
  })

  it('dead-letters a record that cannot be decoded, without any attempt', async () => {
    broker.log('in').push({ timestampMs: 0, key: null, value: Buffer.from('{') })
    await consume({ deadLetter: 'dlq', attempts: 3 })
    assert.deepEqual([seen, broker.values('dlq')], [[], ['{']])
  })

  it('dead-letters only the records of a batch that fail alone', async () => {
    append('abc')
    await complete(
      client.consumeBatches(input, { group: 'g', deadLetter: 'dlq' }, ({ records }) => {
        assert.ok(records.every(({ value }) => value !== 1))
      }),
    )
    await run(2000)
    assert.deepEqual([broker.values('dlq'), broker.committed], [['1'], 3])
  })

  it('aborts an attempt at its timeout, and waits for its end before the retry', async () => {
    const signals: AbortSignal[] = []
    let fail = () => {}
    const ended = new Promise((_, reject) => {
      fail = reject
    })
    append('a')
    await consume(
      { attempts: 2, timeout: '1s', closeTimeout: '2s' },
      (_, { signal }) => signals.push(signal) === 1 && ended,
    )
    await run(900)
    assert.equal(signals[0]!.aborted, false)
    await run(2000)
    assert.deepEqual(
      signals.map(({ reason }) => reason?.name),
      ['TimeoutError'],
    )
    fail()
    await run(300)
    assert.equal(signals.length, 2)
  })

  it('outlasts an outage that holds up a send for longer than both timeouts', async () => {
    append('a')
    broker.produceError = NOT_ENOUGH_REPLICAS
    await consume({ timeout: 200, closeTimeout: 100 }, () => client.send(output, { value: 'x' }))
    await run(20_000)
    broker.produceError = 0
    await run(40_000)
    assert.equal(broker.committed, 1)
  })

  it('uses no attempt for a send that fails in an outage', async () => {
    append('a')
    broker.produceError = NOT_ENOUGH_REPLICAS
    await consume({ deadLetter: 'dlq' }, () => client.send(output, { value: 'x' }))
    await run(5000)
    broker.produceError = 0
    await run(3000)
    assert.deepEqual([broker.values('out'), broker.values('dlq')], [['x'], []])
  })
}

function controlTests(): void {
  it('holds back handlers and retries while it is paused', async () => {
    append('ab')
    const consumer = await consume({ attempts: 2 }, () => assert.ok(seen.length > 1))
    consumer.pause()
    await run(1000)
    assert.deepEqual([seen, broker.isMember], [[0], true])
    consumer.resume()
    await run(1000)
    assert.deepEqual(seen, [0, 0, 1])
  })

  it('is not ready once the broker has been down for five seconds', async () => {
    const consumer = await consume({})
    broker.sim.host('broker').kill()
    await run(4000)
    assert.equal(consumer.health().isReady, true)
    await run(3000)
    assert.equal(consumer.health().isReady, false)
  })

  it('reads a range without a group', async () => {
    append('abcd')
    const read = async () => {
      for await (const { value } of client.read(input, { from: 1, until: 3 })) seen.push(value)
    }
    await complete(read())
    assert.deepEqual([seen, broker.committed], [[1, 2], -1])
  })
}
