/** Programs that combine operators, and that once gave other results on a backlog than live. */
import assert from 'node:assert/strict'
import { app, type Builder, hopping, json, type Stream, string, topic, tumbling } from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const texts = (name: string) => topic(name, { key: string, value: string })
const [orders, out] = [numbers('orders'), topic('out', { key: string, value: json<unknown>() })]
const values = (records: readonly { value: unknown }[]) => records.map(({ value }) => value)
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at)
const SUM = { init: () => 0, add: (sum: number, value: number) => sum + value }

/** Returns the results of a program, which must be the same live and on a backlog. */
async function resultsOf(build: (t: Builder) => unknown, write: (d: Driver) => Promise<void>) {
  const live = driver(app('shop', build))
  await write(live)
  const stopped = driver(app('shop', (t) => t.stream(numbers('nothing')).to(out)))
  await write(stopped)
  const backlog = await stopped.upgrade(app('shop', build))
  const [found, again] = [live, backlog].map((d) => values(d.read(out)).map(String).sort())
  assert.deepEqual(again, found)
  return found!
}

describe('the updates of a table', () => {
  const isThird = (count: number | null): boolean => count === 3
  const write = async (d: Driver) => {
    for (const value of upTo(5)) await d.send(orders, 'k', value)
  }
  const SELECTING: Record<string, (counts: Stream<string, number | null>) => typeof counts> = {
    filter: (counts) => counts.filter(isThird),
    'map and filter': (counts) => counts.map((count) => count).filter(isThird),
    'mapAsync and filter': (counts) => counts.mapAsync('call', (count) => count).filter(isThird),
    flatMap: (counts) => counts.flatMap((count) => [count].filter(isThird)),
    split: (counts) => counts.split({ third: isThird }).third,
    'a handler': (counts) =>
      counts.each('alert', { emits: json<number | null>() }, (count, { emit }) => {
        if (isThird(count)) emit(count)
      }),
  }
  for (const [name, select] of Object.entries(SELECTING)) {
    it(`all reach ${name}, so that a backlog misses no threshold`, async () => {
      const build = (t: Builder) => select(t.stream(orders).count('n').updates()).to(out)
      assert.deepEqual(await resultsOf(build, write), ['3'])
    })
  }

  it('are all written if a function gives them other keys', async () => {
    const build = (t: Builder) => t.stream(orders).count('n').updates().to(out, String)
    assert.deepEqual(await resultsOf(build, write), ['1', '2', '3', '4', '5'])
  })

  it('are combined at a commit if nothing selects among them, or on request', async () => {
    const d = driver(app('shop', (t) => t.stream(numbers('nothing')).to(out)))
    await write(d)
    const build = (t: Builder) => {
      const counts = t.stream(orders).count('n')
      counts.updates().map(Number).to(out)
      counts.updates({ every: 'commit' }).filter(Boolean).to(out)
    }
    assert.deepEqual(values((await d.upgrade(app('shop', build))).read(out)), [5, 5])
  })
})

describe('a topic that the application writes and reads', () => {
  const copies = numbers('copies')
  const copy = (t: Builder, sendsTo: (typeof copies)[] = []) =>
    t.each('copy', orders, { sendsTo }, (value, { key, send }) => send(copies, key, value))
  const WRITERS: Record<string, (t: Builder) => unknown> = {
    to: (t) => t.stream(orders).to(copies),
    'a declared send': (t) => copy(t, [copies]),
    'an undeclared send': copy,
  }
  for (const [name, write] of Object.entries(WRITERS)) {
    it(`has its own time if only its reader sets time, after ${name}`, async () => {
      const found = await resultsOf(
        (t) => {
          write(t)
          const windows = t
            .stream(copies, { time: Number, strict: false })
            .window(tumbling(10, { grace: 0 }))
          windows.count('n').final().to(out, String)
        },
        async (d) => {
          for (const ms of [1, 2, 3, 20]) await d.send(orders, 'k', ms, { timestampMs: 1000 + ms })
        },
      )
      assert.deepEqual(found, ['3'])
    })
  }

  type Options = { readonly strict?: false }
  const loop = (t: Builder, options: Options) => t.stream(orders).merge(t.stream(copies, options))
  const PROGRAMS: Record<string, [advice: RegExp | '', (t: Builder, options: Options) => unknown]> =
    {
      'has its own time': [
        /Set time where/,
        (t, options) => [copy(t), t.stream(copies, { ...options, time: Number }).count('n')],
      ],
      'is a global table': [
        '',
        (t) => [t.stream(orders).to(copies), t.table('rows', copies, { global: true })],
      ],
      'is a table that its writer looks up': [
        /in an aggregation/,
        (t, options) =>
          t
            .stream(orders)
            .leftLookup(t.table('rows', copies, options), Number)
            .to(copies),
      ],
      'is read by the task of an undeclared sender': [
        /sendsTo of copy/,
        (t, options) => [copy(t), loop(t, options).count('n')],
      ],
      'is merged with another input after an undeclared send': [
        /sendsTo of copy/,
        (t, options) => [
          copy(t),
          t
            .stream(copies, options)
            .merge(t.stream(numbers('x')))
            .count('n'),
        ],
      ],
      'is read by the task of a declared sender': [
        '',
        (t) => [copy(t, [copies]), loop(t, {}).count('n')],
      ],
      'is a retry loop': ['', (t) => loop(t, {}).filter(Number.isNaN).to(copies)],
      'is a retry loop that feeds state': [
        /with a timer/,
        (t, options) => {
          const all = loop(t, options)
          return [all.filter(Number.isNaN).to(copies), all.count('n')]
        },
      ],
      'has the time of its writer': [
        '',
        (t) => [
          t.stream(copies, { time: Number }).count('n'),
          t.stream(orders, { time: Number }).to(copies),
        ],
      ],
    }
  for (const [name, [advice, build]] of Object.entries(PROGRAMS)) {
    it(`is ${advice ? 'rejected without strict: false' : 'accepted'} if it ${name}`, async () => {
      const run = async (options: Options) => {
        const d = driver(app('shop', (t) => void build(t, options)))
        for (const key of 'abcd') await d.send(orders, key, 1)
        assert.deepEqual(d.log, [])
      }
      if (advice) await assert.rejects(run({}), advice)
      await run(advice ? { strict: false } : {})
    })
  }

  it('commits no undeclared send, and counts every record once sendsTo is added', async () => {
    const shop = (sendsTo: (typeof copies)[]) =>
      app('shop', (t) => ({ copy: copy(t, sendsTo), n: loop(t, {}).count('n') }))
    const d = driver(shop([]))
    await assert.rejects(d.send(orders, 'k', 1), /sendsTo/)
    assert.deepEqual(d.read(copies), [])
    await d.upgrade(shop([copies]))
    assert.equal(await d.stores.n.get('k'), 2)
  })
})

describe('one rule of time', () => {
  it('lets a stream look up the result of a foreign-key join', async () => {
    const [customers, regions] = [texts('customers'), texts('regions')]
    const found = await resultsOf(
      (t) => {
        const names = t.table('names', regions)
        const joined = t.table('people', customers).joinBy('j', names, String, (_, name) => name)
        t.stream(orders)
          .leftLookup(joined, (_, name) => name)
          .to(out)
      },
      async (d) => {
        for (const id of upTo(4))
          await d.send(customers, `c${id}`, `r${id % 2}`, { timestampMs: 1 })
        for (const [timestampMs, name] of [[2, 'old'] as const, [20, 'new'] as const]) {
          for (const id of upTo(2)) await d.send(regions, `r${id}`, name, { timestampMs })
          for (const id of upTo(4))
            await d.send(orders, `c${id}`, 1, { timestampMs: timestampMs + 5 })
        }
      },
    )
    assert.deepEqual(found, [...Array(4).fill('new'), ...Array(4).fill('old')])
  })

  it('fires a timer after all the final results of its window', async () => {
    const found = await resultsOf(
      (t) => {
        const sums = t
          .stream(orders)
          .window(tumbling(10, { grace: 0 }))
          .aggregate('sums', SUM)
        const ends = sums.final().map((sum, { endMs }) => ({ sum, endMs }))
        ends
          .keyBy('all', () => 'all', string)
          .each(
            'best',
            {
              state: json<number>(),
              onTimer: ({ key, state, send }) => {
                send(out, key, state.get())
                state.delete()
              },
            },
            ({ sum, endMs }, { state, timer }) => {
              state.set(Math.max(sum, state.get() ?? 0))
              timer.at(endMs)
            },
          )
      },
      async (d) => {
        for (const at of upTo(31)) await d.send(orders, `k${at % 5}`, at, { timestampMs: at })
      },
    )
    assert.deepEqual(found, ['13', '33', '53'])
  })

  for (const way of ['a topic', 'emit']) {
    it(`counts all the results of timers in a window, through ${way}`, async () => {
      const fired = numbers('fired')
      const found = await resultsOf(
        (t) => {
          const emitted = t.each(
            'remind',
            orders,
            {
              emits: json<number>(),
              sendsTo: way === 'emit' ? [] : [fired],
              onTimer: ({ emit, send }) => (way === 'emit' ? emit(1) : send(fired, 'all', 1)),
            },
            (_, { timer }) => timer.in(3),
          )
          const all = way === 'emit' ? emitted.keyBy('all', () => 'all', string) : t.stream(fired)
          const counts = all.window(tumbling(10, { grace: 0 })).count('counts')
          counts.final().to(out, () => 'k')
        },
        async (d) => {
          for (const at of upTo(31)) await d.send(orders, `k${at}`, 1, { timestampMs: at })
        },
      )
      assert.deepEqual(found, ['10', '10', '7'])
    })
  }

  it('closes a window over final results together with the window upstream', async () => {
    const found = await resultsOf(
      (t) => {
        const days = tumbling(100, { grace: 0 })
        const sums = t.stream(orders).window(days).aggregate('sums', SUM).final()
        const totals = sums
          .keyBy('all', () => 'all', string)
          .window(days)
          .aggregate('totals', SUM)
        totals.final().to(out, () => 'k')
      },
      async (d) => {
        for (const at of [1, 50, 99, 100]) await d.send(orders, `k${at}`, at, { timestampMs: at })
      },
    )
    assert.deepEqual(found, ['150'])
  })

  it('finds the rows of a snapshot whose times are in any order', async () => {
    const prices = numbers('prices')
    const found = await resultsOf(
      (t) => {
        const table = t.table('prices', prices, { time: Number })
        t.stream(orders)
          .leftLookup(table, (_, price) => price ?? 'none')
          .to(out)
      },
      async (d) => {
        for (const at of upTo(9)) await d.send(prices, `k${at}`, 90 - 10 * at)
        for (const at of upTo(9)) await d.send(orders, `k${at}`, 1, { timestampMs: 35 })
      },
    )
    assert.deepEqual(found, ['10', '20', '30', ...Array(6).fill('none')])
  })

  it('never matches a record that was reported as unmatched', async () => {
    const payments = numbers('payments')
    const found = await resultsOf(
      (t) => {
        const window = { after: 10, grace: 2 }
        const paid = t.stream(orders).join('paid', t.stream(payments), window, () => 'paid')
        paid.matched().to(out)
        paid
          .unmatched('left')
          .map(() => 'unpaid')
          .to(out)
      },
      async (d) => {
        await d.send(orders, 'o1', 1, { timestampMs: 1 })
        for (const timestampMs of [14, 5]) await d.send(payments, 'o1', 1, { timestampMs })
      },
    )
    assert.deepEqual(found, ['unpaid'])
  })

  it('reports a late record of hopping windows once', async () => {
    const found = await resultsOf(
      (t) => {
        const counts = t
          .stream(orders)
          .window(hopping(50, { every: 10, grace: 0 }))
          .count('n')
        counts
          .late()
          .map(({ value }) => value)
          .to(out)
      },
      async (d) => {
        for (const at of [500, 100]) await d.send(orders, 'k', at, { timestampMs: at })
      },
    )
    assert.deepEqual(found, ['100'])
  })

  it('logs nothing for disorder within the grace', async () => {
    const shop = app('shop', (t) => {
      const prices = t.table('prices', numbers('prices'))
      const priced = t.stream(orders).distinct('once', { by: Number, within: '7d' })
      const all = priced.leftLookup(prices, () => 1).keyBy('all', () => 'all', string)
      all
        .window(tumbling('7d', { grace: '3d' }))
        .count('n')
        .updates()
        .to(out, String)
    })
    const d = driver(shop, { startMs: 5 * 86_400_000 })
    for (const at of upTo(300)) {
      await d.advance('1m')
      await d.send(numbers('prices'), `k${at % 7}`, at)
      const timestampMs = 5 * 86_400_000 + at * 60_000 - ((at * 37) % 49) * 3_600_000
      await d.send(orders, `k${at % 7}`, at, { timestampMs })
    }
    assert.equal(d.read(out).at(-1)!.value, 300)
    assert.deepEqual(d.log, [])
  })

  it('hides the duplicate of a record that is older than within', async () => {
    const found = await resultsOf(
      (t) => t.stream(orders).distinct('once', { by: Number, within: 60 }).to(out),
      async (d) => {
        for (const [id, timestampMs] of [
          [1, 200],
          [2, 80],
          [2, 80],
          [3, 260],
          [2, 80],
        ] as const)
          await d.send(orders, 'k', id, { timestampMs })
      },
    )
    assert.deepEqual(found, ['1', '2', '2', '3'])
  })

  it('needs no strict if quiet is shorter than its default', async () => {
    const shop = app('shop', (t) => {
      const table = t.table('prices', numbers('prices'))
      const byItem = t.stream(orders, { quiet: '30s' }).keyBy('by-item', () => 'tea', string)
      byItem.leftLookup(table, Number).to(out)
    })
    const d = driver(shop)
    await d.send(orders, 'k', 1, { timestampMs: 5 })
    assert.deepEqual(values(d.read(out)), [1])
  })
})

describe('two ways of one record', () => {
  // Programs can rely on either order, so neither can replace the other.
  it('are taken in the order in which the program has attached them', async () => {
    const seenBy = (isCountFirst: boolean) => {
      const build = (t: Builder) => {
        const input = t.stream(orders)
        const first = isCountFirst ? input.count('n') : undefined
        const copy = input.map(Number)
        copy.leftLookup(first ?? input.count('n'), (_, count) => count ?? 0).to(out)
      }
      return resultsOf(build, (d) => d.send(orders, 'k', 1))
    }
    assert.deepEqual([await seenBy(false), await seenBy(true)], [['0'], ['1']])
  })
})

describe('Infinity and NaN', () => {
  const ODD = [Infinity, -Infinity, Number.NaN, null]
  type Printable = { map(print: (value: unknown) => unknown): Stream<string, unknown> }
  const odd = () => ODD
  const first = <T>(sum: T) => sum
  const PROGRAMS: Record<string, (input: Stream<string, number>) => Printable> = {
    aggregate: (input) => input.aggregate('n', { init: odd, add: first }).updates(),
    'aggregate with a codec': (input) =>
      input.aggregate('n', { init: odd, add: first }, json()).updates(),
    reduce: (input) => input.map(odd).reduce('n', first).updates(),
    keyBy: (input) => input.map(odd).keyBy('n', () => 'k', string),
    'keyBy with a codec': (input) => input.map(odd).keyBy('n', () => 'k', string, json()),
    top: (input) =>
      input
        .map(odd)
        .top('n', 1, () => 0, json())
        .updates(),
    'the state and the stream of a handler': (input) =>
      input
        .each('n', { state: json<unknown>(), emits: json<unknown>() }, (_, { state, emit }) => {
          emit(state.get() ?? ODD)
          state.set(ODD)
        })
        .keyBy('again', () => 'k', string),
  }
  for (const [name, build] of Object.entries(PROGRAMS)) {
    it(`are preserved by ${name}`, async () => {
      const d = driver(app('shop', (t) => build(t.stream(orders)).map(String).to(out)))
      await d.send(orders, 'k', 1)
      await d.crash()
      await d.send(orders, 'k', 2)
      assert.deepEqual(values(d.read(out)), [String(ODD), String(ODD)])
    })
  }

  it('are different values for countDistinct', async () => {
    const count = (t: Builder) => ({ n: t.stream(orders).countDistinct('n', (at) => ODD[at]) })
    const d = driver(app('shop', count))
    for (const at of ODD.keys()) await d.send(orders, 'k', at)
    assert.equal(await d.stores.n.get('k'), ODD.length)
  })
})

describe('state that JSON does not preserve', () => {
  async function eventsOf(value: unknown) {
    const d = driver(
      app('shop', (t) =>
        t
          .stream(orders)
          .top('n', 1, Number)
          .map('m', () => value),
      ),
    )
    for (const key of 'abcd') await d.send(orders, key, 1)
    return d.logFields.map(({ event }) => event)
  }

  const LOST = { 'a Date': new Date(0), 'a gap': [undefined] }
  for (const [name, value] of Object.entries(LOST)) {
    it(`stops the application for ${name}`, async () => {
      await assert.rejects(eventsOf(value), /JSON does not preserve/)
    })
  }

  for (const odd of [0, 25, 49]) {
    it(`stops the application for entry ${odd} of 50 in one commit`, async () => {
      const d = driver(
        app('shop', (t) => t.stream(out).filter(() => false)),
        { partitions: 1 },
      )
      for (let at = 0; at < 50; at++) await d.send(orders, `k${at}`, at)
      const add = (_: object, at: number) => (at === odd ? { at: new Date(0) } : {})
      const dated = app('shop', (t) => t.stream(orders).aggregate('n', { init: () => ({}), add }))
      await assert.rejects(d.upgrade(dated), /contains a Date/)
    })
  }

  it('does not include optional properties, null or NaN', async () => {
    assert.deepEqual(await eventsOf({ a: undefined, b: [null, Number.NaN] }), [])
  })
})

describe('a grouped table', () => {
  it('leaves out a row for as long as its value fails', async () => {
    const add = (sum: number, value: number) => (value < 0 ? assert.fail('invalid') : sum + value)
    const shop = app('shop', (t) => {
      const groups = t
        .table('rows', orders, { deadLetter: 'dead' })
        .groupBy('all', () => 'all', string)
      return {
        sums: groups.aggregate('sums', {
          ...SUM,
          add,
          subtract: (sum, value) => add(sum, value) - 2 * value,
        }),
      }
    })
    const d = driver(shop)
    const sums: unknown[] = []
    for (const value of [10, -1, 500, 20]) {
      await d.send(orders, 'k', value)
      await d.crash()
      sums.push(await d.stores.sums.get('all'))
    }
    assert.deepEqual(sums, [10, 0, 500, 20])
  })
})

describe('topics with different key codecs', () => {
  it('cannot be joined if they encode a key differently', async () => {
    const payments = topic('payments', { key: json<string>(), value: json<number>() })
    const shop = app('shop', (t) => {
      t.stream(orders).join('paid', t.stream(payments), { after: 5, grace: 0 }, Number).to(out)
    })
    await assert.rejects(
      driver(shop).send(orders, 'k', 1),
      /orders \(string\) and payments \(json\)/,
    )
  })
})
