/** Checks which registry issues the schema IDs after each way out of a move. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { EXIT } from '../../cli/client/session.ts'
import { modeOf } from '../../cli/commands/topics/schema-import.ts'
import { httpTransport } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { type RegistryGroup, startRegistryGroup } from '../../tools/rig/registry-group.ts'
import { HURRY, Party } from './party.ts'

const NO_REGISTRY = ['--source-registry', 'none']
const registryOf = ({ urls }: RegistryGroup) =>
  new RestClient(httpTransport({ urls, timeoutMs: 30_000 }))

describe('chaos-tests/mirror: the ways out of a move with schemas', function () {
  this.timeout(180_000)
  let ours: RegistryGroup
  let theirs: RegistryGroup
  let source: Party
  let here: Party
  let create: string[]

  beforeEach(async () => {
    ours = await startRegistryGroup({ peer: 'odradek', count: 1 })
    theirs = await startRegistryGroup({ peer: 'odradek', count: 1 })
    source = new Party(theirs.group.bootstrap)
    here = new Party(ours.group.bootstrap)
    create = ['mirror', 'create', source.bootstrap, '--yes']
    await source.create('orders')
    await here.must(...create, '--registry', ours.urls[0]!, '--source-registry', theirs.urls[0]!)
  })

  afterEach(async () => {
    await Promise.all([source, here].map((party) => party?.cluster.close()))
    await Promise.all([ours, theirs].map((one) => one?.group.remove()))
  })

  it('accepts schemas while applications run here and nothing is being copied', async () => {
    for (const name of ['other', 'scratch', 'staying', 'test']) await source.create(name)
    await here.create('test')
    await here.must(...create, '--topics', 'orders,s*,test', '--exclude', 'scratch')
    await here.must('mirror', 'promote', ...HURRY, '--topics', 'orders')
    assert.equal(await modeOf(registryOf(ours)), 'IMPORT')
    const output = await here.must('mirror', 'promote', ...HURRY)
    assert.equal(await modeOf(registryOf(ours)), 'READWRITE')
    assert.match(output, /warning: .*same IDs.*other, scratch, test/)
    assert.match(output, /promoted 1 topic \(2 in total\);/)
    const json = await here.must('mirror', 'promote', ...HURRY, '-o', 'ndjson')
    assert.match(json, /"topics":\["orders","staying"\]/)
    await here.must('topic', 'delete', 'test', '--yes')
    const partial = await here.must('mirror', 'back', ...HURRY, '--exclude', 'staying')
    assert.equal(await modeOf(registryOf(ours)), 'READWRITE')
    assert.match(partial, /warning: .*same IDs.*staying/)
    await here.must('mirror', 'back', ...HURRY)
    assert.equal(await modeOf(registryOf(ours)), 'IMPORT')
  })

  it('copies a schema as its warning advises', async () => {
    await source.create('other')
    await here.must(...create, '--topics', 'orders')
    assert.match(await here.must('mirror', 'promote', ...HURRY), /only in the source, and repeat/)
    await registryOf(theirs).register('other-value', { schema: '"int"' })
    await registryOf(theirs).register('orders-value', { schema: '"long"' })
    await here.must(...create)
    assert.equal((await registryOf(ours).register('orders-value', { schema: '"long"' })).id, 2)
  })

  it('blocks only the topics that use an ID which both registries have issued', async () => {
    await here.must('mirror', 'promote', ...HURRY)
    for (const name of ['clash', 'referrer', 'free']) await source.create(name)
    await registryOf(ours).register('orders-value', { schema: '"string"' })
    const registry = registryOf(theirs)
    await registry.register('clash-value', { schema: '{"type":"fixed","name":"Part","size":1}' })
    const references = [{ name: 'Part', subject: 'clash-value', version: 1 }]
    await registry.register('referrer-value', { schema: '["Part"]', references })
    await registry.register('free-value', { schema: '"int"' })
    const expectConflict = async (topic: string, ...words: string[]) => {
      const { code, output } = await here.run(...words)
      assert.deepEqual([code, output.includes(`subject ${topic}-value: it`)], [1, true], output)
    }
    for (const name of ['clash', 'referrer'])
      await expectConflict(name, ...create, '--topics', name)
    assert.match(await here.must(...create, '--topics', 'free'), /left out: .*clash-value/)
    await here.must('mirror', 'promote', ...HURRY)
    assert.deepEqual(await registryOf(ours).subjects(), ['free-value', 'orders-value'])
    const { id } = await registryOf(ours).register('free-value', { schema: '"long"' })
    await expectConflict('orders', 'mirror', 'back', ...HURRY)
    await here.must('mirror', 'back', ...HURRY, '--exclude', 'orders')
    assert.equal((await registry.version('free-value', 2))?.id, id)
  })

  it("keeps the first team's subjects when the second team moves", async () => {
    const [from, to] = [registryOf(theirs), registryOf(ours)]
    await source.create('second')
    await from.register('Part', { schema: '{"type":"fixed","name":"Part","size":1}' })
    const references = [{ name: 'Part', subject: 'Part', version: 1 }]
    await from.register('orders-value', { schema: '["Part"]', references })
    for (const name of ['orders-key', 'second-key']) await from.register(name, { schema: '"int"' })
    await here.must(...create)
    await here.must('mirror', 'promote', ...HURRY, '--topics', 'orders')
    for (const name of ['orders-value', 'Part', 'second-key'])
      await from.call('DELETE', `/subjects/${name}`)
    await to.call('DELETE', '/subjects/orders-key')
    await from.register('orders-shop.Added', { schema: '"long"' })
    const configs = ['/config', '/config/orders-value']
    for (const path of configs) {
      await from.call('PUT', path, { compatibility: 'NONE' })
      await to.call('PUT', path, { compatibility: 'FULL' })
    }
    for (const words of [create, ['mirror', 'promote', ...HURRY]]) {
      const output = await here.must(...words)
      assert.deepEqual((await to.subjects()).sort(), ['Part', 'orders-shop.Added', 'orders-value'])
      for (const path of configs) assert.match(JSON.stringify(await to.find(path)), /"FULL"/)
      assert.match(output, /left out: any changed settings/)
    }
  })

  it('leaves the subjects of a topic that is still being copied to its own move', async () => {
    const [from, to] = [registryOf(theirs), registryOf(ours)]
    const subjects = ['gone-value', 'orders-key', 'second-key', 'second-value']
    await source.create('second')
    for (const name of subjects) await from.register(name, { schema: '"int"' })
    await here.must(...create)
    for (const name of ['gone-value', 'orders-key']) await from.call('DELETE', `/subjects/${name}`)
    await here.must(...create)
    assert.deepEqual(await to.subjects(), ['second-key', 'second-value'])
    for (const path of ['second-key', 'second-value', 'second-value?permanent=true'])
      await from.call('DELETE', `/subjects/${path}`)
    await here.must('mirror', 'promote', ...HURRY, '--topics', 'orders')
    assert.deepEqual(await to.subjects(), ['second-key', 'second-value'])
    await here.must('mirror', 'back', ...HURRY)
    assert.deepEqual(await from.subjects(), [])
  })

  describe("after the source has deleted the first team's subjects", () => {
    const used = ['orders-value', 'second-key', 'second-value']

    beforeEach(async () => {
      const from = registryOf(theirs)
      const register = (name: string, type: string, part: string, subject?: string) => {
        const fields = [{ name: 'part', type: part }]
        const schema = JSON.stringify({ type: 'record', name: type, fields })
        const references = subject ? [{ name: part, subject, version: 1 }] : []
        return from.register(name, { schema, references })
      }
      await source.create('second')
      await register('second-key', 'Key', 'int')
      await register('second-value', 'Value', 'Key', 'second-key')
      await register('orders-value', 'Order', 'Value', 'second-value')
      await register('second-old.Inner', 'Inner', 'int')
      await register('second-old.Outer', 'Outer', 'Inner', 'second-old.Inner')
      await register('Shared', 'Shared', 'int')
      await here.must(...create)
      await here.must('mirror', 'promote', ...HURRY, '--topics', 'orders')
      const unused = ['second-old.Outer', 'second-old.Inner', 'Shared']
      for (const name of ['orders-value', 'second-value', 'second-key', ...unused])
        await from.call('DELETE', `/subjects/${name}`)
    })

    it('promotes the second team, and keeps the versions that they refer to', async () => {
      const output = await here.must('mirror', 'promote', ...HURRY)
      assert.deepEqual((await registryOf(ours).subjects()).sort(), ['Shared', ...used])
      assert.match(output, /left out: the deletion of version 1 of subject second-key/)
    })

    it('restores them and their references on the way back', async () => {
      const output = await here.must('mirror', 'back', ...HURRY)
      assert.deepEqual((await registryOf(theirs).subjects()).sort(), used)
      assert.match(output, /left out: the restoration of version 1 of subject Shared/)
    })

    it('restores no shared subject beside a topic that was never selected', async () => {
      await source.create('other')
      await here.must(...create, '--exclude', 'other')
      await here.must('mirror', 'promote', ...HURRY)
      const output = await here.must('mirror', 'back', ...HURRY)
      assert.deepEqual((await registryOf(theirs).subjects()).sort(), used)
      assert.match(output, /left out: the restoration of version 1 of subject Shared/)
    })

    it('restores no shared subject that a returned team has deleted again', async () => {
      await here.must('mirror', 'promote', ...HURRY)
      await here.must('mirror', 'back', ...HURRY, '--exclude', 'second')
      await registryOf(theirs).call('DELETE', '/subjects/Shared')
      await here.must('mirror', 'back', ...HURRY)
      assert.deepEqual((await registryOf(theirs).subjects()).sort(), used)
    })

    it('names the source if a subject is read-only there', async () => {
      await registryOf(theirs).call('PUT', '/mode/orders-value', { mode: 'READONLY' })
      const { output } = await here.run('mirror', 'back', ...HURRY)
      assert.match(output, /orders-value: the subject has the mode READONLY in the source/)
    })

    it('restores them and the shared subjects when all teams go back', async () => {
      await here.must('mirror', 'promote', ...HURRY)
      await here.must('mirror', 'back', ...HURRY)
      assert.deepEqual((await registryOf(theirs).subjects()).sort(), ['Shared', ...used])
    })
  })

  it('rejects a conflict in a subject that only seems to be named after a topic', async () => {
    await here.must('mirror', 'promote', ...HURRY)
    await source.create('web-shop.carts')
    await registryOf(ours).register('orders-value', { schema: '"string"' })
    await registryOf(theirs).register('web-shop.carts', { schema: '"int"' })
    const { code, output } = await here.run(...create)
    assert.deepEqual([code, output.includes('web-shop.carts: its ID 1')], [1, true], output)
  })

  it('does not forget a registry that is in import mode', async () => {
    for (const words of [create, ['mirror', 'promote', ...HURRY]])
      assert.equal((await here.run(...words, ...NO_REGISTRY)).code, EXIT.usage)
    await here.must('mirror', 'delete', '--yes')
    assert.equal(await modeOf(registryOf(ours)), 'READWRITE')
  })

  it('moves back the schemas that an earlier run has left out', async () => {
    await here.must('mirror', 'promote', ...HURRY)
    await registryOf(ours).register('orders-value', { schema: '"string"' })
    const output = await here.must('mirror', 'back', ...HURRY, ...NO_REGISTRY)
    await here.must('mirror', 'back', ...HURRY)
    assert.deepEqual(await registryOf(theirs).subjects(true), ['orders-value'])
    assert.match(output, /warning: .*same IDs/)
  })

  it("fails the dry run if the source's registry has no import mode", async () => {
    await here.must('mirror', 'promote', ...HURRY)
    await registryOf(ours).register('orders-value', { schema: '"string"' })
    const proxy = createServer(({ method, url }, response) => {
      if (method !== 'GET') return response.writeHead(405).end()
      return request(new URL(url!, theirs.urls[0]), (reply) =>
        reply.pipe(response.writeHead(reply.statusCode!, reply.headers)),
      ).end()
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    const { code, output } = await here.run('mirror', 'back', '--dry-run', '--source-registry', url)
    proxy.close()
    assert.deepEqual([code, /import mode.*orders-value/.test(output)], [1, true], output)
  })

  it('warns before it deletes the last copy of a topic', async () => {
    await source.must('topic', 'delete', 'orders', '--yes')
    await here.untilStatus(({ state }) => state === 'stopped')
    assert.match(await here.must('mirror', 'delete', '--yes'), /warning: .*lost.*orders/)
  })
})
