/** Tests event time: watermarks, time taken from values, and lookups that wait. */
import assert from 'node:assert/strict'
import { app, type Builder, json, type Stream, string, topic, tumbling } from '../app.ts'
import { driver } from '../testing/driver.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const names = topic('names', { key: string, value: string })
const out = topic('out', { key: string, value: json<unknown>() })
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)

function countTens(stream: Stream<string, unknown>, name = 'tens') {
  const counts = stream.keyBy(`${name}-all`, () => 'all', string).window(tumbling(10, { grace: 0 }))
  return counts.count(name).final()
}

describe('watermarks', () => {
  const counting = (options: Parameters<Builder['stream']>[1]) =>
    app('counting', (t) => {
      countTens(t.stream(numbers, options) as Stream<string, unknown>).to(out, () => 'n')
    })

  it('close a window after keyBy only when the slowest partition has passed it', async () => {
    const d = driver(counting({ quiet: '1m' }), { partitions: 2 })
    for (const timestampMs of [1, 12, 35])
      await d.send(numbers, 'a', 0, { timestampMs, partition: 0 })
    await d.crash()
    for (const timestampMs of [2, 3]) await d.send(numbers, 'b', 0, { timestampMs, partition: 1 })
    assert.deepEqual(d.read(out), [])
    await d.crash()
    await d.send(numbers, 'b', 0, { timestampMs: 25, partition: 1 })
    assert.deepEqual(values(d.read(out)), [3, 1])
    await d.advance('55s')
    assert.deepEqual(d.read(out), [])
    await d.advance('10s')
    assert.deepEqual(values(d.read(out)), [1])
    assert.deepEqual(d.log, [])
    await d.send(numbers, 'b', 0, { timestampMs: 26, partition: 1 })
    const dropped = { event: 'streams.records_dropped', operator: 'tens', reason: 'late', count: 1 }
    assert.deepEqual(d.logFields, [dropped])
  })

  it('follow the wall clock only for idle partitions', async () => {
    const d = driver(counting({ idle: '3s' }), { partitions: 2, startMs: 1_000_000 })
    for (let timestampMs = 0; timestampMs < 8; timestampMs++) {
      await d.send(numbers, 'a', 0, { timestampMs, partition: 0 })
      await d.advance('1s')
    }
    assert.deepEqual(d.read(out), [])
    await d.advance('4s')
    assert.deepEqual(values(d.read(out)), [8])
  })

  it('are held back by windows whose results are aggregated again', async () => {
    const rollup = app('rollup', (t) => {
      const hundreds = t
        .stream(numbers, { partitioner: 'any' })
        .window(tumbling(100, { grace: 0 }))
        .count('hundreds')
      countTens(hundreds.final() as never).to(out, () => 'n')
    })
    const d = driver(rollup)
    for (const timestampMs of [1, 101, 199, 500, 501]) {
      const partition = timestampMs === 199 || timestampMs === 501 ? 1 : 0
      await d.send(numbers, `k${partition}`, 0, { timestampMs, partition })
    }
    assert.deepEqual(values(d.read(out)), [1, 1, 1])
    assert.deepEqual(d.log, [])
  })
})

describe('event time and headers', () => {
  it('come from the value and the record, and reach functions and outputs', async () => {
    const timed = app('timed', (t) => {
      t.stream(numbers, { time: (value) => value, maxAhead: '1s', deadLetter: 'dead' })
        .keyBy('again', (_, key) => key, string)
        .map((_, __, { timestampMs, headers }) => [timestampMs, String(headers[0]?.value)])
        .to(out)
    })
    const d = driver(timed, { partitions: 1 })
    const headers = [{ key: 'trace', value: Buffer.from('t1') }]
    for (const value of [-5, 5000, 700]) await d.send(numbers, 'k', value, { headers })
    assert.deepEqual(d.readRecords(out), [
      { key: 'k', value: [700, 't1'], timestampMs: 700, partition: 0, headers },
    ])
    assert.deepEqual(values(d.read({ ...numbers, name: 'dead' })), [-5, 5000])
  })
})

describe('lookups', () => {
  it('find any key of a global table by a field, and count the misses', async () => {
    const enriched = app('enriched', (t) => {
      const people = t.table('people', names, { global: true })
      t.stream(numbers)
        .lookup(people, { by: (id) => (id < 0 ? null : `u${id}`) }, (_, name) => name)
        .to(out)
      return { people }
    })
    const d = driver(enriched)
    for (const id of [1, 2, 3]) await d.send(names, `u${id}`, `name ${id}`, { partition: 0 })
    await d.send(names, 'u2', null, { partition: 0 })
    await d.restart()
    for (const id of [1, 2, 3, -1]) await d.send(numbers, 'order', id)
    assert.deepEqual(values(d.read(out)), ['name 1', 'name 3'])
    assert.deepEqual(
      d.logFields.map(({ reason }) => reason),
      ['unmatched', 'null_key'],
    )
    assert.equal(await d.stores.people.get('u3'), 'name 3')
  })

  for (const global of [false, true]) {
    it(`wait for a row of a ${global ? 'global' : 'partitioned'} table, in order`, async () => {
      const patient = app('patient', (t) => {
        const people = t.table('people', names, { global })
        t.stream(numbers)
          .leftLookup(people, { wait: '5s' }, (id, name) => `${id} ${name}`)
          .to(out)
      })
      const d = driver(patient, { partitions: 1 })
      await d.send(names, 'bob', 'Bob')
      for (const [id, key] of ['ann', 'bob', 'eve'].entries()) await d.send(numbers, key, id)
      await d.advance('4s')
      await d.crash()
      assert.deepEqual(d.read(out), [])
      await d.send(names, 'ann', 'Ann')
      assert.deepEqual(values(d.read(out)), ['0 Ann', '1 Bob'])
      await d.advance('1s')
      assert.deepEqual(values(d.read(out)), ['2 undefined'])
    })
  }
})
