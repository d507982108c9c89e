/** Tests an application whose topics and state have the codecs of `odradek/schemas`. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { until } from '../../base/testing/until.ts'
import { type Client, connect } from '../../libraries/client/client.ts'
import { HEADER_NAMES, ID_FRAME_BYTES } from '../../libraries/schemas/framing.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { idFrame } from '../../libraries/schemas/testing/frames.ts'
import { app, bytes, type Codec, string, type Topic, topic } from '../../libraries/streams/app.ts'
import { driver } from '../../libraries/streams/testing/driver.ts'
import { startCluster } from '../../testing/start-cluster.ts'

interface Amount {
  readonly n: number
  readonly note?: string
}

const NOTE = { name: 'note', type: 'string', default: '' }
const amounts = (name: string, value: Codec<Amount>) => topic(name, { key: string, value })
const raw = (name: string) => topic(name, { key: string, value: bytes })
const plus = (a: Amount, b: Amount | undefined) => ({ ...a, n: a.n + (b?.n ?? 0) })

/** Each call has loaded no schema but its own. */
function codecOf(url: string, ...more: object[]): Promise<Codec<Amount>> {
  const schema = { type: 'record', name: 'Amount', fields: [{ name: 'n', type: 'int' }, ...more] }
  return avro(schemaRegistry({ url }), { subject: 'orders-value', schema, register: true })
}

const shop = (codec: Codec<Amount>) =>
  app('shop', (t) => {
    const orders = t.stream(amounts('orders', codec), { deadLetter: 'dead' })
    const sums = orders.keyBy('by-key', (_, key) => key, string).reduce('sums', plus)
    sums.updates({ every: 'record' }).to(amounts('sums', codec))
    orders
      .leftLookup(t.table('fees', amounts('fees', codec)), plus)
      .leftLookup(t.table('taxes', amounts('taxes', codec), { global: true }), plus)
      .to(amounts('prices', codec))
    t.each(
      'totals',
      amounts('orders', codec),
      { state: codec, deadLetter: 'dead' },
      (order, context) => {
        context.state.set(plus(order, context.state.get()))
        context.send(amounts('totals', codec), context.key, context.state.get()!)
      },
    )
    return { sums, unused: t.table('unused', amounts('unused', codec)) }
  })

async function valuesOf<V>(client: Client, from: Topic<string, V>): Promise<(V | null)[]> {
  const values: (V | null)[] = []
  for await (const { value } of client.read(from, { until: 'latest' })) values.push(value)
  return values
}

/** Returns a record whose schema is named by a header. */
function withHeader(codec: Codec<Amount>, n: number) {
  const framed = Buffer.from(codec.encode({ n }))
  const headers = { [HEADER_NAMES.value]: framed.subarray(0, ID_FRAME_BYTES) }
  return { key: 'k', value: framed.subarray(ID_FRAME_BYTES), headers }
}

describe('a stream application with schema codecs', () => {
  it('reads old records and state, and waits during an outage of the registry', async () => {
    await using cluster = await startCluster({ nodes: 1 })
    await using registry = await startCluster({ nodes: 1, schemaRegistry: true })
    const url = registry.schemaRegistryUrl
    await using client = await connect({ brokers: cluster.brokers, log: () => {} })
    const state = await mkdtemp(`${tmpdir()}/odradek-schemas-`)
    await using _ = { [Symbol.asyncDispose]: () => rm(state, { recursive: true }) }
    let waitCount = 0
    const log = (_: string, { event }: { event: string }) => {
      if (event === 'streams.codec_waiting') waitCount++
    }
    const options = { brokers: cluster.bootstrap, log, handleSignals: false }
    const outputs = ['sums', 'prices', 'totals']
    await client.admin.createTopics(['orders', 'fees', 'dead', ...outputs], {
      partitions: 1,
    })
    await client.admin.createTopics(['unused', 'taxes'], {
      partitions: 1,
      configs: { 'cleanup.policy': 'compact' },
    })
    const [first, second] = [await codecOf(url), await codecOf(url, NOTE)]
    const results = async (count: number) => {
      const read = () => Promise.all(outputs.map((name) => valuesOf(client, amounts(name, second))))
      await until('the results', async () => (await read()).every(({ length }) => length >= count))
      return (await read()).map((values) => values.map((one) => one!.n))
    }
    const duringOutage = async (write: () => Promise<unknown>) => {
      const before = waitCount
      await registry.nodes[0]!.kill()
      await write()
      await until('the outage to be logged', () => waitCount > before)
      await registry.nodes[0]!.start()
    }

    await client.send(raw('fees'), withHeader(first, 10))
    await client.send(raw('unused'), withHeader(first, 7))
    await client.send(amounts('taxes', second), { key: 'k', value: { n: 100, note: '' } })
    await client.send(raw('orders'), withHeader(first, 1))
    await using old = await shop(first).start({ ...options, state: `${state}/old` })
    await results(1)
    await old.close()
    await client.send(amounts('taxes', second), { key: 'k', value: { n: 200, note: '' } })

    const third = await codecOf(url, NOTE, { name: 'more', type: 'int', default: 0 })
    await using running = await shop(await codecOf(url, NOTE)).start({
      ...options,
      state: `${state}/new`,
    })
    assert.deepEqual(await running.stores.unused.get('k'), { n: 7, note: '' })
    await duringOutage(async () => {
      await client.send(raw('orders'), { key: 'k', value: idFrame(99) })
      await client.send(amounts('orders', third), { key: 'k', value: { n: 2, note: 'new' } })
    })
    assert.deepEqual(await results(2), [
      [1, 3],
      [111, 212],
      [1, 3],
    ])
    assert.deepEqual(await valuesOf(client, raw('dead')), [idFrame(99), idFrame(99)])
  }).timeout(60_000)

  it('redoes its work when it meets the state of an earlier schema', async () => {
    await using registry = await startCluster({ nodes: 1, schemaRegistry: true })
    const url = registry.schemaRegistryUrl
    const [first, second] = [await codecOf(url), await codecOf(url, NOTE)]
    const d = driver(shop(first))
    await d.send(amounts('fees', first), 'k', { n: 10 })
    await d.send(amounts('orders', first), 'k', { n: 1 })
    await d.upgrade(shop(second))
    await registry.nodes[0]!.kill()
    const sent = d.send(amounts('orders', second), 'k', { n: 2, note: '' })
    await until('the outage to be logged', () =>
      d.logFields.some(({ event }) => event === 'streams.codec_waiting'),
    )
    await registry.nodes[0]!.start()
    await sent
    const found = ['sums', 'prices', 'totals'].map((name) =>
      d.read(amounts(name, second)).map(({ value }) => value.n),
    )
    assert.deepEqual(found, [
      [1, 3],
      [11, 12],
      [1, 3],
    ])
    assert.deepEqual(d.read(raw('dead')), [])
  }).timeout(60_000)
})
