/** Tests the codecs against a real registry, as its subjects and permissions change. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { type ApiCluster, startApiCluster } from '../../http/testing/api-cluster.ts'
import { bytes, type Client, connect, topic } from '../../libraries/client/client.ts'
import { type Codec, whenReady } from '../../libraries/client/topics/codec.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { Catalog } from '../../libraries/schemas/catalog.ts'
import { codecOf } from '../../libraries/schemas/codecs.ts'
import type { ParsedSchema } from '../../libraries/schemas/formats.ts'
import { idFrame, PARTS } from '../../libraries/schemas/framing.ts'
import { serialize } from '../../libraries/schemas/history.ts'
import { httpTransport } from '../../libraries/schemas/http-transport.ts'
import { parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import {
  anyOf,
  avro,
  jsonSchema,
  protobuf,
  schemaRegistry,
} from '../../libraries/schemas/schemas.ts'
import { chains } from '../../libraries/schemas/testing/chains.ts'
import { TopicJson } from '../../libraries/schemas/topic-json.ts'
import { app, string } from '../../libraries/streams/app.ts'

const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })
const ID = { name: 'id', type: 'int' }

async function read<T>(codec: Codec<T>, data: Uint8Array): Promise<T> {
  return (await whenReady(
    () => codec.decode(Buffer.from(data)),
    () => true,
    assert.fail,
  ))!.value
}

describe('odradek/schemas: versions, types and permissions', () => {
  let cluster: ApiCluster
  let client: Client
  let admin: RestClient
  let state: string
  before(() => {
    state = mkdtempSync(join(tmpdir(), 'odradek-'))
  })
  after(() => rmSync(state, { recursive: true, force: true }))
  const brokers = () => `127.0.0.1:${cluster.nodes[0]!.node.endpoints[0]!.port}`
  const urlOf = (user: string) =>
    cluster.nodes[0]!.registryUrl.replace('//', `//${user}:${user}-secret@`)
  const registryOf = (user = 'admin') => schemaRegistry({ url: urlOf(user) })
  const register = (subject: string, schema: object | string, more = {}) =>
    admin.register(
      subject,
      typeof schema === 'string'
        ? { schemaType: 'PROTOBUF', schema }
        : { schema: JSON.stringify(schema), ...more },
    )
  const allow = (name: string) =>
    client.admin.createAcls([
      { principal: 'User:ann', operation: 'write', resource: 'topic', name },
    ])
  before(async () => {
    cluster = await startApiCluster(1, {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin;User:ANONYMOUS',
      'sasl.first.users': ['admin', 'ann']
        .map((name) => `SCRAM-SHA-512=[name=${name},password=${name}-secret]`)
        .join(),
      'http.login': 'true',
    })
    client = await connect({ brokers: brokers(), log() {} })
    admin = new RestClient(httpTransport({ urls: [urlOf('admin')], timeoutMs: 20_000 }))
  })
  after(async () => {
    await client.close()
    await cluster.stop()
  })

  it('reads and writes the same after a restart, until a version is incompatible', async () => {
    const [card, bank] = [record('Card', ID), record('Bank', ID)]
    const order = (...type: unknown[]) => record('Order', { name: 'payment', type })
    const start = (more = {}) =>
      avro<object>(registryOf(), { topic: 'orders', isKey: true, ...more })
    await register('orders-key', order('null', card))
    const key = (await start()).encode({ payment: { id: 1 } })
    await register('orders-key', order('null', card, bank))
    assert.deepEqual(await read(await start(), key), { payment: { id: 1 } })
    assert.deepEqual((await start()).encode({ payment: { id: 1 } }), key)
    assert.deepEqual(await read(await start({ version: 2 }), key), { payment: { Card: { id: 1 } } })
    await admin.call('DELETE', '/subjects/orders-key/versions/1')
    const warned = once(process, 'warning')
    assert.deepEqual((await start()).encode({ payment: { id: 1 } }), key)
    assert.match((await warned)[0].message, /earlier form of Order\.payment and schema ID 1/)
    await admin.call('PUT', '/config/orders-key', { compatibility: 'NONE' })
    await register('orders-key', record('Other', ID))
    await assert.rejects(read(await start(), key), /cannot be read as record Other/)

    const old = 'message Old { optional int32 id = 1; }'
    await register('p-value', old)
    const written = (await protobuf(registryOf(), { subject: 'p-value' })).encode({ id: 1 })
    await register('p-value', `message New {} ${old}`)
    assert.deepEqual(await read(await protobuf(registryOf(), { subject: 'p-value' }), written), {
      id: 1,
    })
  })

  it('keeps the forms of a deleted version only for the versions that followed it', async () => {
    const [card, bank] = [record('Card', ID), record('Bank', ID)]
    const order = (...type: unknown[]) =>
      record('O', { name: 'p', type: ['null', ...type], default: null })
    const start = () => avro<object>(registryOf(), { subject: 'gaps-value' })
    for (const schema of [record('O'), order(card), order(card, bank)])
      await register('gaps-value', schema)
    const written = (await start()).encode({ p: { id: 1 } })
    await admin.call('DELETE', '/subjects/gaps-value/versions/2')
    assert.deepEqual(await read(await start(), written), { p: { id: 1 } })
    await admin.call('DELETE', '/subjects/gaps-value')
    await register('gaps-value', order(bank, card))
    assert.deepEqual(await read(await start(), written), { p: { Card: { id: 1 } } })
    const json = new TopicJson(new Catalog(admin), 'gaps', 'value')
    await assert.rejects(json.encode({ '@schemaId': 99_999 }), /not a schema of this topic/)
  })

  it('writes the same key after a deleted version is registered again', async () => {
    const first = record('K', ID)
    const key = async () => (await avro(registryOf(), { subject: 'back-key' })).encode({ id: 1 })
    await register('back-key', first)
    const before = await key()
    await register('back-key', record('K', ID, { name: 'region', type: 'string', default: '' }))
    await admin.call('DELETE', '/subjects/back-key/versions/1')
    await register('back-key', first)
    assert.deepEqual(await key(), before)
  })

  it('starts with the version that programs used before an import', async () => {
    const keyOf = (...more: object[]) =>
      record('K', ID, ...more.map((one) => ({ type: 'int', default: 0, ...one })))
    await admin.call('PUT', '/mode/old-key', { mode: 'IMPORT' })
    await register('old-key', keyOf(), { id: 100 })
    await register('old-key', keyOf({ name: 'a' }), { id: 101 })
    await admin.call('DELETE', '/mode/old-key')
    await register('old-key', keyOf({ name: 'a' }, { name: 'b' }))
    const codec = await avro(registryOf(), { subject: 'old-key' })
    assert.deepEqual(codec.encode({ id: 1 }), Buffer.concat([idFrame(101), Buffer.of(2, 0)]))
  })

  it('produces what it shows as the same key and the same data, with any version', async () => {
    const catalog = new Catalog(admin)
    for (const format of ['AVRO', 'PROTOBUF'] as const) {
      for (const [at, chain] of fc.sample(chains(format), { numRuns: 3 }).entries()) {
        for (const part of PARTS) {
          const subject = `${format}${at}-${part}`
          await admin.call('PUT', `/config/${subject}`, { compatibility: 'NONE' })
          const ids = []
          for (const { text } of chain)
            ids.push((await admin.register(subject, { schemaType: format, schema: text })).id)
          const json = new TopicJson(catalog, `${format}${at}`, part)
          for (const [version, id] of ids.entries()) {
            const schema = (await catalog.schema(id))!
            const options = { style: 'json', message: 'Order' } as const
            const bytes = serialize([{ id, schema }], part, chain[version]!.values[0], options)
            const again = (await json.encode(
              parseJson(printJson((await json.find(bytes, []))!.decode().data)),
            ))!
            if (part === 'key') assert.deepEqual(again, bytes)
            const writer = (await catalog.schema(again.readInt32BE(1)))!
            const valueIn = (data: Buffer, from: ParsedSchema) =>
              writer.decode(data.subarray(5), from, { ...options, style: 'native' })
            assert.deepEqual(valueIn(again, writer), valueIn(bytes, schema))
          }
        }
      }
    }
  })

  it('has several types in a topic, whose subjects it validates and authorizes', async () => {
    const strategy = 'TopicRecordNameStrategy'
    const configs = {
      'confluent.value.schema.validation': 'true',
      'confluent.value.subject.name.strategy': `io.confluent.kafka.serializers.subject.${strategy}`,
    }
    await client.admin.createTopics(['events'], { partitions: 1, configs })
    await Promise.all([allow('events'), allow('plain')])
    const options = { topic: 'events', strategy, register: true } as const
    const proto = 'package shop; message Other {} message Deleted { optional int32 id = 1; }'
    const create = async (registry = registryOf('ann')) =>
      anyOf({
        created: await avro<{ id: number }>(registry, {
          ...options,
          schema: record('shop.Created', ID),
        }),
        deleted: await protobuf<{ id: number }>(registry, {
          ...options,
          schema: proto,
          message: 'Deleted',
        }),
        moved: await jsonSchema<{ id: number }>(registry, {
          ...options,
          schema: { title: 'Moved' },
        }),
      })
    const events = topic('events', { value: await create() })
    const sent = (['created', 'deleted', 'moved'] as const).map((type) => ({
      type,
      value: { id: 1 },
    }))
    await client.send(
      events,
      sent.map((value) => ({ value })),
    )
    const newer = record('shop.Created', ID, { name: 'n', type: 'int', default: 0 })
    const later = await avro(registryOf('ann'), { ...options, schema: newer })
    await client.send(topic('events', { value: later }), { value: { id: 1, n: 2 } })
    const seen = []
    for await (const { value } of client.read(events, { until: 'latest' })) seen.push(value)
    assert.deepEqual(seen, [...sent, sent[0]])

    for (const subject of ['events-value', 'events-shop.Misnamed', 'shop.Foreign']) {
      const { id } = await register(subject, record('shop.Foreign'))
      await assert.rejects(
        client.send(topic('events', { value: bytes }), { value: idFrame(id) }),
        /not a version/,
      )
    }
    const denied = avro(registryOf('ann'), { ...options, topic: 'plain', schema: newer })
    await assert.rejects(denied, { code: 40301, message: /subject\.name\.strategy/ })
  })

  it('stops a consumer that may not read an import, and skips only a foreign record', async () => {
    await client.admin.createTopics(['hers', 'dead', 'out'], { partitions: 1 })
    await allow('hers')
    await register('hers-value', record('R', ID))
    // This codec retries a rejection for 1.5 seconds instead of a minute.
    const transport = httpTransport({ urls: [urlOf('ann')], timeoutMs: 10_000 })
    const catalog = new Catalog(new RestClient(transport), 1500)
    const value = (await codecOf('AVRO', catalog, { subject: 'hers-value' })).codec as Codec<object>
    const secret = await register('secret', record('Secret'))
    await assert.rejects(read(value, idFrame(secret.id)), /is not a version of hers-value/)
    const references = [{ name: 'Secret', subject: 'secret', version: 1 }]
    await register(
      'hers-value',
      record('R', ID, { name: 's', type: ['null', 'Secret'], default: null }),
      { references },
    )
    const writer = await avro<object>(registryOf(), { subject: 'hers-value' })
    await client.send(topic('hers', { value: writer }), { value: { id: 1 } })
    await queue('jobs', writer, client).add({ id: 1 })
    const hers = topic('hers', { key: string, value })
    const copy = app(
      'copy',
      (t) => void t.stream(hers, { deadLetter: 'dead' }).to(topic('out', { key: string, value })),
    )
    const starts = [
      () => client.consume(hers, { group: 'g', from: 'earliest', deadLetter: 'dead' }, () => {}),
      () => queue('jobs', value, client).work({}, () => {}),
      () => copy.start({ brokers: brokers(), log() {}, handleSignals: false, state }),
    ]
    for (const start of starts) {
      await assert.rejects(async () => {
        const started = await start()
        await ('done' in started ? started.done : started.finished)
      }, /Subject secret needs the Describe permission/)
    }
    for await (const _ of client.read(topic('dead', { value: bytes }), { until: 'latest' }))
      assert.fail('a good record was dead-lettered')
  })
})
