/** Tests that a change between releases either gives right results or stops the start. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { type Codec, NotReadyError } from '../../client/topics/codec.ts'
import {
  app,
  type Builder,
  json,
  session,
  sliding,
  string,
  type Topic,
  topic,
  tumbling,
} from '../app.ts'
import { driver } from '../testing/driver.ts'

const [a, b, out] = ['a', 'b', 'out'].map((name) => {
  return topic(name, { key: string, value: json<number>() })
}) as [Numbers, Numbers, Numbers]
type Numbers = ReturnType<typeof topic<string, number>>
type Release = (t: Builder, isNext: boolean) => unknown

/** Imitates a schema codec, which has to load any other schema before it can decode a value. */
function withSchema(id: number): Codec<number> {
  const loaded = new Set([id])
  const prepare = (bytes: Buffer) => {
    if (loaded.has(bytes[0]!)) return
    const attempt = Promise.resolve().then(() => void loaded.add(bytes[0]!))
    throw new NotReadyError(`schema ${bytes[0]} is not loaded`, attempt)
  }
  const decode = (bytes: Buffer) => {
    prepare(bytes)
    return bytes[1]!
  }
  const encode = (value: number) => Buffer.of(id, value)
  return { name: 'schema', encode, decode, framing: { id, header: 'schema', prepare } }
}

const prefixed = (prefix: string): Codec<string> => ({
  name: 'prefixed',
  encode: (key) => Buffer.from(prefix + key),
  decode: (bytes) => String(bytes).slice(1),
})

/** A key codec whose schema may give `region` a default. */
const regional = (region?: string) =>
  json({
    '~standard': {
      version: 1,
      validate: (key: unknown) => ({ value: { region, ...(key as object) } }),
    },
  }) as Codec<object>

const SUM = {
  init: () => 0,
  add(sum: number, value: number) {
    if (value < 0) throw new Error('negative')
    return sum + value
  },
  subtract: (sum: number, value: number) => sum - value,
}
const INCOMPATIBLE: Record<string, Release> = {
  'the topic of a table': (t, isNext) => t.table('rows', isNext ? b : a),
  'the table that a groupBy follows': (t, isNext) =>
    t
      .table('rows', a)
      .map(isNext ? 'new' : 'old', Math.abs)
      .groupBy('g', String, string)
      .count('n'),
  'the right table of a joinBy': (t, isNext) =>
    t.table('a', a).joinBy('j', t.table(isNext ? 'new' : 'old', b), String, () => 1),
  'the kind of a table join': (t, isNext) => {
    const [left, right] = [t.table('a', a), t.table('b', b)]
    return isNext ? left.outerJoin('j', right, () => 1) : left.join('j', right, () => 1)
  },
  'the kind of a joinBy': (t, isNext) => {
    const [left, right] = [t.table('a', a), t.table('b', b)]
    if (isNext) return left.leftJoinBy('j', right, String, () => 1)
    return left.joinBy('j', right, String, () => 1)
  },
  'the gap of a session': (t, isNext) =>
    t
      .stream(a)
      .window(session(isNext ? '5m' : '1m', { grace: 0 }))
      .count('n'),
  'count to countDistinct': (t, isNext) =>
    isNext ? t.stream(a).countDistinct('n', String) : t.stream(a).count('n'),
  'reduce to count': (t, isNext) =>
    isNext ? t.stream(a).count('n') : t.stream(a).reduce('n', (x, y) => x + y),
  'a sum of groups to count': (t, isNext) => {
    const groups = t.table('rows', a).groupBy('g', String, string)
    return isNext ? groups.count('n') : groups.reduce('n', (x, y) => x + y, SUM.subtract)
  },
  'a count of updates to one of rows': (t, isNext) => {
    const rows = t.table('rows', a)
    if (isNext) return rows.groupBy('g', String, string).count('n')
    return rows.updates().keyBy('g', String, string).count('n')
  },
  'a handler to an aggregation': (t, isNext) =>
    isNext ? t.stream(a).reduce('n', (x, y) => x + y) : t.each('n', a, { state: json() }, () => {}),
  'the count of top': (t, isNext) => t.stream(a).top('n', isNext ? 5 : 3, Number),
  'the count of the top of windows': (t, isNext) =>
    t
      .stream(a)
      .window(tumbling('1h', { grace: 0 }))
      .count('n')
      .top('best', isNext ? 5 : 3, Number),
  'the filter of a table to map': (t, isNext) =>
    isNext ? t.table('rows', a).map('n', Math.abs) : t.table('rows', a).filter('n', Boolean),
  'the time after which rows expire': (t, isNext) =>
    t.table('rows', a).expire('n', isNext ? '1d' : '1m'),
  'what distinct compares': (t, isNext) => t.stream(a).distinct('n', isNext ? { by: Number } : {}),
  'the grace of a countDistinct': (t, isNext) =>
    t
      .stream(a)
      .window(tumbling('1h', { grace: isNext ? 20 : 10 }))
      .countDistinct('n', String),
  'the key function of a groupBy': (t, isNext) =>
    t
      .table('rows', a)
      .groupBy('g', (value) => String(isNext ? -value : value), string)
      .count('n'),
  'the key function of a groupBy of an aggregation': (t, isNext) =>
    t
      .stream(a)
      .count('rows')
      .groupBy('g', (_, key) => (isNext ? null : key), string)
      .count('n'),
  'the key function of a joinBy': (t, isNext) =>
    t.table('a', a).joinBy('j', t.table('b', b), () => (isNext ? 'x' : 'y'), Number),
  'the deadLetter of a table with skipped rows': (t, isNext) =>
    t
      .table('rows', a, isNext ? {} : { deadLetter: 'dead' })
      .groupBy('g', () => 'all', string)
      .aggregate('sum', SUM),
}

describe('libraries/streams/topology', () => {
  for (const [change, release] of Object.entries(INCOMPATIBLE)) {
    it(`stops a release that changes ${change}`, async () => {
      const version = (isNext: boolean) => app('shop', (t) => void release(t, isNext))
      const d = driver(version(false))
      await d.send(a, 'k', -1)
      await d.upgrade(version(false))
      await assert.rejects(d.upgrade(version(true)), /new name/)
    })
  }

  it('stops for a changed key function exactly if a row is in another group', async () => {
    for (const seed of seeds(shortOrLong(8, 20))) {
      const random = new SimRandom(`groups ${seed}`)
      const version = (odd: number, name = 'n') =>
        app('shop', (t) => {
          const groupOf = (value: number) => (value === odd ? 'odd' : 'all')
          return { n: t.table('rows', a).groupBy(`${name}-groups`, groupOf, string).count(name) }
        })
      const d = driver(version(-1))
      const rows = new Map<string, number | null>()
      for (let left = 12; left > 0; left--) {
        const [key, value] = [random.pick([...'abcde']), random.pick([0, 1, 2, 3, null])]
        rows.set(key, value)
        await d.send(a, key, value)
        if (random.chance(0.2)) await d.crash()
      }
      const count = [...rows.values()].filter((value) => value === 0).length
      if (count === 0) await d.upgrade(version(0))
      else await assert.rejects(d.upgrade(version(0)), /new name/, `seed ${seed}`)
      await d.upgrade(version(0, 'renamed'))
      assert.equal((await d.stores.n.get('odd')) ?? 0, count, `seed ${seed}`)
    }
  })

  it('builds an added operator although a rejected release has had it', async () => {
    const version = (group: string, isAdded: boolean) =>
      app('shop', (t) => {
        const rows = t.table('rows', a)
        rows.groupBy('g', () => group, string).count('n')
        return { copy: isAdded ? rows.map('copy', Number) : rows }
      })
    const d = driver(version('old', false))
    await d.send(a, 'k', 1)
    await assert.rejects(d.upgrade(version('new', true)), /function of g/)
    await d.upgrade(version('old', true))
    assert.equal(await d.stores.copy.get('k'), 1)
  })

  it('notices a changed key function in a table that is larger than the sample', async () => {
    const version = (group: string) =>
      app('shop', (t) =>
        t
          .table('rows', a)
          .groupBy('g', () => group, string)
          .count('n'),
      )
    const d = driver(
      app('shop', (t) => t.stream(b).to(out)),
      { partitions: 1 },
    )
    for (let at = 0; at < 1100; at++) await d.send(a, `k${(at * 7) % 1100}`, at)
    await d.upgrade(version('old'))
    for (const key of ['k0', 'k1', 'k999']) await d.send(a, key, null)
    for (const key of ['a', 'z']) await d.send(a, key, 1)
    await assert.rejects(d.upgrade(version('new')), /new name/)
  })

  it('tells a changed key function from a changed schema of the rows', async () => {
    const rowsIn = (id: number) => topic('a', { key: string, value: withSchema(id) })
    const version = (id: number, group: string) =>
      app('shop', (t) => {
        const rows = t.table('rows', rowsIn(id))
        rows.filter('kept', () => true)
        rows.map('mapped', (value) => value, withSchema(id))
        rows.groupBy('g', () => group, string).reduce('n', SUM.add, SUM.subtract)
      })
    const d = driver(version(1, 'old'))
    await d.send(rowsIn(1), 'k', 1)
    await assert.rejects(d.upgrade(version(2, 'new')), /function of g .* new name/)
    await d.upgrade(version(2, 'old'))
    assert.deepEqual(d.log, [])
  })

  const REUSED = /function of n now has other results/
  const PARTIAL = /n is new, and would lack the records of a/
  const OTHER_KEYS = /n has state for keys whose codec now/
  const hourly = tumbling('1h', { grace: 0 })
  const REPORTED: Record<string, [error: RegExp | undefined, release: Release]> = {
    'changes the function of a filter': [
      REUSED,
      (t, isNext) => t.table('rows', a).filter('n', () => isNext),
    ],
    'changes the function of a map': [
      REUSED,
      (t, isNext) => t.table('r', a).map('n', () => isNext),
    ],
    'reorders the properties that a map returns': [
      undefined,
      (t, isNext) => t.table('r', a).map('n', () => (isNext ? { x: 1, y: 2 } : { y: 2, x: 1 })),
    ],
    'adds a field to the rows of a filter and a reduce': [
      undefined,
      (t, isNext) => {
        const decode = () => (isNext ? { added: 0 } : {})
        const value = { ...json<object>(), decode }
        const rows = t.table('r', topic('a', { key: string, value }))
        rows.filter('n', () => true)
        rows.groupBy('g', () => 'all', string).reduce('first', Object, Object)
      },
    ],
    'changes what a group adds': [
      REUSED,
      (t, isNext) =>
        t
          .table('rows', a)
          .groupBy('g', String, string)
          .aggregate('n', isNext ? { ...SUM, add: (sum, value) => sum + 2 * value } : SUM),
    ],
    'changes what a group subtracts': [
      REUSED,
      (t, isNext) =>
        t
          .table('rows', a)
          .groupBy('g', String, string)
          .aggregate('n', isNext ? { ...SUM, subtract: (sum) => sum } : SUM),
    ],
    'changes the functions of a reduce': [
      REUSED,
      (t, isNext) =>
        t
          .table('rows', a)
          .groupBy('g', String, string)
          .reduce('n', (x, y) => x + (isNext ? 2 * y : y), SUM.subtract),
    ],
    'merges another topic into an aggregation': [
      /n has state for the keys of a, but now receives those of a, b/,
      (t, isNext) => (isNext ? t.stream(a).merge(t.stream(b)) : t.stream(a)).count('n'),
    ],
    'changes the key codec of an aggregation': [
      OTHER_KEYS,
      (t, isNext) =>
        t
          .stream(a)
          .keyBy('k', String, prefixed(isNext ? 'y' : 'x'))
          .count('n'),
    ],
    'changes the key codec of windows': [
      OTHER_KEYS,
      (t, isNext) =>
        t
          .stream(a)
          .keyBy('k', String, prefixed(isNext ? 'y' : 'x'))
          .window(hourly)
          .count('n'),
    ],
    'replaces a key codec with string': [
      /n has state whose keys another codec has encoded/,
      (t, isNext) =>
        t
          .stream(a)
          .keyBy('k', String, isNext ? string : prefixed('x'))
          .count('n'),
    ],
    'keeps a key codec of its own for stores of every kind': [
      undefined,
      (t) => {
        const keyed = t.stream(a).keyBy('k', String, prefixed('x'))
        keyed.distinct('d', { by: Number, within: '1h' }).top('t', 3, Number)
        keyed.countDistinct('c', String).expire('e', '1d')
        keyed.window(hourly).countDistinct('w', String).top('best', 3, Number)
        keyed.window(session('1m', { grace: 0 })).count('s')
        keyed.window(sliding('1m', { grace: 0 })).count('l')
        keyed.join('j', keyed.map(Number), { after: '1m', grace: 0 }, Number)
        keyed.each('h', { state: json<number>(), onTimer() {} }, (_, { timer }) => timer.in('1d'))
        const rows = keyed.count('rows')
        rows.joinBy('by', rows, (_, key) => key, Number)
      },
    ],
    'adds a window': [
      PARTIAL,
      (t, isNext) => [t.stream(a), isNext && t.stream(a).window(hourly).count('n')],
    ],
    'adds a count after keyBy': [
      PARTIAL,
      (t, isNext) => [t.stream(a), isNext && t.stream(a).keyBy('k', String, string).count('n')],
    ],
    'adds a window on a new topic': [
      undefined,
      (t, isNext) => [t.stream(a), isNext && t.stream(b).window(hourly).count('n')],
    ],
    'adds operators that are built from a table': [
      undefined,
      (t, isNext) => {
        const rows = t.table('rows', a)
        if (isNext) rows.joinBy('j', rows, String, Number).expire('e', '1d')
        if (isNext) rows.groupBy('g', String, string).count('n')
      },
    ],
  }
  for (const [change, [error, release]] of Object.entries(REPORTED)) {
    it(`${error ? 'starts only with accept' : 'starts'} if a release ${change}`, async () => {
      const version = (isNext: boolean) => app('shop', (t) => void release(t, isNext))
      const d = driver(version(false))
      await d.send(a, 'k', 1)
      await d.upgrade(version(false))
      if (error) await assert.rejects(d.upgrade(version(true)), error)
      await d.upgrade(version(true), { accept: error ? ['n'] : [] })
      await d.send(a, 'k', 1)
      if (error !== OTHER_KEYS) await d.upgrade(version(true))
    })
  }

  const KEYED: Record<string, (t: Builder, from: Topic<object, number>) => unknown> = {
    handler: (t, from) =>
      t.each('n', from, { state: json<number>() }, (n, { state }) => state.set(n)),
    table: (t, from) => t.table('n', from).map('m', Number),
    count: (t, from) => t.stream(from).count('n'),
    window: (t, from) => t.stream(from).window(hourly).count('n'),
  }
  for (const [kind, build] of Object.entries(KEYED)) {
    it(`stops a release that changes or removes a default in the keys of a ${kind}`, async () => {
      const version = (key: Codec<object>) =>
        app('shop', (t) => void build(t, topic('a', { key, value: json<number>() })))
      const d = driver(version(regional('eu')), { partitions: 1 })
      await d.send(a, '{"id":1}', 1)
      await d.upgrade(version(regional('eu')))
      for (const key of [regional('us'), regional(), json<object>()]) {
        await assert.rejects(d.upgrade(version(key)), /the default of region/)
      }
    })
  }

  it('stops an operator that returns, if it has missed records', async () => {
    const version = (from?: Numbers) =>
      app('shop', (t) => void (from ? t.stream(from) : t.stream(a).count('n')))
    const d = driver(version())
    await d.send(a, 'k', 1)
    for (const from of [b, undefined, a, b]) await d.upgrade(version(from))
    await assert.rejects(d.upgrade(version(), { accept: ['n'] }), /n has missed records.*new name/)
  })

  it('does not let the consent to one doubt cover a later one', async () => {
    const version = (...topics: Numbers[]) =>
      app('shop', (t) => {
        const all = topics.map((one) => t.stream(one)).reduce((one, other) => one.merge(other))
        return { n: all.count('n') }
      })
    const d = driver(app('shop', (t) => void t.stream(a)))
    await d.send(a, 'k', 1)
    for (const _ of [1, 2]) await d.upgrade(version(a), { accept: ['n'] })
    await assert.rejects(d.upgrade(version(a, b), { accept: ['n'] }), /\['n', 'n: keys of a, b'\]/)
    const merged = await d.upgrade(version(a, b), { accept: ['n', 'n: keys of a, b'] })
    await merged.send(b, 'k', 1)
    assert.equal(await merged.stores.n.get('k'), 1)
  })

  it('gives all the reasons and steps in one error', async () => {
    const version = (size: number, name: string) =>
      app('shop', (t) => {
        t.stream(a)
          .window(tumbling(size, { grace: 0 }))
          .count('windows')
        t.stream(a).count(name)
      })
    const d = driver(version(10, 'n'))
    await d.send(a, 'k', 1)
    const all = /store windows was written as.*m is new.*accept: \['m'\].*Stop all.*Recreate/
    await assert.rejects(d.upgrade(version(20, 'm')), all)
  })

  it('rebuilds an aggregation that returns to its groupBy only under new names', async () => {
    const version = (hasSum: boolean, suffix = '') =>
      app('shop', (t) => {
        const groups = t.table('rows', a).groupBy(`g${suffix}`, () => 'all', string)
        const counts = groups.count(`count${suffix}`)
        return { n: hasSum ? groups.aggregate(`n${suffix}`, SUM) : counts }
      })
    const d = driver(version(true))
    await d.send(a, 'k', 10)
    await d.upgrade(version(false))
    await d.send(a, 'k', 50)
    await assert.rejects(d.upgrade(version(true), { accept: ['n'] }), /new names/)
    await d.upgrade(version(true, '-2'))
    await d.send(a, 'k', null)
    assert.equal(await d.stores.n.get('all'), 0)
  })

  it('applies a change of within to the records that distinct remembers', async () => {
    const version = (options: { within?: number }) =>
      app('shop', (t) => t.stream(a).distinct('n', options).to(out))
    for (const before of [{}, { within: 10 }, { within: 1000 }]) {
      const d = driver(version(before))
      await d.send(a, 'k', 0, { timestampMs: 0 })
      await d.upgrade(version({ within: 100 }))
      for (const ms of [50, 100, 150]) await d.send(a, 'k', ms, { timestampMs: ms })
      assert.deepEqual(
        d.read(out).map(({ value }) => value),
        [0, 100],
      )
    }
  })

  it('builds an added groupBy from a table whose changes are still waiting', async () => {
    const version = (isNext: boolean) =>
      app('shop', (t) => {
        const rows = t.table('rows', a, { time: (value) => value })
        t.stream(b, { strict: true, quiet: '1m' }).lookup(rows.map('copy', Number), Number)
        if (isNext)
          rows
            .groupBy('g', () => 'all', string)
            .aggregate('sum', SUM)
            .updates()
            .to(out)
      })
    const d = driver(version(false), { partitions: 1 })
    for (const value of [10, 30, 20]) await d.send(a, 'k', value)
    await d.upgrade(version(true))
    await d.advance('2m')
    assert.equal(d.read(out).at(-1)?.value, 20)
  })

  it('keeps the rows of a table that is renamed, and renamed back', async () => {
    const version = (name: string) =>
      app('shop', (t) =>
        t
          .stream(b)
          .leftLookup(t.table(name, a), (_, row) => row ?? 0)
          .to(out),
      )
    const d = driver(version('old'))
    await d.send(a, 'k', 1)
    for (const [value, name] of [
      [2, 'new'],
      [3, 'old'],
    ] as const) {
      await d.upgrade(version(name))
      await d.send(b, 'k', 0)
      await d.send(a, 'k', value)
    }
    assert.deepEqual(
      d.read(out).map(({ value }) => value),
      [1, 2],
    )
  })
})
