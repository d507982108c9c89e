/**
 * Random programs on topics that other programs have written, with their own partitioners, key
 * encodings and schemas. Each must give the results that the decoded values imply, or else stop
 * with an error whose remedy works.
 */
import assert from 'node:assert/strict'
import { crc32c } from '../../../base/crc32c.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import {
  app,
  type Builder,
  bytes,
  type Codec,
  json,
  type Table,
  topic,
} from '../../../libraries/streams/app.ts'
import { type Driver, driver } from '../../../libraries/streams/testing/driver.ts'

type Key = { readonly region: string; readonly id: number }
type Row = { readonly name: string; readonly tier?: number | undefined }

const KEY_COUNT = 30
const keyOf = (id: number): Key => ({ region: `é${id % 4}`, id })
const inOrder = (_: unknown, { region, id }: Key): Key => ({ region, id })

/** Returns a JSON codec whose schema removes all other fields, as those of zod do. */
function only<T>(...names: (keyof T)[]): Codec<T> {
  const validate = (given: unknown) => {
    return { value: Object.fromEntries(names.map((name) => [name, (given as T)[name]])) as T }
  }
  return json<T>({ '~standard': { version: 1, validate } })
}

const SPELLINGS: Readonly<Record<string, (key: Key) => string>> = {
  JavaScript: (key) => JSON.stringify(key),
  Python: ({ region, id }) => `{"region": "${region.replace('é', '\\u00e9')}", "id": ${id}}`,
  floats: ({ region, id }) => `{"region":"${region}","id":${id}.0}`,
  sorted: ({ region, id }) => JSON.stringify({ id, region }),
}

const PARTITIONERS: Readonly<Record<string, (key: Buffer, count: number) => number>> = {
  murmur2: partitionForKey,
  checksum: (key, count) => (crc32c(key) >>> 0) % count,
  sum: (key, count) => key.reduce((sum, byte) => sum + byte, 0) % count,
}

const FORMS = [
  'lookup',
  'keyBy',
  'global',
  'filter',
  'expire',
  'join',
  'joinBy',
  'handler',
] as const

interface Release {
  readonly form: (typeof FORMS)[number]
  readonly key: Codec<Key>
  readonly row: Codec<Row>
  /** Whether the program follows the advice of the error. */
  readonly isRepartitioned: boolean
}

const out = topic('out', { key: json<number>(), value: json<Row | 'none'>() })

function build(t: Builder, { form, key, row, isRepartitioned }: Release): unknown {
  const people = topic('people', { key, value: row })
  const orders = topic('orders', { key, value: json<number>() })
  const idOf = (_: unknown, { id }: Key) => id
  if (form === 'handler' && !isRepartitioned) {
    return t.each('match', { people, orders }, { state: row }, (one, { key, state, send }) => {
      if (one.from === 'people') state.set(one.value)
      else send(out, key.id, state.get() ?? 'none')
    })
  }
  const found = (_: unknown, one: Row | undefined) => one ?? ('none' as const)
  if (form === 'global') {
    return t
      .stream(orders)
      .leftLookup(t.table('rows', people, { global: true }), found)
      .to(out, idOf)
  }
  const tableOf = <V>(name: string, from: ReturnType<typeof topic<Key, V>>): Table<Key, V> => {
    if (!isRepartitioned) return t.table(name, from)
    return t.table(`${name}-copied`, { ...from, name: `${from.name}-copy` })
  }
  const named = (name: string) => (isRepartitioned ? `${name}-2` : name)
  let rows = tableOf('rows', people)
  if (form === 'join' || form === 'joinBy') {
    const left = tableOf('orders', orders)
    const joined =
      form === 'join'
        ? left.leftJoin(named('j'), rows, found)
        : left.leftJoinBy(named('j'), rows, inOrder, found)
    return joined.updates().to(out, idOf)
  }
  if (form === 'filter') rows = rows.filter(named('some'), () => true)
  if (form === 'expire') rows = rows.expire(named('live'), '1d')
  const stream = t.stream(orders)
  const isKeyed = form === 'keyBy' || isRepartitioned
  return (isKeyed ? stream.keyBy('by-key', inOrder, key) : stream)
    .leftLookup(rows, found)
    .to(out, idOf)
}

/** Runs the second application that the error recommends, and returns the records of the copy. */
async function copied(key: Codec<Key>, write: (d: Driver) => Promise<void>, name: string) {
  const copy = topic(`${name}-copy`, { key, value: bytes })
  const d = driver(
    app('copier', (t) => {
      t.table('rows', topic(name, { key, value: bytes }), { partitioner: 'any' })
        .updates({ every: 'record' })
        .keyBy('by-key', inOrder, key, bytes)
        .to(copy)
    }),
  )
  await write(d)
  return d.read(copy).map((row) => ({ copy, ...row }))
}

/** Returns whether the program had to be repartitioned. */
export async function playForeign(seed: number): Promise<boolean> {
  const random = new SimRandom(`streams foreign ${seed}`)
  const form = FORMS[seed % FORMS.length]!
  const partitions = random.between(1, 3)
  const producerOf = () => ({
    spelling: random.pick(Object.keys(SPELLINGS)),
    partitioner: random.pick(['murmur2', ...Object.keys(PARTITIONERS)]),
  })
  const first = producerOf()
  const producers = { people: first, orders: random.chance(0.3) ? first : producerOf() }
  const key = random.chance(0.3) ? only<Key>('region', 'id') : json<Key>()
  const what = `seed ${seed}: ${form}, ${partitions} partitions, ${JSON.stringify(producers)}`
  const write = async (d: Driver, name: 'people' | 'orders') => {
    for (let id = 0; id < KEY_COUNT; id++) {
      const own = Buffer.from(SPELLINGS[producers[name].spelling]!(keyOf(id)))
      const partition = PARTITIONERS[producers[name].partitioner]!(own, partitions)
      const value = name === 'people' ? { name: `p${id}`, tier: id } : id
      await d.send(topic(name, { key: bytes, value: json<unknown>() }), own, value, { partition })
    }
  }
  const run = async (isRepartitioned: boolean) => {
    const releaseOf = (row: Codec<Row>) =>
      app('shop', (t) => build(t, { form, key, row, isRepartitioned }))
    const after = only<Row>('name', 'tier')
    // What a handler has put in its state has the schema of its release.
    const before = form === 'handler' ? after : only<Row>('name')
    const d = driver(releaseOf(before), { partitions })
    const fill = async (name: 'people' | 'orders') => {
      await write(d, name)
      const rows = isRepartitioned ? await copied(key, (other) => write(other, name), name) : []
      for (const row of rows) await d.send(row.copy, row.key, row.value)
    }
    try {
      await fill('people')
      await d.upgrade(releaseOf(after))
      await fill('orders')
    } catch (error) {
      const isUsual = ({ spelling, partitioner }: typeof first) =>
        partitions === 1
          ? spelling !== 'sorted'
          : spelling === 'JavaScript' && partitioner === 'murmur2'
      const mustMatch = form === 'global' || Object.values(producers).every(isUsual)
      if (!isRepartitioned && !mustMatch && /its key /.test(`${error}`)) return false
      throw new Error(`${what}: ${error}`, { cause: error })
    }
    const results = new Map(d.read(out).map(({ key, value }) => [key, value]))
    for (let id = 0; id < KEY_COUNT; id++) {
      assert.deepEqual(results.get(id), { name: `p${id}`, tier: id }, `${what} has another row`)
    }
    return true
  }
  if (await run(false)) return false
  await run(true)
  return true
}
