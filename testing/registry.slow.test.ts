import assert from 'node:assert/strict'
import { type ApiCluster, startApiCluster } from '../http/testing/api-cluster.ts'
import { bytes, connect, topic } from '../libraries/client/client.ts'
import { httpTransport } from '../libraries/schemas/http-transport.ts'
import { RestClient } from '../libraries/schemas/rest-client.ts'
import type { VersionBody } from '../libraries/schemas/rest-types.ts'
import { idFrame } from '../libraries/schemas/testing/frames.ts'
import { startCluster, type TestCluster } from './start-cluster.ts'

const clientOf = (url: string) => new RestClient(httpTransport({ urls: [url], timeoutMs: 20_000 }))
const record = (name: string, ...fields: object[]) => ({
  schema: JSON.stringify({ type: 'record', name, fields }),
})
const CLOSE = { connection: 'close' }
const DAY = { name: 'day', type: { type: 'int', logicalType: 'date' } }

describe('http/registry: the REST API', () => {
  let cluster: TestCluster
  let clients: RestClient[]
  before(async () => {
    cluster = await startCluster({ schemaRegistry: true })
    clients = cluster.nodes.map((node) => clientOf(node.schemaRegistryUrl))
  })
  after(() => cluster.stop())

  it('shows a change on every node, and explains an incompatible one', async () => {
    const [a, b, c] = clients as [RestClient, RestClient, RestClient]
    assert.deepEqual(await a.subjects(), [])
    const { id } = await a.register('a/b', record('R', DAY))
    assert.equal((await b.schema(id))?.schema, record('R', DAY).schema)
    assert.equal((await c.register('other', record('R', DAY))).id, id)
    const { guid } = (await c.version('a/b', 'latest'))!
    assert.equal((await a.schema(guid!))?.schema, record('R', DAY).schema)
    const message = /READER_FIELD_MISSING_DEFAULT_VALUE at R\.n: .* To fix this/
    const next = record('R', DAY, { name: 'n', type: 'int' })
    await assert.rejects(b.register('a/b', next), { code: 409, message })
    const ruleSet = { domainRules: [{ name: 'encrypt' }] }
    await assert.rejects(b.register('x', { ...next, ruleSet }), { code: 42210 })
    const deep = `${'{"type":"array","items":'.repeat(9000)}"int"${'}'.repeat(9000)}`
    await assert.rejects(b.register('x', { schema: deep }), { code: 42201 })
  })

  it('admits only one of several concurrent changes that exclude each other', async () => {
    const results = await Promise.allSettled(
      ['int', 'string', 'boolean'].map((type, at) => {
        return clients[at]!.register('race', record('R', { name: 'f', type }))
      }),
    )
    assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1)
  })

  it('keeps what is referred to, and never reuses an ID, even in an import', async () => {
    const [a, b] = clients as [RestClient, RestClient]
    await a.register('part', record('Part'))
    const references = [{ name: 'Part', subject: 'part', version: 1 }]
    const whole = { ...record('Whole', { name: 'p', type: 'Part' }), references }
    const { id } = await a.register('whole', whole)
    await assert.rejects(a.call('DELETE', '/subjects/part'), { code: 42206 })
    await assert.rejects(a.call('DELETE', '/subjects/whole?permanent=true'), { code: 40405 })
    assert.deepEqual(await a.call('DELETE', '/subjects/whole'), [1])
    assert.equal((await b.sourceOf((await b.schema(id))!)).imports.length, 1)
    await a.call('DELETE', '/subjects/whole?permanent=true')
    assert.equal(await a.schema(id), undefined)
    assert.ok((await b.register('new', record('New'))).id > id)
    await a.call('PUT', '/mode/moved', { mode: 'IMPORT' })
    const move = (body: object) => a.call<VersionBody>('POST', '/subjects/moved/versions', body)
    await assert.rejects(move({ schema: '"int"', id }), { code: 42205 })
    const moved = await move({ schema: ' "int"', id: 500, version: 7 })
    assert.deepEqual([moved.id, moved.version, moved.schema], [500, 7, ' "int"'])
  })

  it('rejects two different definitions of an Avro name', async () => {
    const client = clients[0]!
    const to = (name: string, version: number, subject = name) => ({ name, subject, version })
    const uses = (name: string, ...references: object[]) => ({
      ...record(name, { name: 'leaf', type: 'Leaf' }),
      references: references as never,
    })
    await client.register('Leaf', record('Leaf', DAY))
    await client.register('Leaf', record('Leaf'))
    await client.register('Mid', uses('Mid', to('Leaf', 1)))
    for (const leaf of [to('Leaf', 2), to('other name', 2, 'Leaf')]) {
      const rejected = client.register('Top', uses('Top', to('Mid', 1), leaf))
      await assert.rejects(rejected, { code: 42201, message: /Leaf has two different/ })
    }
    await client.register('Top', uses('Top', to('Mid', 1), to('Leaf', 1), to('copy', 1, 'Leaf')))
  })

  it('permanently deletes the latest version after its soft deletion', async () => {
    const client = clients[0]!
    for (const body of [record('R', DAY), record('R')]) await client.register('undone', body)
    const remove = (query = '') => client.call('DELETE', `/subjects/undone/versions/latest${query}`)
    assert.deepEqual([await remove(), await remove('?permanent=true')], [2, 2])
    await assert.rejects(remove('?permanent=true'), { code: 40407 })
    assert.deepEqual(await client.versions('undone', true), [1])
  })

  it('applies each setting that it accepts', async () => {
    const client = clients[0]!
    const put = (subject: string, body: object) => client.call('PUT', `/config/${subject}`, body)
    assert.deepEqual(
      await client.call('GET', '/config/%3A.%3A'),
      await client.call('GET', '/config'),
    )
    await assert.rejects(put(':.:', { validateNewSchemas: false }), { code: 422 })
    await assert.rejects(put(':.:', { compatibilityPolicy: 'LOGICAL' }), { code: 42203 })
    const json = (properties: object) =>
      ({ schemaType: 'JSON', schema: JSON.stringify({ properties }) }) as const
    await client.register('open', json({}))
    for (const [compatibilityPolicy, expected] of [
      ['STRICT', false],
      ['LENIENT', true],
    ]) {
      await put('open', { compatibilityPolicy })
      assert.equal(
        (await client.check('open', json({ a: { type: 'string' } }))).is_compatible,
        expected,
      )
    }
    await put('grouped', { compatibilityGroup: 'major' })
    await client.register('grouped', { schema: '"int"', metadata: { properties: { major: '1' } } })
    await assert.rejects(client.register('grouped', { schema: '"string"' }), { code: 409 })
    assert.match((await client.check('open', { schema: '{' })).messages![0]!, /^Invalid schema/)
    await assert.rejects(
      client.call('POST', '/compatibility/subjects/open/versions', { schema: '{' }),
      { code: 42201 },
    )
  })

  it('validates the schema IDs of produced records', async () => {
    await using client = await connect({ brokers: cluster.brokers, log() {} })
    const configs = { 'confluent.value.schema.validation': 'true' }
    await client.admin.createTopics(['checked'], { partitions: 1, configs })
    const send = (value: Buffer | null) =>
      client.send(topic('checked', { value: bytes }), { value })
    const { id } = await clients[0]!.register('checked-value', record('Checked'))
    await send(idFrame(id))
    await send(null)
    await assert.rejects(send(Buffer.from('{}')), /no schema ID/)
    await assert.rejects(send(idFrame(1)), /not a version of subject/)
  })

  it('keeps every acknowledged ID through the loss of each node', async () => {
    const acknowledged = new Map<number, string>()
    for (const [at, node] of cluster.nodes.entries()) {
      const body = record(`Before${at}`)
      const { id } = await clients[at]!.register(`s${at}`, body)
      assert.ok(!acknowledged.has(id))
      acknowledged.set(id, body.schema)
      await node.kill()
      const other = clients[(at + 1) % 3]!
      for (const [one, text] of acknowledged) assert.equal((await other.schema(one))?.schema, text)
      await node.start()
    }
  })
})

describe('http/registry: a real node', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1)
  })
  after(() => cluster.stop())

  it('encodes and decodes the records of the console, and rejects web pages', async () => {
    const { api, url, registryUrl } = cluster.nodes[0]!
    const name = 'days'
    await api.call('createTopic', { topic: name, partitionCount: 1 })
    await clientOf(registryUrl).register('days-value', record('R', DAY))
    const produce = (encoding: 'schema' | 'json', data: string) =>
      api.call('produce', { topic: name, record: { value: { encoding, data } } })
    await produce('schema', '{"day":"2026-01-31"}')
    const found = async (filter: string, times?: 'iso') => {
      const search = filter.includes('=') ? { filter } : { text: filter }
      const { records } = await api.call('records', { topic: name, ...search, times })
      return records.map(({ value }) => value?.text)
    }
    for (const filter of ['', '20484', 'value.day = 20484']) {
      assert.deepEqual(await found(filter), ['{"day":20484}'])
    }
    for (const filter of ['', 'value.day = "2026-01-31"', 'value.day = 20484']) {
      assert.deepEqual(await found(filter, 'iso'), ['{"day":"2026-01-31"}'])
    }
    const metrics = await (await fetch(`${url}/metrics`, { headers: CLOSE })).text()
    assert.match(metrics, /^odradek_schema_registry_versions 1$/m)
    assert.match(metrics, /^odradek_schema_registry_responses_total\{status="200"\} 1$/m)
    await assert.rejects(produce('schema', '{"day":"2026-02-30"}'), /day must be a date/)
    assert.match((await produce('json', '{}')).summary, /not encoded with the schema/)
    const headers = { origin: 'http://example.test', ...CLOSE }
    const response = await fetch(`${registryUrl}/subjects`, { headers })
    assert.equal(((await response.json()) as { error_code: number }).error_code, 403)
  })

  it('has templates, names the type of a record, and takes no Long for a schema ID', async () => {
    const { api, registryUrl } = cluster.nodes[0]!
    const topic = 'typed'
    await api.call('createTopic', { topic, partitionCount: 1 })
    const schema =
      'syntax = "proto3"; message Created { int32 id = 1; } message Deleted { int32 id = 1; }'
    await clientOf(registryUrl).register('typed-value', { schemaType: 'PROTOBUF', schema })
    const { id } = await clientOf(registryUrl).register('typed-Moved', record('Moved', DAY))
    const templates = (await api.call('templates', { topic })).items.map(({ json }) => json)
    assert.deepEqual(templates, [
      '{"@type":"Created","id":0}',
      '{"@type":"Deleted","id":0}',
      '{"@type":"Moved","day":"1970-01-01"}',
    ])
    const long = Buffer.concat([idFrame(id), Buffer.of(0x80, 0x80, 1)])
    for (const data of templates) {
      const key = { encoding: 'hex', data: long.toString('hex') } as const
      await api.call('produce', { topic, record: { key, value: { encoding: 'schema', data } } })
    }
    const { records } = await api.call('records', { topic, from: 'oldest', times: 'iso' })
    assert.deepEqual(
      records.map(({ value }) => value?.text),
      templates,
    )
    const settings = [{ name: 'confluent.key.subject.name.strategy', value: 'RecordNameStrategy' }]
    await api.call('createTopic', { topic: 'named', partitionCount: 1, settings })
    const framed = { encoding: 'hex', data: long.toString('hex') } as const
    await api.call('produce', { topic: 'named', record: { key: framed, value: null } })
    assert.equal((await api.call('records', { topic: 'named' })).records[0]!.key!.type, 'Moved')
    const { key, value } = records[2]!
    assert.deepEqual(
      [key?.reading?.text, value?.subject, value?.version],
      [`${long.readBigInt64BE()}`, 'typed-Moved', 1],
    )
  })

  it('shows the branch of an ambiguous union, and filters with or without it', async () => {
    const { api, registryUrl } = cluster.nodes[0]!
    const topic = 'events'
    await api.call('createTopic', { topic, partitionCount: 1 })
    const branches = ['Created', 'Deleted'].map(
      (name) => record(name, { name: 'id', type: 'int' }).schema,
    )
    await clientOf(registryUrl).register('events-value', { schema: `[${branches}]` })
    const data = '{"Deleted":{"id":1}}'
    await api.call('produce', { topic, record: { value: { encoding: 'schema', data } } })
    for (const [filter, times, expected] of [
      ['value.id = 1', undefined, '{"id":1}'],
      ['value.id = 1', 'iso', data],
      ['value.Deleted.id = 1', 'iso', data],
    ] as const) {
      const { records } = await api.call('records', { topic, filter, times })
      assert.deepEqual(
        records.map(({ value }) => value?.text),
        [expected],
      )
    }
  })
})

describe('http/registry: a node with users and ACLs', () => {
  it("applies the ACLs of a subject's topic, and audits changes", async () => {
    const cluster = await startApiCluster(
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
    try {
      const { registryUrl, node } = cluster.nodes[0]!
      const as = (user: string) => clientOf(registryUrl.replace('//', `//${user}:${user}-secret@`))
      const client = await connect({ brokers: `127.0.0.1:${node.endpoints[0]!.port}`, log() {} })
      const acl = {
        principal: 'User:ann',
        operation: 'write',
        resource: 'topic',
        name: 'hers',
      } as const
      await client.admin.createAcls([acl]).finally(() => client.close())
      await assert.rejects(clientOf(registryUrl).subjects(), { code: 401 })
      const { id } = await as('admin').register('secret-value', record('Secret'))
      const ann = as('ann')
      await ann.register('hers-value', record('Hers'))
      assert.deepEqual(await ann.subjects(), ['hers-value'])
      const references = [{ name: 'Secret', subject: 'secret-value', version: 1 }]
      for (const denied of [
        () => ann.schema(id),
        () => ann.register('secret-value', record('Secret')),
        () => ann.register('hers-key', { schema: '"Secret"', references }),
        () => ann.call('DELETE', '/subjects/hers-value'),
        () => ann.call('PUT', '/config', { compatibility: 'NONE' }),
      ]) {
        await assert.rejects(denied(), { code: 40301 })
      }
      const changes = cluster.log.filter(({ request }) => request === 'RegisterSchema')
      assert.deepEqual(
        changes.map(({ principal }) => principal),
        ['User:admin', 'User:ann'],
      )
    } finally {
      await cluster.stop()
    }
  })
})
