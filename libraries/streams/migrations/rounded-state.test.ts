/** Upgrades programs whose state was built with rounded 64-bit integers, as 0.7.0 built it. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { app, type Codec, json, string, topic, tumbling } from '../app.ts'
import { driver } from '../testing/driver.ts'

interface Row {
  readonly id: bigint
  readonly ns: bigint
  readonly text: string
}
type Builder = Parameters<Parameters<typeof app>[1]>[0]
type Program = (t: Builder, input: ReturnType<typeof inputOf>) => unknown

const rounding: Codec<Row> = { ...json<Row>(), name: 'rounding', decode: (b) => JSON.parse(`${b}`) }
const inputOf = (value: Codec<Row>) => topic('in', { key: string, value })
const out = topic('out', { key: string, value: json<unknown>() })
const raw = (name: string) => topic(name, { key: string, value: string })
const withId = (ids: readonly bigint[], { id }: Row) => (ids.includes(id) ? ids : [...ids, id])
const IDS = { init: (): readonly bigint[] => [], add: withId }

/** Programs whose state has the ID in a key, where it is no longer found. */
const STOPPING: Record<string, Program> = {
  distinct: (t, input) => t.stream(input).distinct('n', { by: ({ id }) => id }),
  countDistinct: (t, input) => t.stream(input).countDistinct('n', ({ id }) => id),
  'a JSON key': (t, input) =>
    t
      .stream(input)
      .keyBy('by', ({ id }) => ({ id }), json())
      .count('n'),
  'a text key beside an exact ID': (t, input) =>
    t
      .stream(input)
      .keyBy('by', ({ id, text }) => `${text}:u${id}`, string)
      .count('n'),
  'a window': (t, input) =>
    t
      .stream(input)
      .keyBy('by', ({ id }) => id, json())
      .window(tumbling('1h', { grace: 0 }))
      .count('n'),
  groupBy: (t, input) =>
    t
      .table('rows', input)
      .groupBy('by', ({ id }) => `${id}`, string)
      .count('n'),
  'property names with a prefix': (t, input) =>
    t.each('n', input, { state: json<object>() }, ({ id }, { state }) => {
      state.set({ ...state.get(), [`u${id}`]: true })
    }),
  'a string beside an exact ID': (t, input) =>
    t.each('n', input, { state: json<object>() }, ({ id, text }, { state }) => {
      state.set({ last: `${id}`, text })
    }),
  'a list of strings': (t, input) =>
    t.each('n', input, { state: json<string[]>() }, ({ id }, { state }) => {
      state.set([...(state.get() ?? []), `${id}`])
    }),
  'property names': (t, input) =>
    t.each('n', input, { state: json<object>() }, ({ id }, { state }) => {
      state.set({ ...state.get(), [`${id}`]: true })
    }),
}

/** Programs that write how many IDs, or records, they have seen of a key. */
const CONTINUING: Record<string, readonly [Program, isOfIds: boolean]> = {
  'IDs in the state of a handler': [
    (t, input) =>
      t.each('n', input, { state: json<readonly bigint[]>() }, (row, { key, state, send }) => {
        state.set(withId(state.get() ?? [], row))
        send(out, key, state.get()!.length)
      }),
    true,
  ],
  'IDs in an aggregate': [
    (t, input) =>
      t
        .stream(input)
        .aggregate('n', IDS)
        .updates()
        .map((ids) => ids?.length)
        .to(out),
    true,
  ],
  'IDs in a window': [
    (t, input) =>
      t
        .stream(input)
        .window(tumbling('1h', { grace: 0 }))
        .aggregate('n', IDS)
        .updates()
        .map((ids) => ids?.length)
        .to(out, () => 'k'),
    true,
  ],
  'IDs that are strings': [
    (t, input) =>
      t
        .stream(input)
        .countDistinct('n', ({ text }) => text)
        .updates()
        .to(out),
    true,
  ],
  'strings in state': [
    (t, input) =>
      t.each('n', input, { state: json<string[]>() }, ({ text }, { key, state, send }) => {
        state.set([...new Set([...(state.get() ?? []), text])])
        send(out, key, state.get()!.length)
      }),
    true,
  ],
  'nanoseconds in state': [
    (t, input) =>
      t.each('n', input, { state: json<number[]>() }, ({ ns }, { key, state, send }) => {
        const times = state.get() ?? []
        assert.ok(times.every((one) => typeof one === 'number'))
        state.set([...times, Number(ns)])
        send(out, key, times.length + 1)
      }),
    false,
  ],
}

async function upgraded(seed: number, program: Program, accept: string[] = []) {
  const random = new SimRandom(`rounded ${seed}`)
  const ids = [10n ** 18n, 2n ** 53n + 2n, -(2n ** 62n), 2n ** 63n].map((from, at) => {
    return from + BigInt(at * random.below(2 ** 30))
  })
  let ns = 1_799_000_000_000_000_000n
  const appOf = (codec: Codec<Row>) => app('shop', (t) => void program(t, inputOf(codec)))
  const d = driver(appOf(rounding), { partitions: 1 })
  const send = async (chosen: readonly bigint[]) => {
    for (const id of chosen) {
      ns += 1_000_001n
      await d.send(raw('in'), 'k1', `{"id":${id},"ns":${ns},"text":"${id}"}`)
    }
  }
  await send(ids)
  await d.upgrade(appOf(json<Row>()), { accept })
  await send(ids.slice(0, 2))
  await d.restart()
  await send([...ids, 77n ** 10n])
  return d
}

describe('libraries/streams/migrations: rounded integers', () => {
  for (const seed of seeds(shortOrLong(2, 30))) {
    for (const [name, program] of Object.entries(STOPPING)) {
      it(`stops for ${name}, with seed ${seed}`, async () => {
        await assert.rejects(upgraded(seed, program), {
          code: 'conflict',
          message: /new (application )?name/,
        })
      })
    }
    for (const [name, [program, isOfIds]] of Object.entries(CONTINUING)) {
      it(`continues with ${name}, with seed ${seed}`, async () => {
        const d = await upgraded(seed, program)
        assert.equal(d.read(out).at(-1)!.value, isOfIds ? 5 : 11)
      })
    }
  }

  it('continues with the state that the program accepts', async () => {
    await upgraded(1, STOPPING['distinct']!, ['n'])
  })
})
