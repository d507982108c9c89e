/** Sends 64-bit IDs, as a Java producer writes them, through each operator that keeps state. */
import assert from 'node:assert/strict'
import { app, json, string, topic } from '../app.ts'
import { driver } from '../testing/driver.ts'

interface Order {
  readonly id: bigint
}

const orders = topic('orders', { key: string, value: json<Order>() })
const out = topic('out', { key: json<unknown>(), value: json<unknown>() })
const raw = (name: string) => topic(name, { key: string, value: string })
// The first ID is also the text of a number.
const IDS = Array.from({ length: 5 }, (_, at) => 10n ** 18n + BigInt(at))

/** Sends each ID twice with a restart after each record, and returns the output as text. */
async function run(define: Parameters<typeof app>[1]): Promise<string[]> {
  const d = driver(app('shop', define))
  for (const id of [...IDS, ...IDS]) {
    await d.send(raw('orders'), 'k', `{"id": ${id}}`)
    await d.restart()
  }
  assert.deepEqual(d.log, [])
  return d.read(raw('out')).map(({ key, value }) => `${key} ${value}`)
}

describe('64-bit integers in JSON', () => {
  it('are distinct', async () => {
    const seen = await run((t) => {
      t.stream(orders)
        .distinct('seen', { by: ({ id }) => id })
        .to(out)
    })
    assert.deepEqual(
      seen,
      IDS.map((id) => `"k" {"id":${id}}`),
    )
  })

  it('are keys, and stay bigints in a repartition topic', async () => {
    const counts = await run((t) => {
      const byId = t.stream(orders).keyBy('by-id', ({ id }) => id, json<bigint>())
      byId
        .filter(({ id }) => typeof id === 'bigint')
        .count('n')
        .updates()
        .to(out)
    })
    assert.deepEqual(
      counts,
      [1, 2].flatMap((count) => IDS.map((id) => `${id} ${count}`)),
    )
  })

  it('stay bigints in the state of an aggregation and of a handler, however small', async () => {
    const add = (sum: bigint, { id }: Order) => sum + id - IDS[0]!
    const sums = await run((t) => {
      t.stream(orders)
        .aggregate('sum', { init: () => 0n, add })
        .updates()
        .to(out)
    })
    const handled = await run((t) => {
      t.each('sum', orders, { state: json<bigint>() }, (order, { key, state, send }) => {
        state.set(add(state.get() ?? 0n, order))
        send(out, key, state.get())
      })
    })
    assert.deepEqual([sums.at(-1), handled.at(-1)], ['"k" 20', '"k" 20'])
  })

  it('stay bigints in the rows of a table', async () => {
    const sums = await run((t) => {
      const sum = {
        init: () => 0n,
        add: (all: bigint, { id }: Order) => all + id,
        subtract: (all: bigint, { id }: Order) => all - id,
      }
      const all = t.table('rows', orders).groupBy('all', () => 'k', string)
      all.aggregate('sum', sum).updates().to(out)
    })
    assert.deepEqual(
      sums,
      [...IDS, ...IDS].map((id) => `"k" ${id}`),
    )
  })

  it('are scores', async () => {
    const best = await run((t) => {
      t.stream(orders)
        .top('best', 1, ({ id }) => id)
        .updates()
        .to(out)
    })
    assert.equal(best.at(-1), `"k" [{"id":${IDS.at(-1)}}]`)
  })

  it('fail the record whose result is a Set in state, or NaN in the output', async () => {
    const add = (ids: Set<bigint>, { id }: Order) => ids.add(id)
    const sum = { init: () => new Set<bigint>(), add } as never
    await assert.rejects(
      run((t) => void t.stream(orders).aggregate('ids', sum)),
      /the Set/,
    )
    await assert.rejects(
      run((t) =>
        t
          .stream(orders)
          .map(() => Number.NaN)
          .to(out),
      ),
      /NaN/,
    )
  })
})
