/** Compares joins and grouped tables with brute-force computations, across crashes. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { shortOrLong } from '../../../../base/testing/test-run.ts'
import { app, json, string, topic } from '../../app.ts'
import { driver } from '../../testing/driver.ts'

const text = (name: string) => topic(name, { key: string, value: string })
const [left, right, joined] = [text('left'), text('right'), text('joined')]
const [lonelyLeft, lonelyRight] = [text('lonely-left'), text('lonely-right')]
const RUNS = { numRuns: 40 }
const FAR_MS = 100_000

async function rowsOf<K, V>(rows: AsyncIterable<{ key: K; value: V }>): Promise<Map<K, V>> {
  const found = new Map<K, V>()
  for await (const { key, value } of rows) found.set(key, value)
  return found
}

function joiner(window: { before?: number; after?: number; grace: number }) {
  return app('joiner', (t) => {
    const pairs = t
      .stream(left)
      .outerJoin('pairs', t.stream(right), window, (a, b) => `${a ?? ''}/${b ?? ''}`)
    pairs.to(joined)
    pairs.unmatched('left').to(lonelyLeft)
    pairs.unmatched('right').to(lonelyRight)
  })
}

describe('stream-stream joins', () => {
  const arrival = fc.record({
    isLeft: fc.boolean(),
    key: fc.constantFrom('', 'a', 'ä'),
    stepMs: fc.nat(6),
    delayMs: fc.nat(9),
    isCrashing: fc.nat(7).map((n) => n === 3),
  })
  const window = fc.record({ before: fc.nat(8), after: fc.nat(8), grace: fc.nat(9) })

  it('equal a brute-force join of records that arrive within the grace period', async () => {
    const arrivals = fc.array(arrival, { maxLength: 40, size: 'max' })
    const property = fc.property(window, arrivals, async (bounds, given) => {
      const d = driver(joiner(bounds), { partitions: 1 })
      let nowMs = 0
      const records = given.map((one, at) => {
        nowMs += one.stepMs
        const atMs = Math.max(0, nowMs - Math.min(one.delayMs, bounds.grace))
        return { ...one, atMs, value: `v${at}` }
      })
      for (const { isLeft, key, value, atMs, isCrashing } of records) {
        await d.send(isLeft ? left : right, key, value, { timestampMs: atMs })
        if (isCrashing) await d.crash()
      }
      await d.send(left, 'end', 'end', { timestampMs: FAR_MS })
      const lefts = records.filter(({ isLeft }) => isLeft)
      const rights = records.filter(({ isLeft }) => !isLeft)
      const pairs = lefts.flatMap((a) => {
        return rights
          .filter((b) => a.key === b.key)
          .filter((b) => b.atMs >= a.atMs - bounds.before && b.atMs <= a.atMs + bounds.after)
          .map((b) => [a, b] as const)
      })
      const alone = records.filter((one) => !pairs.flat().includes(one))
      const expected = [
        ...pairs.map(([a, b]) => `${a.value}/${b.value} ${Math.max(a.atMs, b.atMs)}`),
        ...alone.map(({ isLeft, value, atMs }) => `${isLeft ? `${value}/` : `/${value}`} ${atMs}`),
      ]
      const found = d.readRecords(joined).map((one) => `${one.value} ${one.timestampMs}`)
      assert.deepEqual(found.sort(), expected.sort())
      for (const [output, isLeft] of [[lonelyLeft, true] as const, [lonelyRight, false] as const]) {
        const values = alone.filter((one) => one.isLeft === isLeft).map(({ value }) => value)
        assert.deepEqual(new Set(d.read(output).map(({ value }) => value)), new Set(values))
      }
    })
    await fc.assert(property, RUNS)
  })

  it('emit each unmatched record once when a release changes the grace period', async () => {
    let d = driver(joiner({ after: 5, grace: 0 }), { partitions: 1 })
    for (let at = 0; at < 60; at++) {
      if (at === 20) d = await d.upgrade(joiner({ after: 5, grace: 10 }))
      if (at === 45) d = await d.upgrade(joiner({ after: 5, grace: 1 }))
      await d.send(left, 'a', String(at), { timestampMs: at })
    }
    await d.send(right, 'end', 'end', { timestampMs: FAR_MS })
    const expected = Array.from({ length: 60 }, (_, at) => String(at))
    assert.deepEqual(
      d.read(lonelyLeft).map(({ value }) => value),
      expected,
    )
  })

  it('forget a record that fails, and still match its partner later', async () => {
    const picky = app('picky', (t) => {
      const window = { after: 10, grace: 0 }
      const rights = t.stream(right, { deadLetter: 'dead' })
      const pairs = t.stream(left).join('pairs', rights, window, (a, b) => {
        if (b === 'bad') throw new Error('bad')
        return a + b
      })
      pairs.matched().to(joined)
      pairs.unmatched('left').to(lonelyLeft)
    })
    const d = driver(picky, { partitions: 1 })
    for (const key of ['a', 'b']) {
      await d.send(left, key, key, { timestampMs: 1 })
      await d.send(right, key, 'bad', { timestampMs: 2 })
    }
    await d.send(right, 'a', 'good', { timestampMs: 3 })
    await d.send(right, 'end', 'end', { timestampMs: FAR_MS })
    assert.deepEqual(d.read(joined), [{ key: 'a', value: 'agood' }])
    assert.deepEqual(d.read(lonelyLeft), [{ key: 'b', value: 'b' }])
  })
})

describe('grouped tables and foreign-key joins', () => {
  const people = topic('people', {
    key: string,
    value: json<{ city: string | null; age: number }>(),
  })
  const cities = text('cities')
  const census = app('census', (t) => {
    const rows = t.table('people', people)
    const names = t.table('cities', cities)
    const byCity = rows.groupBy('by-city', ({ city }) => city, string)
    const cityOf = ({ city }: { city: string | null }) => city
    return {
      counts: byCity.count('counts'),
      ages: byCity.aggregate('ages', {
        init: () => 0,
        add: (sum, { age }) => sum + age,
        subtract: (sum, { age }) => sum - age,
      }),
      inner: rows.joinBy('inner', names, cityOf, ({ age }, name) => `${age} ${name}`),
      outer: rows.leftJoinBy('outer', names, cityOf, ({ age }, name) => `${age} ${name}`),
    }
  })
  const CITIES = ['x', 'y', 'zz']
  const update = fc.record({
    person: fc.option(fc.constantFrom('ann', 'bob', 'cy', 'dee'), { freq: 3 }),
    city: fc.constantFrom(...CITIES),
    value: fc.option(fc.nat(2), { freq: 4 }),
    next: fc.constantFrom('race', 'race', 'race', 'race', 'settle', 'settle', 'crash'),
  })

  it('equal a brute-force computation when updates overtake each other', async () => {
    const updates = fc.array(update, { minLength: 1, maxLength: 30, size: 'max' })
    const property = fc.property(updates, async (given) => {
      const d = driver(census)
      const rows = new Map<string, { city: string | null; age: number } | null>()
      const names = new Map<string | null, string | null>()
      const sending: Promise<void>[] = []
      for (const { person, city, value, next } of given) {
        if (person === null) {
          names.set(city, value === null ? null : 'n'.repeat(value))
          sending.push(d.send(cities, city, names.get(city)!))
        } else {
          rows.set(person, value === null ? null : { city: value === 0 ? null : city, age: value })
          sending.push(d.send(people, person, rows.get(person)!))
        }
        if (next !== 'race') await Promise.all(sending)
        if (next === 'crash') await d.crash()
      }
      await Promise.all(sending)
      const living = [...rows].flatMap(([key, row]) => (row === null ? [] : [{ key, ...row }]))
      for (const city of CITIES) {
        const ages = living.filter((row) => row.city === city).map(({ age }) => age)
        assert.equal((await d.stores.counts.get(city)) ?? 0, ages.length)
        assert.equal(
          (await d.stores.ages.get(city)) ?? 0,
          ages.reduce((a, b) => a + b, 0),
        )
      }
      const joinedRows = (chosen: typeof living) => {
        return new Map(
          chosen.map((row) => [row.key, `${row.age} ${names.get(row.city) ?? undefined}`]),
        )
      }
      const matched = living.filter(({ city }) => typeof names.get(city) === 'string')
      assert.deepEqual(await rowsOf(d.stores.inner.entries()), joinedRows(matched))
      assert.deepEqual(await rowsOf(d.stores.outer.entries()), joinedRows(living))
    })
    await fc.assert(property, { ...RUNS, numRuns: shortOrLong(15, RUNS.numRuns) })
  })
})
