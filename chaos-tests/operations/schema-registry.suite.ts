/** The schema registry on real nodes: its security, its limits, validation, and an upgrade. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { skip } from '../../base/testing/skip.ts'
import { TOKEN_AUDIENCE, TokenLogin } from '../../http/testing/token-login.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { bytes, connect, topic } from '../../libraries/client/client.ts'
import { Catalog } from '../../libraries/schemas/catalog.ts'
import { type HttpOptions, httpTransport } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import type { Format } from '../../libraries/schemas/schema.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { idFrame } from '../../libraries/schemas/testing/frames.ts'
import { TopicJson } from '../../libraries/schemas/topic-json.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import {
  configure,
  type RegistryGroup,
  startRegistryGroup,
} from '../../tools/rig/registry-group.ts'
import { RELEASES } from '../../tools/rig/releases.ts'
import { prepareRelease, Unavailable } from '../../tools/rig/toolchains.ts'

const CLUSTER = 'Zm9vYmFyYmF6cXV4cXV1eA'
const INT = { schema: '"int"' }

const clientOf = (url: string, options: Partial<HttpOptions> = {}) =>
  new RestClient(httpTransport({ urls: [url], timeoutMs: 30_000, ...options }))

const repeated = (count: number, item: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => item(at))

function securedSettings(authority: TestAuthority, tokens: TokenLogin): Record<string, string> {
  const files = authority.make(CLUSTER, 1)
  const publish = (keySet: string) => {
    writeFileSync(join(authority.directory, 'keys.json'), keySet)
    return pathToFileURL(join(authority.directory, 'keys.json')).href
  }
  return {
    'cluster.id': CLUSTER,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SSL',
    'ssl.keystore.type': 'PEM',
    'ssl.truststore.type': 'PEM',
    'ssl.keystore.location': files.own,
    'ssl.truststore.location': files.authority,
    'authorizer.class.name': AUTHORIZER,
    'super.users': 'User:admin;User:ANONYMOUS',
    'sasl.first.users': 'SCRAM-SHA-512=[name=admin,password=secret]',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512,OAUTHBEARER',
    ...tokens.settings(publish),
    'http.tls': 'node',
  }
}

describe('operations/schema-registry: a secured node', () => {
  it('uses TLS, passwords, tokens, ACLs and the audit log', async () => {
    const authority = new TestAuthority()
    const tokens = new TokenLogin()
    const properties = securedSettings(authority, tokens)
    const { group, urls } = await startRegistryGroup({
      peer: 'odradek',
      count: 1,
      properties,
      propertiesOf: (_, { kafka, controller }) => ({
        listeners:
          `PLAINTEXT://127.0.0.1:${kafka},SASL_SSL://127.0.0.1:0,` +
          `CONTROLLER://127.0.0.1:${controller}`,
      }),
    })
    try {
      const [url, ca] = [urls[0]!, readFileSync(properties['ssl.truststore.location']!, 'utf8')]
      const as = (pair: string) => clientOf(url.replace('//', `//${pair}@`), { tls: { ca } })
      const bearing = (audience: string) =>
        clientOf(url, { tls: { ca }, authorization: () => `Bearer ${tokens.token(audience)}` })
      const [admin, alice] = [as('admin:secret'), bearing(TOKEN_AUDIENCE)]
      await assert.rejects(clientOf(url).subjects(), /did not respond.*certificate/)
      await assert.rejects(clientOf(url.replace('https', 'http')).subjects())
      for (const client of [clientOf(url, { tls: { ca } }), as('admin:wrong'), bearing('other')]) {
        await assert.rejects(client.subjects(), { code: 401 })
      }
      const { id } = await admin.register('salaries-value', { schema: '"long"' })
      const { guid } = (await admin.version('salaries-value', 1))!
      await assert.rejects(alice.register('orders-value', INT), { code: 40301 })
      const kafka = await connect({ brokers: group.bootstrap, log() {} })
      const acl = { principal: 'User:alice', operation: 'write', resource: 'topic' } as const
      await kafka.admin.createAcls([{ ...acl, name: 'orders' }]).finally(() => kafka.close())
      const registry = schemaRegistry({ url, ca, token: () => tokens.token(TOKEN_AUDIENCE) })
      await avro(registry, { subject: 'orders-value', ...INT, register: true })
      assert.deepEqual(await alice.subjects(), ['orders-value'])
      assert.equal((await alice.call<unknown[]>('GET', '/schemas')).length, 1)
      for (const [method, path, body] of [
        ['GET', `/schemas/ids/${id}`],
        ['GET', `/schemas/ids/${id}/versions`],
        ['GET', `/schemas/guids/${guid}`],
        ['GET', '/subjects/salaries-value/versions/1/schema'],
        ['GET', '/config/salaries-value'],
        ['POST', '/subjects/salaries-value', INT],
        ['POST', '/compatibility/subjects/salaries-value/versions', INT],
        ['POST', '/subjects/orders-value/versions', { ...INT, id: 77 }],
        ['DELETE', '/subjects/orders-value/versions/1'],
        ['PUT', '/config/orders-value', { compatibility: 'NONE' }],
        ['PUT', '/mode', { mode: 'READONLY' }],
      ] as const) {
        await assert.rejects(alice.call(method, path, body), { code: 40301 }, path)
      }
      await admin.call('DELETE', '/subjects/salaries-value')
      await group.stop()
      const lines = readFileSync(group.nodes[0]!.logFile, 'utf8').split('\n')
      for (const words of [
        ['RegisterSchema', 'User:alice', 'orders-value/1'],
        ['DeleteSchemas', 'User:admin', 'salaries-value/1'],
        ['denied', 'User:alice', 'salaries'],
      ]) {
        const isLogged = lines.some((line) => words.every((word) => line.includes(word)))
        assert.ok(isLogged, `the audit log lacks ${words.join(' ')}`)
      }
    } finally {
      await group.remove()
      rmSync(authority.directory, { recursive: true })
    }
  }).timeout(120_000)
})

describe('operations/schema-registry: three nodes', function () {
  this.timeout(120_000)
  let cluster: RegistryGroup
  before(async () => {
    cluster = await startRegistryGroup({ peer: 'odradek', count: 3 })
  })
  after(() => cluster?.group.remove())

  const nested = (open: string, middle: string, close: string) =>
    open.repeat(20_000) + middle + close.repeat(20_000)
  const large = 'x'.repeat(1_100_000)
  const HOSTILE: readonly (readonly [string, Format, string])[] = [
    ['a large schema', 'AVRO', `{"type":"int","doc":"${large}"}`],
    ['a large schema', 'JSON', `{"title":"${large}"}`],
    ['a large schema', 'PROTOBUF', `message M {} // ${large}`],
    ['nested arrays', 'AVRO', nested('{"type":"array","items":', '"int"', '}')],
    ['a nested property', 'AVRO', `{"type":"int","p":${nested('[', '', ']')}}`],
    ['nested schemas', 'JSON', nested('{"not":', '{}', '}')],
    ['a nested constant', 'JSON', `{"const":${nested('[', '', ']')}}`],
    ['a reference to a URL', 'JSON', '{"$ref":"URL/subjects"}'],
    ['nested messages', 'PROTOBUF', nested('message M {', '', '}')],
    ['a nested option', 'PROTOBUF', `option (o) = ${nested('{a:', '1', '}')};`],
    ['an import of a URL', 'PROTOBUF', 'import "URL/subjects"; message M {}'],
  ]
  for (const [what, schemaType, text] of HOSTILE) {
    it(`rejects ${what} in ${schemaType} long before the deadline`, async () => {
      const url = cluster.urls[0]!
      const body = { schemaType, schema: text.replace('URL', url) }
      const client = clientOf(url, { timeoutMs: 5000 })
      await assert.rejects(client.register('hostile', body), { code: 42201 })
    })
  }

  it('compares schemas whose references multiply, without following each path', async () => {
    const client = clientOf(cluster.urls[0]!, { timeoutMs: 8000 })
    const json = (doc: string) => {
      const pair = (at: number) => repeated(2, (n) => `"p${n}":{"$ref":"#/$defs/d${at + 1}"}`)
      const all = repeated(40, (at) => `"d${at}":{"type":"object","properties":{${pair(at)}}}`)
      return `{"title":"${doc}","$ref":"#/$defs/d0","$defs":{${all},"d40":{}}}`
    }
    const record = (doc: string, at: number): object => {
      const types = at === 20 ? [] : [record(doc, at + 1), `R${at + 1}`, `R${at + 1}`]
      const fields = types.map((type, n) => ({ name: `f${n}`, type }))
      return { type: 'record', name: `R${at}`, doc, fields }
    }
    for (const doc of ['first', 'second']) {
      await client.register('wide-json', { schemaType: 'JSON', schema: json(doc) })
      await client.register('wide-avro', { schema: JSON.stringify(record(doc, 0)) })
    }
  })

  it('keeps its topic while any one node serves it', async () => {
    const { group, urls } = cluster
    await clientOf(urls[0]!).register('kept', INT)
    const serve = async (at: number, isOn: boolean) => {
      const node = group.nodes[at]!
      await node.stop()
      configure(node, urls[at]!)
      if (!isOn) delete node.options.properties!['schema.registry.address']
      await node.start()
    }
    // The error names the node, whichever node is the controller.
    for (const at of [0, 1]) await serve(at, false)
    const kafka = await connect({ brokers: group.bootstrap, log() {} })
    const deleted = kafka.admin.deleteTopics(['__schema_registry']).finally(() => kafka.close())
    await assert.rejects(deleted, /schema.registry.address \(now node 3\)/)
    for (const at of [0, 1]) await serve(at, true)
  })

  it('validates keys, and IDs and GUIDs in headers, with and without compression', async () => {
    const registry = clientOf(cluster.urls[1]!)
    const register = async (subject: string, type: string) => {
      const { id } = await registry.register(subject, { schema: `"${type}"` })
      const { guid } = (await registry.version(subject, 'latest'))!
      return [idFrame(id), Buffer.from(`01${guid!.replaceAll('-', '')}`, 'hex')]
    }
    const frames = { key: await register('t-key', 'int'), value: await register('t-value', 'long') }
    const data = Buffer.from('some data that is long enough to be compressed '.repeat(20))
    const configs = {
      'confluent.key.schema.validation': 'true',
      'confluent.value.schema.validation': 'true',
    }
    for (const compression of ['none', 'gzip'] as const) {
      await using client = await connect({
        brokers: cluster.group.bootstrap,
        compression,
        log() {},
      })
      if (compression === 'none') await client.admin.createTopics(['t'], { partitions: 3, configs })
      const target = topic('t', { key: bytes, value: bytes })
      const valid = { key: frames.key[0]!, value: frames.value[0]! }
      for (const part of ['key', 'value'] as const) {
        const send = (payload: Buffer | null, header?: Buffer) => {
          const headers = header && { [`__${part}_schema_id`]: header }
          return client.send(target, { ...valid, [part]: payload, ...(headers && { headers }) })
        }
        await send(null)
        await assert.rejects(send(data), new RegExp(`${part} has no schema ID`))
        for (const own of frames[part]) {
          await send(Buffer.concat([own, data]))
          await send(data, own)
        }
        for (const other of [...frames[part === 'key' ? 'value' : 'key'], idFrame(999)]) {
          await assert.rejects(send(Buffer.concat([other, data])), /not a version of subject/)
          // Deserializers prefer the header, so a valid prefix must not outweigh it.
          await assert.rejects(send(valid[part], other), /not a version of subject/)
        }
      }
    }
  })
})

describe('operations/schema-registry: an upgrade', () => {
  it('keeps the IDs and keys of the first release with a registry', async function () {
    const first = RELEASES.find(({ format }) => format === 4)!
    const program = await prepareRelease(first.commit).catch((error) => {
      return error instanceof Unavailable ? skip(this, error.message) : Promise.reject(error)
    })
    const { group, urls } = await startRegistryGroup({ peer: 'odradek', count: 3, program })
    const client = clientOf(urls[0]!)
    try {
      const proto = 'message M { optional int32 a = 1 [default = 0x10]; }'
      const register = () => client.register('p', { schemaType: 'PROTOBUF', schema: proto }, true)
      const keyOf = () => new TopicJson(new Catalog(client), 'k', 'key').encode(1)
      const { id } = await register()
      for (const schema of ['"int"', '"long"']) await client.register('k-key', { schema })
      const key = await keyOf()
      await group.stop()
      for (const node of group.nodes) node.options.program = undefined
      await group.start()
      await client.register('k-key', { schema: '["null","long"]' })
      assert.deepEqual([(await register()).id, await keyOf()], [id, key])
    } finally {
      await group.remove()
    }
  }).timeout(600_000)
})
