/** Tests the guarantees of `each` through the test driver. */
import assert from 'node:assert/strict'
import { app, type Codec, json, string, topic } from '../../app.ts'
import { driver } from '../../testing/driver.ts'

interface Order {
  user: string
  amount: number
}
const orders = topic('orders', { key: string, value: json<Order>() })
const vips = topic('vips', { key: string, value: json<{ spent: number }>() })
const names = topic('names', { key: string, value: string })
const dead = topic('orders-dead', { key: string, value: string })

const NOTHING: Codec<null> = {
  name: 'nothing',
  encode: () => null as never, // a tombstone
  decode: () => null,
}

const tick = () => new Promise<void>((resolve) => setImmediate(resolve))

function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}

describe('streams/each', () => {
  it('runs the introductory example', async () => {
    const shop = app('shop', (t) => {
      const options = { state: json<number>(), attempts: 5, deadLetter: 'orders-dead' }
      t.each('spending', orders, options, async (order, { key, state, send }) => {
        const spent = (state.get() ?? 0) + order.amount
        state.set(spent)
        if (spent >= 1000) send(vips, key, { spent })
      })
    })
    const d = driver(shop)
    await d.send(orders, 'ann', { user: 'ann', amount: 600 })
    await d.send(orders, 'bob', { user: 'bob', amount: 300 })
    assert.deepEqual(d.read(vips), [])
    await d.send(orders, 'ann', { user: 'ann', amount: 500 })
    assert.deepEqual(d.read(vips), [{ key: 'ann', value: { spent: 1100 } }])
    assert.deepEqual(d.read(vips), [])
    await d.restart()
    assert.deepEqual([...d.store('spending')].sort(), [
      ['ann', 1100],
      ['bob', 300],
    ])
    await d.send(orders, 'bob', { user: 'bob', amount: 700 })
    assert.deepEqual(d.read(vips), [{ key: 'bob', value: { spent: 1000 } }])
  })

  it('keeps the records of a key in order, and works on several keys at a time', async () => {
    const gates = new Map(['a1', 'a2', 'b1', 'c1', 'd1'].map((value) => [value, gate()]))
    const begun: string[] = []
    const slow = app('slow', (t) => {
      t.each('step', names, { concurrency: 2 }, async (value) => {
        begun.push(value)
        await gates.get(value)!.opened
      })
    })
    const d = driver(slow, { partitions: 1 })
    const sent = ['a1', 'a2', 'b1', 'c1', 'd1'].map((value) => d.send(names, value[0]!, value))
    const after = async (value: string) => {
      gates.get(value)!.open()
      await tick()
      return begun.join(' ')
    }
    await tick()
    assert.equal(begun.join(' '), 'a1 b1')
    assert.equal(await after('b1'), 'a1 b1 c1')
    assert.equal(await after('a1'), 'a1 b1 c1 d1')
    assert.equal(await after('c1'), 'a1 b1 c1 d1 a2')
    await after('a2')
    await after('d1')
    await Promise.all(sent)
  })

  it('retries with backoff, and discards the effects of a failed attempt', async () => {
    const triedMs: number[] = []
    const flaky = app('flaky', (t) => {
      const options = { state: json<{ n: number }>(), attempts: 4, deadLetter: 'orders-dead' }
      t.each('count', names, options, (value, { key, state, send, timestampMs }) => {
        const sum = state.get() ?? { n: 0 }
        sum.n++
        state.set(sum)
        send(vips, key, { spent: sum.n })
        if (value === 'good') return
        triedMs.push(timestampMs)
        throw new Error('no luck')
      })
    })
    const d = driver(flaky)
    await d.send(names, 'k', 'good')
    await d.send(names, 'k', 'bad')
    assert.equal(triedMs.length, 1)
    await d.advance('100ms')
    assert.equal(triedMs.length, 2)
    await d.advance('199ms')
    assert.equal(triedMs.length, 2)
    await d.advance('1ms')
    assert.equal(triedMs.length, 3)
    assert.deepEqual(d.read(dead), [])
    await d.advance('400ms')
    assert.equal(triedMs.length, 4)
    assert.deepEqual(d.read(dead), [{ key: 'k', value: 'bad' }])
    assert.equal(d.logFields[0]!.event, 'streams.dead_lettered')
    assert.match(d.log[0]!, /count .*4 times .*names-\d offset 1.*no luck.* orders-d/)
    await d.send(names, 'k', 'good')
    assert.deepEqual([...d.store('count')], [['k', { n: 2 }]])
    assert.deepEqual(
      d.read(vips).map(({ value }) => value.spent),
      [1, 2],
    )
  })

  it('does not commit past a record that is being retried', async () => {
    let isBad = true
    const seen: string[] = []
    const shop = app('shop', (t) => {
      t.each('copy', names, { attempts: 9, deadLetter: 'orders-dead' }, (value, { key, send }) => {
        seen.push(value)
        if (value === 'bad' && isBad) throw new Error('not yet')
        send(dead, key, value)
      })
    })
    const d = driver(shop, { partitions: 1 })
    await d.send(names, 'a', 'bad')
    await d.send(names, 'b', 'other')
    assert.deepEqual(d.read(dead), [])
    await d.crash()
    assert.deepEqual(seen, ['bad', 'other', 'bad', 'other'])
    isBad = false
    await d.advance('1s')
    assert.deepEqual(
      d.read(dead).map(({ value }) => value),
      ['bad', 'other'],
    )
  })

  it('reports an undecodable record, and continues if there is a dead-letter topic', async () => {
    const strict = (options: { deadLetter?: string }) =>
      app('strict', (t) => t.each('read', orders, { attempts: 3, ...options }, () => {}))
    const text = topic('orders', { key: string, value: string })
    const d = driver(strict({ deadLetter: 'orders-dead' }), { partitions: 1 })
    await d.send(text, 'k', 'no json')
    assert.deepEqual(d.read(dead), [{ key: 'k', value: 'no json' }])
    assert.equal(d.logFields[0]!.event, 'streams.dead_lettered')
    assert.match(d.log[0]!, /orders-0 offset 0.* json .*JSON/)
    const message = /not valid json .* { deadLetter: 'orders-dead' }/
    await assert.rejects(driver(strict({})).send(text, 'k', 'no json'), message)
  })

  it('stops without dead-lettering when its state was written with another codec', async () => {
    const words = topic('words', { key: string, value: string })
    const before = app('kept', (t) => {
      t.each('last', words, { state: string }, (word, { state }) => state.set(word))
    })
    const after = app('kept', (t) => {
      const options = { state: json<number>(), attempts: 3, deadLetter: 'words-dead' }
      t.each('last', words, options, (_, { state }) => state.set((state.get() ?? 0) + 1))
    })
    const d = driver(before)
    await d.send(words, 'k', 'plain text')
    await d.upgrade(after)
    await assert.rejects(d.send(words, 'k', 'more'), /store last is not valid json .* a new name/)
  })

  it('skips tombstones, and rejects records without a key', async () => {
    const seen: string[] = []
    const reader = app('reader', (t) => t.each('read', names, {}, (value) => void seen.push(value)))
    const d = driver(reader)
    await d.send(topic('names', { key: string, value: NOTHING }), 'k', null)
    await d.send(names, 'k', 'v')
    assert.deepEqual(seen, ['v'])
    await assert.rejects(d.send(topic('names', { value: string }), null, 'v'), /has no key/)
  })

  it('rejects use of the context after the handler has returned', async () => {
    const errors: unknown[] = []
    const hasty = app('hasty', (t) => {
      t.each('one', names, {}, (value, { key, send }) => {
        void tick()
          .then(() => send(names, key, value))
          .catch((error) => errors.push(error))
      })
    })
    await driver(hasty).send(names, 'k', 'v')
    await tick()
    assert.match(String(errors[0]), /send was used after the handler one returned.*await/)
  })
})

describe('libraries/streams/app', () => {
  const nothing = () => {}

  it('rejects an invalid definition with a clear message', () => {
    const build = (name: string, options: object) => () =>
      app('shop', (t) => t.each(name, names, options, nothing))
    assert.throws(build('a b', {}), /invalid name 'a b'/)
    assert.throws(build('a', { attempts: 0 }), /attempts of a .* not 0/)
    assert.throws(build('a', { concurrency: 1.5 }), /concurrency of a must be/)
    assert.throws(() => app('shop', nothing), /shop has an empty topology/)
    const twice = () =>
      app('shop', (t) => {
        t.each('a', names, {}, nothing)
        t.each('a', orders, {}, nothing)
      })
    assert.throws(twice, /two operators named 'a'/)
    const unkeyed = topic('names', { value: string })
    const state = { state: json<number>() }
    assert.throws(
      () => app('shop', (t) => t.each('a', unkeyed, state, nothing)),
      /names has no key codec/,
    )
    assert.throws(
      () => app('shop', (t) => t.each('a', names, { state: { n: json() } } as never, nothing)),
      /option state of a must be a codec/,
    )
    assert.throws(
      () => app('shop', (t) => t.each('a', names, { emits: json } as never, nothing)),
      /option emits of a must be a codec/,
    )
    assert.throws(
      () => app('shop', (t) => t.each('a', { order: t.stream(names) } as never, state, nothing)),
      /input order of a needs a topic/,
    )
  })

  it('rejects invalid programs at compile time', () => {
    const declare = () => {
      app('shop', (t) => {
        t.each('a', orders, { state: json<number>() }, (order, { state, send, key }) => {
          // @ts-expect-error: no such property
          order.price
          // @ts-expect-error: the state is a number
          state.set('much')
          // @ts-expect-error: vips have numbers
          send(vips, key, { spent: 'much' })
          // @ts-expect-error: keys are strings
          send(vips, 7, { spent: 7 })
        })
        // @ts-expect-error: the handler has no state store
        t.each('b', orders, {}, (_, { state }) => state.set(1))
      })
      // @ts-expect-error: JSON turns a Date into a string
      json<{ at: Date }>()
      // @ts-expect-error: JSON loses the contents of a Map
      json<{ deep: { all: Map<string, number>[] } }>()
      json<{ id: number | bigint }>()
      json<{ maybe?: string; list: readonly number[]; any: unknown; or: 'a' | null }>()
    }
    assert.equal(typeof declare, 'function')
  })
})
