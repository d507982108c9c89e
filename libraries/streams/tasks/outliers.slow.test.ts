/** Tests that a wrong timestamp affects only its own record. */
import assert from 'node:assert/strict'
import { app, type Builder, json, session, string, topic, tumbling } from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'

const events = topic('events', { key: string, value: json<number>() })
const out = topic('out', { key: string, value: json<number>() })
const dead = topic('dead', { key: string, value: json<number>() })
const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000]
const NOW_MS = 20_000 * DAY

type Build = (t: Builder) => unknown
type Row = readonly [key: string, timestampMs: number, value?: number]

const sumOf = (d: Driver) => d.read(out).reduce((sum, { value }) => sum + value, 0)
const logged = (d: Driver, name: string) => d.logFields.filter(({ event }) => event === name)
const every = (count: number, stepMs: number, fromMs = NOW_MS): Row[] =>
  Array.from({ length: count }, (_, at) => ['a', fromMs + at * stepMs])

/** Starts a program on the records that a topic already has, ten days after `NOW_MS`. */
async function backlog(build: Build, rows: readonly Row[]): Promise<Driver> {
  const idle = app('shop', (t) => t.stream(topic('other', { value: string })).filter(() => false))
  const d = driver(idle, { partitions: 1, startMs: NOW_MS + 10 * DAY })
  await d.advance(0)
  for (const [key, timestampMs, value = 1] of rows)
    await d.send(events, key, value, { timestampMs })
  return d.upgrade(app('shop', build))
}

const counting =
  (options: Parameters<Builder['stream']>[1] = {}): Build =>
  (t) =>
    t
      .stream(events, options)
      .filter((_, key) => key === 'a')
      .keyBy('all', () => 'all', string)
      .window(tumbling('1m', { grace: 0 }))
      .count('minutes')
      .final()
      .to(out, () => 'n')

describe('a record that is ahead of its partition', () => {
  const LAST: Row = ['end', NOW_MS + 9 * DAY]

  it('is ignored in a long run that begins a backlog, by its timestamps', async () => {
    const timed = (rows: Row[], aheadMs: number) =>
      rows.map(([key, ms]): Row => [key, ms, ms + aheadMs])
    const upload = timed(every(40, 1, NOW_MS - 40), 10 * MINUTE).map(
      ([, ...rest]): Row => ['b', ...rest],
    )
    const rows = [...upload, ...timed([...every(300, SECOND), LAST], 0)]
    assert.equal(sumOf(await backlog(counting({ time: (ms) => Number(ms) }), rows)), 300)
  })

  it('does not make live records late', async () => {
    const d = driver(app('shop', counting()), { startMs: NOW_MS, partitions: 2 })
    for (let at = 0; at < 30; at++) {
      if (at === 10) await d.send(events, 'a', 1, { timestampMs: NOW_MS + 30 * MINUTE })
      if (at === 11) await d.crash()
      await d.send(events, 'a', 1)
      await d.advance('10s')
    }
    await d.advance('1m')
    await d.send(events, 'end', 1)
    assert.equal(sumOf(d), 30)
    assert.deepEqual(
      d.logFields.map(({ event, offset }) => [event, offset]),
      [['streams.time_outlier', 10]],
    )
  })

  for (const [at, count] of [
    [0, 1],
    [0, 20],
    [100, 1],
    [100, 32],
    [298, 1],
  ] as const) {
    it(`is ignored by the clock in a run of ${count} at offset ${at} of a backlog`, async () => {
      const rows = every(300, SECOND).toSpliced(at, 0, ...every(count, 1, NOW_MS + HOUR))
      const d = await backlog(counting(), [...rows, LAST])
      assert.equal(sumOf(d), 300 + count)
      assert.deepEqual(d.log, [])
    })
  }

  for (const count of [31, 32, 500]) {
    it(`fires the timers in a real gap, even if ${count} delayed records follow`, async () => {
      const unpaid: Build = (t) =>
        t
          .stream(events)
          .each(
            'match',
            { emits: json<number>(), onTimer: ({ emit }) => emit(1) },
            (isOrder, { timer }) => (isOrder ? timer.in('10m') : timer.cancel()),
          )
          .window(tumbling('1h', { grace: '5s' }))
          .count('unpaid')
          .final()
          .to(out, () => 'n')
      const payments = (key: string, length: number, minute: number) =>
        Array.from({ length }, (_, at): Row => [key, NOW_MS + minute * MINUTE + at, 0])
      const d = await backlog(unpaid, [
        ['a', NOW_MS, 1],
        ...payments('a', 41, 20),
        ...payments('delayed', count, 5),
        ...payments('other', 40, 21),
        ['end', NOW_MS + 9 * DAY, 0],
      ])
      assert.equal(sumOf(d), 1)
    })
  }

  it('is no outlier after a real gap, even if records from 1970 follow', async () => {
    const monday = every(50, 5 * MINUTE, NOW_MS + 3 * DAY).toSpliced(1, 0, ['old', 0], ['old', 0])
    const d = await backlog(counting(), [...every(50, 5 * MINUTE), ...monday])
    assert.equal(sumOf(d), 99)
  })

  it('closes the windows before a real gap, even if only records from 1970 follow', async () => {
    const rows: Row[] = [...every(50, 5 * MINUTE), LAST, ['old', 0], ['old', 0]]
    assert.equal(sumOf(await backlog(counting(), rows)), 50)
  })

  for (const count of [1, 2]) {
    it(`sees the row of its time after a gap, although ${count} stragglers follow`, async () => {
      const prices = topic('prices', { key: string, value: json<number>() })
      const idle = app('shop', (t) => t.stream(dead).filter(() => false))
      const d = driver(idle, { partitions: 1, startMs: NOW_MS + DAY })
      await d.send(prices, 'a', 100, { timestampMs: NOW_MS + 10 * MINUTE })
      for (const [at, minutes] of [0, 20, ...Array(count).fill(19)].entries()) {
        await d.send(events, at === 1 ? 'a' : 'b', 1, { timestampMs: NOW_MS + minutes * MINUTE })
      }
      await d.upgrade(
        app('shop', (t) => {
          const table = t.table('prices', prices)
          t.stream(events)
            .lookup(table, (_, price) => price)
            .to(out)
        }),
      )
      assert.equal(sumOf(d), 100)
    })
  }

  it('is an outlier even if its time passes while it waits for a strict table', async () => {
    const prices = topic('prices', { key: string, value: json<number>() })
    const shop = app('shop', (t) => {
      t.stream(events)
        .lookup(t.table('prices', prices, { strict: true, quiet: '5m' }), (_, price) => price)
        .to(out)
    })
    const d = driver(shop, { partitions: 1, startMs: NOW_MS })
    await d.send(prices, 'a', 1)
    await d.advance('1s')
    for (const aheadMs of [0, MINUTE, 0, 0])
      await d.send(events, 'a', 1, { timestampMs: NOW_MS + SECOND + aheadMs })
    await d.advance('2m')
    await d.send(prices, 'a', 100, { timestampMs: NOW_MS + 30 * SECOND })
    await d.advance('10m')
    assert.equal(sumOf(d), 4)
  })

  it('sees the row of its time if the records that follow were only delayed', async () => {
    const prices = topic('prices', { key: string, value: json<number>() })
    const idle = app('shop', (t) => t.stream(dead).filter(() => false))
    const shop = app('shop', (t) => {
      t.stream(events, { time: Number })
        .lookup(t.table('prices', prices), () => 1)
        .to(out)
    })
    for (const step of [7, 37, 59]) {
      const d = driver(idle, { partitions: 1, startMs: NOW_MS + DAY })
      const rows = every(60, 20 * SECOND).map(([, ms], at) => {
        return { key: `${at}`, ms, writtenMs: ms + ((at * step) % 11) * MINUTE }
      })
      for (const { key, ms } of rows) await d.send(prices, key, 1, { timestampMs: ms - SECOND })
      for (const { key, ms, writtenMs } of rows.toSorted((a, b) => a.writtenMs - b.writtenMs))
        await d.send(events, key, ms, { timestampMs: writtenMs })
      await d.upgrade(shop)
      assert.equal(sumOf(d), rows.length)
      assert.deepEqual(d.log, [])
    }
  })

  it('is ignored by the clock if it is the first record after a real gap', async () => {
    const monday = every(100, SECOND, NOW_MS + 3 * DAY)
    const wrong = every(3, -10 * MINUTE, NOW_MS + 3 * DAY + HOUR)
    const d = await backlog(counting(), [...every(10, SECOND), ...wrong, ...monday, LAST])
    assert.equal(sumOf(d), 113)
  })

  it('does not pass its time on to the later updates of an aggregate', async () => {
    const rows = every(10, SECOND).toSpliced(3, 0, ['a', NOW_MS + HOUR])
    const d = await backlog(
      (t) => t.stream(events).count('n').updates({ every: 'record' }).to(out),
      rows,
    )
    assert.deepEqual(
      d.readRecords(out).map(({ timestampMs }) => timestampMs),
      rows.map(([, ms]) => ms),
    )
  })

  it('keeps its place if the records that follow are within the grace period', async () => {
    const rows = [0, 20, 5, 6].map((minutes): Row => ['a', NOW_MS + minutes * MINUTE])
    const windows = tumbling('1m', { grace: '19m' })
    const d = await backlog(
      (t) =>
        t
          .stream(events)
          .window(windows)
          .count('n')
          .final()
          .to(out, () => 'n'),
      rows,
    )
    assert.equal(sumOf(d), 1)
    assert.deepEqual(d.log, [])
  })

  it('does not keep a row of expire alive after a later update', async () => {
    const rows = [
      ...every(5, SECOND).toSpliced(2, 0, ['a', NOW_MS + 9 * DAY]),
      ['b', NOW_MS + DAY] as const,
    ]
    const d = await backlog(
      (t) => t.table('rows', events).expire('live', '1h').updates().to(out),
      rows,
    )
    assert.equal(d.read(out).findLast(({ key }) => key === 'a')!.value, null)
  })

  const TIMED: Record<string, Build> = {
    'a timer': (t) => {
      t.each('timer', events, { onTimer: ({ key, send }) => send(out, key, 1) }, (_, { timer }) => {
        timer.in('10m')
      })
    },
    'a ttl': (t) => {
      t.each('ttl', events, { state: json<number>(), ttl: '10m' }, (_, { key, state, send }) => {
        state.set((state.get() ?? 0) + 1)
        send(out, key, state.get()!)
      })
    },
    distinct: (t) => t.stream(events).distinct('first', { within: '10m' }).to(out),
  }

  for (const [name, build] of Object.entries(TIMED)) {
    const resultsOf = async (own: Build, rows: readonly Row[]) => {
      return (await backlog(own, rows)).read(out).filter(({ key }) => key === 'a')
    }

    it(`does not move the clock of ${name} beside a window with a long grace`, async () => {
      const withWindow: Build = (t) => {
        build(t)
        t.stream(events)
          .window(tumbling('1h', { grace: '1h' }))
          .count('hours')
      }
      const rows = every(10, SECOND)
      const wrong = rows.toSpliced(5, 0, ['b', NOW_MS + 30 * MINUTE])
      assert.deepEqual(await resultsOf(withWindow, wrong), await resultsOf(build, rows))
    })

    it(`does not postpone the deadline of ${name} for later records of its key`, async () => {
      const rows: Row[] = [['b', NOW_MS], ...every(3, SECOND), ...every(3, HOUR, NOW_MS + DAY)]
      const wrong = await resultsOf(build, rows.toSpliced(1, 0, ['a', NOW_MS + 9 * DAY]))
      assert.deepEqual(wrong.slice(-3), (await resultsOf(build, rows)).slice(-3))
    })
  }

  it('fails for maxAhead on any day, if its time is in a field', async () => {
    const options = { time: (value: unknown) => value as number, deadLetter: dead.name }
    const rows = every(10, SECOND).map(([key, ms], at): Row => [key, ms, at === 5 ? ms + DAY : ms])
    const live = driver(app('shop', counting(options)), { startMs: NOW_MS })
    for (const [key, timestampMs, value] of rows)
      await live.send(events, key, value!, { timestampMs })
    const later = await backlog(counting(options), rows)
    for (const d of [live, later])
      assert.deepEqual(d.read(dead), [{ key: 'a', value: rows[5]![2] }])
  })

  const DISORDERS: Record<string, (at: number) => number> = {
    'a backfill': (at) => NOW_MS + at * SECOND - (at % 3 === 2 ? 0 : 30 * DAY),
    'a producer with a slow clock': (at) => NOW_MS + at - (at % 2 === 1 ? 0 : 2 * HOUR),
    'delayed events': (at) => NOW_MS + at * MINUTE + (at % 10 === 5 ? 3 * HOUR : 0),
    'no order': (at) => NOW_MS - ((at * 37) % 101) * DAY,
  }

  for (const [name, timeAt] of Object.entries(DISORDERS)) {
    it(`is not dead-lettered if it is only ahead of other records, with ${name}`, async () => {
      const timesMs = Array.from({ length: 30 }, (_, at) => timeAt(at))
      for (const [time, timestampOf] of [
        [undefined, Number],
        [Number, Number],
        [Number, (ms: number) => Math.floor(ms / SECOND)],
      ] as const) {
        const options = { deadLetter: dead.name, ...(time && { time }) }
        const rows = timesMs.map((ms): Row => ['a', timestampOf(ms), ms])
        const d = await backlog((t) => t.stream(events, options).count('n'), rows)
        assert.deepEqual(d.read(dead), [])
      }
    })
  }

  for (const hasTime of [false, true]) {
    it(`expires no other rows of a table ${hasTime ? 'with' : 'without'} time`, async () => {
      const shop = app('shop', (t) => {
        const live = t
          .table('rows', events, hasTime ? { time: (ms) => ms } : {})
          .expire('live', '10m')
        return { counts: live.groupBy('all', () => 'all', string).count('counts') }
      })
      const d = driver(shop, { partitions: 1, startMs: NOW_MS })
      const send = (key: string, ms: number) => d.send(events, key, ms, { timestampMs: ms })
      await d.advance('1s')
      await send('wrong', NOW_MS + 30 * MINUTE)
      for (const key of ['a', 'b']) await send(key, NOW_MS + SECOND)
      await send('wrong too', NOW_MS + 31 * MINUTE)
      await send('c', NOW_MS + SECOND)
      assert.equal(await d.stores.counts.get('all'), hasTime ? 3 : 5)
      assert.equal(logged(d, 'streams.time_outlier').length, 1)
    })
  }

  it('closes windows at the pace of the wall clock if nothing follows it', async () => {
    const d = driver(app('shop', counting()), { startMs: NOW_MS })
    await d.advance('1s')
    await d.send(events, 'a', 1)
    await d.send(events, 'a', 1, { timestampMs: NOW_MS + 10 * MINUTE })
    assert.equal(sumOf(d), 0)
    await d.advance('2m')
    assert.equal(sumOf(d), 1)
  })
})

describe('records that are ahead of the wall clock', () => {
  const PRESENT_MS = NOW_MS + 10 * DAY
  const future = (count: number) => every(count, 1, PRESENT_MS + 30 * MINUTE)

  for (const count of [1, 40, 300]) {
    it(`make no later record late, although ${count} agree`, async () => {
      for (const at of [0, 50]) {
        const rows = every(100, SECOND).toSpliced(at, 0, ...future(count))
        assert.equal(sumOf(await backlog(counting(), [...rows, ['end', PRESENT_MS]])), 100)
      }
    })
  }

  it('still close their windows if the clock of the only producer is fast', async () => {
    const d = await backlog(counting(), [['old', NOW_MS]])
    for (const [key, ms] of every(60, 10 * SECOND, PRESENT_MS + MINUTE)) {
      await d.send(events, key, 1, { timestampMs: ms })
      await d.advance('10s')
    }
    assert.equal(sumOf(d), 54)
  })

  it('look up the rows that exist', async () => {
    const d = await backlog((t) => t.stream(out).filter(() => false), future(3))
    await d.send(dead, 'a', 1)
    await d.upgrade(
      app('shop', (t) =>
        t
          .stream(events)
          .lookup(t.table('rows', dead), () => 1)
          .to(out),
      ),
    )
    assert.equal(sumOf(d), 3)
  })

  it('do not move a delayed stream to the present when their time comes', async () => {
    const delayedMs = PRESENT_MS - 5 * MINUTE
    const d = await backlog(counting(), [['old', delayedMs]])
    for (const [, timestampMs] of every(3, 16 * SECOND, PRESENT_MS + 20 * SECOND)) {
      await d.send(events, 'fast', 1, { timestampMs })
      await d.advance('16s')
    }
    await d.send(events, 'a', 1, { timestampMs: delayedMs + 48 * SECOND })
    await d.send(events, 'end', 1)
    assert.equal(sumOf(d), 1)
  })
})

describe('a lookup finds the row of its time', () => {
  const prices = topic('prices', { key: string, value: json<number>() })
  const [PAST, FAST] = [-6 * MINUTE, 2 * MINUTE]
  /** The times of the earlier records, and the start of the 50 that must match, from `NOW_MS`. */
  const CASES: Record<string, { table: number[]; stream: number[]; fromMs: number }> = {
    'if the table begins in the future': { table: [FAST, FAST], stream: [], fromMs: 0 },
    'if the stream begins in the future': { table: [], stream: [FAST, FAST], fromMs: 0 },
    'after a future record in a delayed stream': { table: [], stream: [PAST, FAST], fromMs: PAST },
  }

  const matching = (hasWindow: boolean) =>
    app('shop', (t) => {
      const matches = t
        .stream(events)
        .filter((_, key) => key === 'a')
        .lookup(t.table('prices', prices), (value, price) => Number(value === price))
      matches.to(out)
      if (hasWindow) matches.window(tumbling('1m', { grace: 0 })).count('minutes')
    })
  const stopped = app('shop', (t) => t.stream(dead).filter(() => false))

  async function sendPairs(d: Driver, fromMs: number): Promise<void> {
    for (const to of [prices, events]) {
      for (const [key, timestampMs] of every(50, 10, NOW_MS + fromMs))
        await d.send(to, key, timestampMs, { timestampMs })
    }
  }

  for (const hasWindow of [false, true]) {
    const suffix = hasWindow ? 'with a window' : 'without windows'

    for (const [name, { table, stream, fromMs }] of Object.entries(CASES)) {
      it(`${name}, ${suffix}`, async () => {
        const d = driver(matching(hasWindow), { partitions: 1, startMs: NOW_MS })
        await d.advance(0)
        for (const ms of table) await d.send(prices, 'b', 0, { timestampMs: NOW_MS + ms })
        for (const ms of stream) await d.send(events, 'b', 0, { timestampMs: NOW_MS + ms })
        await d.upgrade(stopped)
        await sendPairs(d, fromMs)
        assert.equal(sumOf(await d.upgrade(matching(hasWindow))), 50)
      })
    }

    it(`after a past outlier in the table, ${suffix}`, async () => {
      const d = driver(stopped, { partitions: 1, startMs: NOW_MS })
      for (const ms of [PAST, -MINUTE]) await d.send(prices, 'b', 0, { timestampMs: NOW_MS + ms })
      await sendPairs(d, PAST)
      assert.equal(sumOf(await d.upgrade(matching(hasWindow))), 50)
    })
  }
})

describe('a record that is far behind its partition', () => {
  const ticking =
    (options = {}, presentMs = 0): Build =>
    (t) => {
      t.each(
        'ticks',
        events,
        {
          ...options,
          onTimer: ({ key, timer, send, timestampMs }) => {
            send(out, key, timestampMs)
            timer.at(Math.max(presentMs, timestampMs + MINUTE))
          },
        },
        (_, { timer }) => void (timer.dueMs ?? timer.in('1m')),
      )
    }

  for (const [at, oldMs] of [
    [0, 0],
    [5, 0],
    [0, NOW_MS - 5000 * DAY],
  ] as const) {
    const rows = every(11, MINUTE).toSpliced(at, 0, ['old', oldMs])
    const countOf = (ticks: { key: string }[], key: string) =>
      ticks.filter((one) => one.key === key).length

    it(`fails a timer that repeats since ${oldMs}, at offset ${at}`, async () => {
      await assert.rejects(backlog(ticking(), rows), /timer of key old.*too far behind/)
      const d = await backlog(ticking({ deadLetter: dead.name }), rows)
      assert.equal(countOf(d.read(out), 'a'), 10)
      assert.equal(countOf(d.read(dead), 'old'), 1)
    })

    it(`lets onTimer move a timer from ${oldMs} to the present, at offset ${at}`, async () => {
      const ticks = (await backlog(ticking({}, NOW_MS), rows)).read(out)
      assert.deepEqual([countOf(ticks, 'a'), countOf(ticks, 'old')], [10, 12])
    })
  }

  it('makes a timer fire for every period since yesterday', async () => {
    const d = await backlog(ticking(), [...every(3, SECOND), ['old', NOW_MS - DAY]])
    assert.equal(d.read(out).length, DAY / MINUTE)
  })

  it('differs from a real gap, throughout which a timer fires', async () => {
    const d = await backlog(ticking(), every(2, 2 * DAY))
    assert.equal(d.read(out).length, (2 * DAY) / MINUTE)
    assert.deepEqual(d.log, [])
  })

  it('does not reopen a session', async () => {
    const d = driver(
      app('shop', (t) => {
        t.stream(events)
          .window(session(10, { grace: 0 }))
          .reduce('visits', (a, b) => a + b)
          .final()
          .to(out, (_, { key }) => key)
      }),
      { partitions: 1 },
    )
    await d.send(events, 'a', 100, { timestampMs: 100 })
    await d.send(events, 'b', 0, { timestampMs: 112 })
    await d.send(events, 'a', 1, { timestampMs: 108 })
    await d.send(events, 'b', 0, { timestampMs: 500 })
    assert.equal(sumOf(d), 101)
  })

  for (const options of [{}, { time: (ms: number) => ms }]) {
    it(`does not delete a live row of expire, with [${Object.keys(options)}]`, async () => {
      const d = driver(
        app('shop', (t) => ({ live: t.table('rows', events, options).expire('live', '1h') })),
        { partitions: 1, startMs: NOW_MS + DAY },
      )
      const send = (key: string, ms: number) => d.send(events, key, ms, { timestampMs: ms })
      for (const key of ['a', 'b']) await send(key, NOW_MS)
      await send('a', 5)
      await d.crash()
      await send('a', 6)
      await send('b', NOW_MS + HOUR - 1)
      assert.equal(await d.stores.live.get('a'), 6)
      await send('b', NOW_MS + HOUR)
      assert.equal(await d.stores.live.get('a'), undefined)
    })
  }
})

describe('a backfill whose timestamps are earlier than its times', () => {
  const prices = topic('prices', { key: string, value: json<number>() })
  const timeOf = (at: number) => NOW_MS + at * MINUTE
  const STAMPS: Record<string, (at: number) => number> = {
    'a placeholder': () => NOW_MS,
    'the start of each export': (at) => timeOf(at - (at % 10)),
    'a slow clock': (at) => timeOf(at) - 30 * SECOND,
  }
  const billing = () =>
    app('shop', (t) => {
      t.stream(events, { time: timeOf })
        .lookup(t.table('prices', prices, { time: timeOf }), (_, price) => price)
        .to(out)
    })

  for (const [name, stampOf] of Object.entries(STAMPS)) {
    it(`looks up the rows of its times, also after a crash, with ${name}`, async () => {
      const d = driver(billing(), { partitions: 1, startMs: NOW_MS + 10 * DAY })
      await d.advance(0)
      const all = Array.from({ length: 40 }, (_, at) => at)
      for (const at of all) await d.send(prices, 'a', at)
      for (const at of all) {
        if (at === 21) await d.crash()
        await d.send(events, 'a', at, { timestampMs: stampOf(at) })
      }
      assert.deepEqual(
        d.read(out).map(({ value }) => value),
        all,
      )
    })
  }
})
