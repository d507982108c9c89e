/** Tests that a failure is blamed on the record or result that caused it, and on nothing else. */
import assert from 'node:assert/strict'
import { app, type Codec, json, type Stream, string, topic, tumbling } from '../app.ts'
import { driver } from '../testing/driver.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const out = topic('out', { key: string, value: json<unknown>() })
const dead = topic('dead', { key: string, value: json<unknown>() })
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)

type Numbers = Stream<string, number>

function picky(value: number | null): number | null {
  if (value === 13) throw new Error('unlucky')
  return value
}

const sumsOf = (stream: Numbers) => {
  return stream.window(tumbling(10, { grace: 0 })).reduce('sums', (a, b) => a + b)
}

const PROGRAMS: Readonly<Record<string, (stream: Numbers) => Stream<unknown, unknown>>> = {
  keyBy: (stream) => stream.keyBy('again', (_, key) => key, string).map(picky) as never,
  'updates()': (stream) =>
    stream
      .reduce('last', (_, b) => b)
      .updates()
      .map(picky) as never,
  'final()': (stream) => sumsOf(stream).final().map(picky) as never,
  mapAsync: (stream) => stream.mapAsync('later', async (value) => value).map(picky) as never,
}

describe('a function that fails', () => {
  for (const [name, program] of Object.entries(PROGRAMS)) {
    for (const partitions of [1, 2]) {
      it(`after ${name} costs one result, with ${partitions} partitions`, async () => {
        const build = (options: { deadLetter?: string }) =>
          app('picky', (t) => {
            const stream = t.stream(numbers, { ...options, partitioner: 'any' })
            program(stream.filter((value) => value > 0 || name === 'final()')).to(out, () => 'k')
          })
        const feed = async (d: ReturnType<typeof driver>) => {
          for (const value of [1, 13, 2])
            await d.send(numbers, `k${value}`, value, { partition: 0 })
          await d.send(numbers, 'end', 0, { timestampMs: 10, partition: 0 })
        }
        const d = driver(build({ deadLetter: 'dead' }), { partitions })
        await feed(d)
        await d.crash()
        assert.deepEqual(values(d.read(out)), [1, 2])
        assert.deepEqual(values(d.read(dead)), [13])
        await assert.rejects(feed(driver(build({}), { partitions })), /unlucky.*deadLetter/)
      })
    }
  }

  it('after an idle window closes costs one result', async () => {
    const idle = app('idle', (t) => {
      const stream = t.stream(numbers, { idle: '1s', deadLetter: 'dead' })
      sumsOf(stream)
        .final()
        .map(picky)
        .to(out, () => 'k')
    })
    const d = driver(idle, { partitions: 1 })
    for (const value of [1, 13, 2]) await d.send(numbers, `k${value}`, value)
    await d.advance('3s')
    assert.deepEqual([values(d.read(out)), values(d.read(dead))], [[1, 2], [13]])
  })

  it('by returning a promise stops the application', async () => {
    const hasty = app('hasty', (t) => {
      t.stream(numbers, { deadLetter: 'dead' })
        .map(async (value) => value)
        .to(out)
    })
    await assert.rejects(driver(hasty).send(numbers, 'k', 1), /map returned a promise.*mapAsync/)
  })
})

describe('a value that cannot be written', () => {
  const fussy: Codec<string> = {
    ...string,
    encode: (text) => string.encode(text.length === 13 ? (undefined as never) : text),
  }

  for (const [what, length] of [
    ['is too large', 2_000_000],
    ['cannot be encoded', 12],
  ] as const) {
    it(`fails the record whose aggregate ${what}`, async () => {
      const growing = app('growing', (t) => {
        const add = (text: string, count: number) => text + 'x'.repeat(count)
        const stream = t.stream(numbers, { deadLetter: 'dead' })
        return { texts: stream.aggregate('texts', { init: () => '', add }, fussy) }
      })
      const d = driver(growing, { partitions: 1 })
      await Promise.all([1, length, 2].map((count) => d.send(numbers, 'k', count)))
      assert.deepEqual(values(d.read(dead)), [length])
      assert.equal(await d.stores.texts.get('k'), 'xxx')
    })
  }

  it('fails the record whose output is too large, and omits it from a dead letter', async () => {
    const large = app('large', (t) => {
      const texts = t
        .stream(numbers, { deadLetter: 'dead' })
        .mapAsync('texts', (n) => 'x'.repeat(n))
      texts.to(out)
    })
    const d = driver(large, { partitions: 1 })
    for (const count of [2_000_000, 2]) await d.send(numbers, 'k', count)
    assert.deepEqual(values(d.read(out)), ['xx'])
    const [letter] = d.readRecords(dead)
    assert.equal(letter!.value, null)
    assert.ok(letter!.headers!.some(({ key }) => key === 'odradek.omitted.bytes'))
  })
})

describe('a row that cannot be decoded', () => {
  const rows = { ...numbers, name: 'rows' }
  const raw = { ...rows, value: string }
  const looking = (options: { global: true } | { deadLetter: string }) =>
    app('looking', (t) => {
      const table = t.table('table', rows, options as { deadLetter: string })
      t.stream(numbers, { deadLetter: 'dead' })
        .lookup(table, (_, row) => row)
        .to(out)
    })

  it('stays out of the table when that is restored', async () => {
    const d = driver(looking({ deadLetter: 'dead-rows' }), { partitions: 1 })
    for (const text of ['5', '{oops']) await d.send(raw, 'a', text)
    await d.crash()
    await d.send(numbers, 'a', 1)
    assert.deepEqual(values(d.read(out)), [5])
  })

  it('of a global table fails only the records that look it up', async () => {
    const d = driver(looking({ global: true }), { partitions: 1 })
    await d.send(raw, 'a', '{oops')
    await d.send(raw, 'b', '7')
    await d.send(numbers, 'a', 1)
    await d.send(numbers, 'b', 2)
    assert.deepEqual([values(d.read(dead)), values(d.read(out))], [[1], [7]])
  })
})

describe('a negative price in a join with the sums of sales', () => {
  const prices = topic('prices', { key: string, value: json<number>() })
  const checked = (price: number) => (price < 0 ? assert.fail('a negative price') : price)
  const CASES = [
    { isAsync: false, isValidated: false, totals: [10, 20, 30, 30], deadCount: 1 },
    { isAsync: true, isValidated: true, totals: [10, 20, 30, 30], deadCount: 1 },
  ]
  for (const { isAsync, isValidated, totals, deadCount } of CASES) {
    const where = `${isValidated ? 'before' : 'in'} the join${isAsync ? ', with mapAsync' : ''}`
    it(`gives ${totals} if it is rejected ${where}`, async () => {
      const d = driver(
        app('totals', (t) => {
          const sales = t.stream(numbers, { deadLetter: 'dead' })
          const rows = t.table('prices', prices, { deadLetter: 'dead' })
          ;(isAsync ? sales.mapAsync('later', async (value) => value) : sales)
            .reduce('sums', (a, b) => a + b)
            .join(
              'totals',
              isValidated ? rows.map('valid', checked) : rows,
              (n, p) => n * checked(p),
            )
            .updates({ every: 'record' })
            .to(out)
        }),
      )
      const input = [10, 1, -5, 1, 1, 10]
      for (const [timestampMs, value] of input.entries())
        await d.send(value === 1 ? numbers : prices, 'tea', value, { timestampMs })
      assert.deepEqual([values(d.read(out)), d.read(dead).length], [totals, deadCount])
    })
  }
})

describe('the updates of an aggregation', () => {
  for (const every of [undefined, 'record'] as const) {
    it(`${every ? 'keep' : 'lose'} the headers of their input with every: ${every}`, async () => {
      const count = app('count', (t) =>
        t
          .stream(numbers)
          .count('n')
          .updates(every && { every })
          .to(out),
      )
      const d = driver(count)
      await d.send(numbers, 'a', 1, { headers: [{ key: 'traceparent', value: Buffer.from('x') }] })
      assert.equal(d.readRecords(out)[0]!.headers?.length ?? 0, every ? 1 : 0)
    })
  }
})

describe('the results of a foreign-key join', () => {
  for (const kind of ['joinBy', 'leftJoinBy'] as const) {
    it(`have no headers with ${kind}, whichever table changes`, async () => {
      const others = { ...numbers, name: 'others' }
      const joining = app('joining', (t) => {
        const [left, right] = [t.table('left', numbers), t.table('right', others)]
        const joined = left[kind]('joined', right, String, (a: number) => a)
        joined.updates({ every: 'record' }).to(out)
      })
      const d = driver(joining)
      const headers = [{ key: 'traceparent', value: Buffer.from('x') }]
      for (const to of [others, numbers, others]) await d.send(to, '1', 1, { headers })
      const counts = d.readRecords(out).map((one) => one.headers?.length ?? 0)
      assert.deepEqual(counts, [0, 0])
    })
  }
})

describe('a schema that transforms its values', () => {
  const schemaOf = (change: (value: number) => number) => {
    const validate = (value: unknown) => ({ value: change(value as number) })
    return { ...numbers, value: json<number>({ '~standard': { version: 1, validate } }) }
  }
  const rekeying = (change: (value: number) => number) =>
    app('rekeying', (t) => t.stream(schemaOf(change)).keyBy('k', String, string).to(out))

  it('is accepted if a second pass changes nothing', async () => {
    const d = driver(rekeying(Math.round))
    await d.send(numbers, 'a', 1.2)
    assert.deepEqual(values(d.read(out)), [1])
  })

  it('stops the application instead of transforming a value twice', async () => {
    const toEuros = (cents: number) => cents / 100
    const keeping = app('keeping', (t) => void t.table('prices', schemaOf(toEuros)))
    for (const one of [rekeying(toEuros), keeping]) {
      await assert.rejects(driver(one).send(numbers, 'a', 500), /schema of numbers changes/)
    }
  })
})

describe('a join of tables that fails for a change which cannot be undone', () => {
  const keyed = (name: string) => topic(name, { key: string, value: json<number>() })
  const [sales, prices, letters] = [keyed('sales'), keyed('prices'), keyed('letters')]
  const shop = (cause: string, isChecked: boolean) =>
    app('shop', (t) => {
      const valid = (price: number) => (price < 0 ? assert.fail('negative price') : price)
      const codec = { ...prices.value, decode: (text: Buffer) => valid(Number(`${text}`)) }
      const rows = t.table('prices', isChecked ? { ...prices, value: codec } : prices, {
        deadLetter: letters.name,
        ...(cause === 'time' && { time: () => 0 }),
      })
      const all = t.stream(sales, { deadLetter: letters.name })
      const counts = (cause === 'time' ? all : all.mapAsync('call', async (one) => one)).count('n')
      return { worth: counts.join('worth', rows, (count, price) => count * valid(price)) }
    })

  for (const cause of ['mapAsync', 'time']) {
    it(`stops instead of dead-lettering valid records, because of ${cause}`, async () => {
      const run = async (d: ReturnType<typeof driver>) => {
        await d.send(prices, 'tea', 5)
        await d.send(sales, 'tea', 1)
        await d.send(prices, 'tea', -1)
      }
      const d = driver(shop(cause, false))
      await assert.rejects(run(d), /cannot be undone: negative price/)
      assert.deepEqual(d.read(letters), [])
      await d.upgrade(shop(cause, true))
      await d.send(sales, 'tea', 1)
      assert.equal(await d.stores.worth.get('tea'), 10)
      assert.deepEqual(d.read(letters), [{ key: 'tea', value: -1 }])
    })
  }
})
