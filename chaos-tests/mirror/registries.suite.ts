/** Checks which registry issues the schema IDs after each way out of a move. */
import assert from 'node:assert/strict'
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
    await here.must('topic', 'delete', 'test', '--yes')
    const partial = await here.must('mirror', 'back', ...HURRY, '--exclude', 'staying')
    assert.equal(await modeOf(registryOf(ours)), 'READWRITE')
    assert.match(partial, /warning: .*same IDs.*staying/)
    await here.must('mirror', 'back', ...HURRY)
    assert.equal(await modeOf(registryOf(ours)), 'IMPORT')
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

  it('warns before it deletes the last copy of a topic', async () => {
    await source.must('topic', 'delete', 'orders', '--yes')
    await here.untilStatus(({ state }) => state === 'stopped')
    assert.match(await here.must('mirror', 'delete', '--yes'), /warning: .*lost.*orders/)
  })
})
