/** Tests the codecs against a real registry, as its subjects and permissions change. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { until } from '../../base/testing/until.ts'
import { type ApiCluster, startApiCluster } from '../../http/testing/api-cluster.ts'
import { bytes, type Client, connect, topic } from '../../libraries/client/client.ts'
import { type Codec, whenReady } from '../../libraries/client/topics/codec.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { Catalog } from '../../libraries/schemas/catalog.ts'
import { codecOf } from '../../libraries/schemas/codecs.ts'
import type { ParsedSchema } from '../../libraries/schemas/formats.ts'
import { PARTS } from '../../libraries/schemas/framing.ts'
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
import { idFrame } from '../../libraries/schemas/testing/frames.ts'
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
  const events: string[] = []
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
    cluster = await startApiCluster(
      1,
      {
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:admin;User:ANONYMOUS',
        'sasl.first.users': ['admin', 'ann']
          .map((name) => `SCRAM-SHA-512=[name=${name},password=${name}-secret]`)
          .join(),
      },
      { hasSaslListener: true },
    )
    client = await connect({ brokers: brokers(), log: (_, { event }) => void events.push(event) })
    admin = new RestClient(httpTransport({ urls: [urlOf('admin')], timeoutMs: 20_000 }))
  })
  after(async () => {
    await client.close()
    await cluster.stop()
  })

  /** Encodes a key as a new `odradek produce --schema` does. */
  const keyOf = (name: string, json: unknown) =>
    new TopicJson(new Catalog(admin), name, 'key').encode(json)

  it('requires a version, and reads a reused name from the field of that version', async () => {
    const sale = (fields: string) => `syntax = "proto3"; message Sale { ${fields} }`
    await register('sales-value', sale('int32 price = 1;'))
    await register('sales-value', sale('int32 net = 1; int32 price = 2;'))
    const subject = 'sales-value'
    for (const create of [avro, protobuf, jsonSchema]) {
      // @ts-expect-error
      await assert.rejects(create(registryOf(), { subject }), /\{ schema \}.*\{ version \}/)
    }
    const start = (version: number) => protobuf<object>(registryOf(), { subject, version })
    const written = (await start(2)).encode({ net: 100, price: 120 })
    assert.deepEqual(await read(await start(2), written), { net: 100, price: 120 })
    assert.deepEqual(await read(await start(1), written), { price: 100 })
  })

  it('takes a JSON Schema whose bound is a bigint', async () => {
    const maximum = 2n ** 63n - 1n
    const options = { subject: 'ids-value', schema: { maximum }, register: true }
    const codec = await jsonSchema<bigint>(registryOf(), options)
    assert.equal(await read(codec, codec.encode(maximum)), maximum)
    assert.throws(() => codec.encode(maximum + 1n), /greater than 9223372036854775807/)
  })

  it('reads in the form of its own version, also after later and deleted ones', async () => {
    const [card, bank] = [record('Card', ID), record('Bank', ID)]
    const order = (...type: unknown[]) => record('Order', { name: 'payment', type })
    const start = (version: number) =>
      avro<object>(registryOf(), { topic: 'orders', isKey: true, version })
    await register('orders-key', order('null', card))
    const key = (await start(1)).encode({ payment: { id: 1 } })
    await register('orders-key', order('null', card, bank))
    assert.deepEqual(await read(await start(2), key), { payment: { Card: { id: 1 } } })
    await admin.call('DELETE', '/subjects/orders-key/versions/1')
    assert.deepEqual(await read(await start(1), key), { payment: { id: 1 } })
    assert.deepEqual((await start(1)).encode({ payment: { id: 1 } }), key)
    assert.deepEqual(await keyOf('orders', { payment: { id: 1 } }), key)
    await admin.call('PUT', '/config/orders-key', { compatibility: 'NONE' })
    await register('orders-key', record('Other', ID))
    await assert.rejects(read(await start(3), key), /cannot be read as record Other/)
  })

  it('produces keys with a deleted version only while the latest one follows it', async () => {
    const withRegion = record('K', ID, { name: 'region', type: 'string', default: '' })
    await register('gaps-key', record('K', ID))
    const before = await keyOf('gaps', { id: 1 })
    await register('gaps-key', withRegion)
    await admin.call('DELETE', '/subjects/gaps-key/versions/1')
    assert.deepEqual(await keyOf('gaps', { id: 1 }), before)
    await admin.call('DELETE', '/subjects/gaps-key')
    const { id } = await register('gaps-key', withRegion)
    assert.equal((await keyOf('gaps', { id: 1 }))!.readInt32BE(1), id)
    await assert.rejects(keyOf('gaps', { '@schemaId': 99_999 }), /not a schema of this topic/)
  })

  it('produces the same key after a deleted version is registered again', async () => {
    const first = record('K', ID)
    await register('back-key', first)
    const before = await keyOf('back', { id: 1 })
    await register('back-key', record('K', ID, { name: 'region', type: 'string', default: '' }))
    await admin.call('DELETE', '/subjects/back-key/versions/1')
    await register('back-key', first)
    assert.deepEqual(await keyOf('back', { id: 1 }), before)
  })

  it('produces keys with the version that was the latest at an import', async () => {
    const schemaOf = (...more: object[]) =>
      record('K', ID, ...more.map((one) => ({ type: 'int', default: 0, ...one })))
    await admin.call('PUT', '/mode/old-key', { mode: 'IMPORT' })
    await register('old-key', schemaOf(), { id: 100 })
    await register('old-key', schemaOf({ name: 'a' }), { id: 101 })
    await admin.call('DELETE', '/mode/old-key')
    await register('old-key', schemaOf({ name: 'a' }, { name: 'b' }))
    assert.deepEqual(await keyOf('old', { id: 1 }), Buffer.concat([idFrame(101), Buffer.of(2, 0)]))
  })

  it('produces what it shows as the same key and the same data, with any version', async () => {
    const catalog = new Catalog(admin)
    for (const format of ['AVRO', 'PROTOBUF'] as const) {
      const samples = await fc.sample(chains(format), { numRuns: 3 })
      for (const [at, chain] of samples.entries()) {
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
            const bytes = serialize({ id, schema }, chain[version]!.values[0], options)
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

  it('keeps a consumer waiting while the registry rejects it for a moment', async () => {
    await client.admin.createTopics(['late'], { partitions: 1 })
    await allow('late')
    await register('late-value', record('R', ID))
    const value = await avro<object>(registryOf('ann'), { subject: 'late-value', version: 1 })
    await register('extras-value', record('Extra'))
    const references = [{ name: 'Extra', subject: 'extras-value', version: 1 }]
    const extra = { name: 'extra', type: ['null', 'Extra'], default: null }
    await register('late-value', record('R', ID, extra), { references })
    const writer = await avro<object>(registryOf(), { subject: 'late-value', version: 2 })
    await client.send(topic('late', { value: writer }), { value: { id: 1 } })
    const seen: unknown[] = []
    await using _consumer = await client.consume(
      topic('late', { value }),
      { group: 'late', from: 'earliest' },
      (one) => void seen.push(one.value),
    )
    await until('the rejection is logged', () => events.includes('client.codec_waiting'))
    await allow('extras')
    await until('the record is handled', () => seen.length > 0)
    assert.deepEqual(seen, [{ id: 1 }])
  })

  it('stops a consumer that may not read an import, and skips only a foreign record', async () => {
    await client.admin.createTopics(['hers', 'dead', 'out'], { partitions: 1 })
    await allow('hers')
    await register('hers-value', record('R', ID))
    // This codec retries a rejection for 1.5 seconds instead of a minute.
    const transport = httpTransport({ urls: [urlOf('ann')], timeoutMs: 10_000 })
    const catalog = new Catalog(new RestClient(transport), 1500)
    const member = await codecOf('AVRO', catalog, { subject: 'hers-value', version: 1 })
    const value = member.codec as Codec<object>
    const secret = await register('secret', record('Secret'))
    await assert.rejects(read(value, idFrame(secret.id)), /is not a version of hers-value/)
    const references = [{ name: 'Secret', subject: 'secret', version: 1 }]
    await register(
      'hers-value',
      record('R', ID, { name: 's', type: ['null', 'Secret'], default: null }),
      { references },
    )
    const writer = await avro<object>(registryOf(), { subject: 'hers-value', version: 2 })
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
