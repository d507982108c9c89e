import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { guidText } from '../../../libraries/schemas/framing.ts'
import { httpTransport } from '../../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../../libraries/schemas/rest-client.ts'
import {
  RegistryError,
  type Transport,
  UNAVAILABLE,
} from '../../../libraries/schemas/rest-types.ts'
import { startCluster, type TestCluster } from '../../../testing/start-cluster.ts'
import { expectModeChanges, modeOf, planImport, setImportMode } from './schema-import.ts'

const fixed = (name: string) => ({ schema: JSON.stringify({ type: 'fixed', name, size: 1 }) })

const importRegistry = async (source: RestClient, target: RestClient) =>
  (await planImport(source, target)).apply(false)

describe('cli/commands/topics/schema-import', () => {
  let clusters: TestCluster[]
  let from: Transport
  let to: Transport
  before(async () => {
    clusters = await Promise.all([0, 1].map(() => startCluster({ nodes: 1, schemaRegistry: true })))
    const transportOf = (at: number) =>
      httpTransport({ urls: [clusters[at]!.schemaRegistryUrl], timeoutMs: 20_000 })
    ;[from, to] = [transportOf(0), transportOf(1)]
    const source = new RestClient(from)
    await source.register('part', fixed('Part'))
    await source.register('whole', {
      schema: '["Part"]',
      references: [{ name: 'Part', subject: 'part', version: 1 }],
    })
    await source.register('soft', fixed('Soft'))
    await source.register('hard', fixed('Hard'))
    for (const path of ['soft', 'hard', 'hard?permanent=true'])
      await source.call('DELETE', `/subjects/${path}`)
    await source.call('PUT', '/config/part', {
      compatibility: 'FULL',
      compatibilityPolicy: 'LENIENT',
    })
    await source.call('PUT', '/mode/part', { mode: 'READONLY' })
    await source.call('PUT', '/mode', { mode: 'READONLY' })
  })
  after(() => Promise.all(clusters.map((one) => one.stop())))

  it('changes nothing if the source has something that cannot be kept', async () => {
    const readOnly = new RestClient((request) =>
      request.method === 'GET' ? to(request) : assert.fail(request.path),
    )
    const additions = [
      ['/subjects/soft/versions/1', { schema: '{' }],
      ['/config/part', { alias: 'whole' }],
    ] as const
    for (const [path, more] of additions) {
      const other: Transport = async (request) => {
        const body = await from(request)
        return request.path.split('?')[0] === path ? { ...(body as object), ...more } : body
      }
      await assert.rejects(importRegistry(new RestClient(other), readOnly), /nothing was imported/)
    }
  })

  it('leaves import mode after any failed step, and finishes when it is run again', async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    const failed = new Set<string>()
    const failing = new RestClient((request) => {
      const step = `${request.method} ${request.path}`
      if (request.method === 'GET' || /^\/mode(\?|$)/.test(request.path) || failed.has(step))
        return to(request)
      failed.add(step)
      throw new RegistryError(UNAVAILABLE, 'down')
    })
    for (let isDone = false; !isDone;) {
      isDone = await importRegistry(source, failing).then(
        () => true,
        (error: Error) => !/^failed to import .+: down/.test(error.message) && assert.fail(error),
      )
      assert.deepEqual(await target.call('GET', '/mode'), { mode: 'READWRITE' })
    }
    await importRegistry(source, target)
    const withoutTimes = (json: unknown) => JSON.stringify(json).replace(/"ts":\d+/g, '')
    for (const path of ['/schemas?deleted=true', '/config/part', '/mode/part']) {
      assert.equal(
        withoutTimes(await target.call('GET', path)),
        withoutTimes(await source.call('GET', path)),
      )
    }
    assert.equal((await target.register('new', fixed('New'))).id, 5)
  })

  it('reads no version of an unchanged subject', async () => {
    const paths: string[] = []
    const counted = (transport: Transport) =>
      new RestClient((request) => {
        paths.push(request.path)
        return transport(request)
      })
    const { changes } = await planImport(counted(from), counted(to), { isIncremental: true })
    assert.deepEqual([changes, paths.filter((path) => /versions/.test(path))], [[], []])
  })

  it('only adds to an older registry, as a user who may not use other subjects', async () => {
    const [ours, theirs] = [new RestClient(to), new RestClient(from)]
    await theirs.call('PUT', '/mode', { mode: 'READWRITE' })
    await ours.call('DELETE', '/subjects/whole')
    await ours.call('PUT', '/config', { compatibility: 'NONE' })
    const older = new RestClient(async (request) => {
      if (request.path.includes('__import')) throw new RegistryError(403, 'Forbidden')
      if (request.path.startsWith('/schemas?')) throw new RegistryError(404, 'Not Found')
      if (request.method === 'DELETE') throw new RegistryError(405, 'Method Not Allowed')
      return from(request)
    })
    await expectModeChanges(older, 'the registry')
    await (
      await planImport(ours, older, {
        roleOf: () => 'add',
        isIncremental: true,
        reservesId: 'never',
      })
    ).apply(false)
    assert.deepEqual(await theirs.subjects(), ['new', 'part', 'whole'])
    assert.deepEqual(await theirs.call('GET', '/mode'), { mode: 'READWRITE' })
    assert.equal(await theirs.level(undefined), 'BACKWARD')
    for (const mode of ['READONLY', 'READWRITE']) {
      await theirs.call('PUT', '/mode', { mode })
      await planImport(older, ours)
    }
  })

  it('copies the changed settings of a subject without new versions', async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    await source.register('settled', { schema: '"boolean"' })
    await (await planImport(source, target, { isIncremental: true })).apply(false)
    await source.call('PUT', '/config/settled', { compatibility: 'FORWARD' })
    await source.call('PUT', '/mode/settled', { mode: 'READONLY' })
    await (await planImport(source, target, { isIncremental: true })).apply(false)
    for (const path of ['/config/settled', '/mode/settled'])
      assert.deepEqual(await target.find(path), await source.find(path))
  })

  it("keeps the source's GUID, and also finds a schema by Confluent's", async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    const metadata = { properties: { owner: 'ann' } }
    const md5 = (text: string) => guidText(createHash('md5').update(text).digest())
    const textOf = async (subject: string) => {
      await source.register(subject, { ...fixed(subject), metadata })
      return (await source.version(subject, 1))!.schema
    }
    const [usual, other] = [await textOf('Usual'), await textOf('Other')]
    const guids = { Usual: md5(`${usual}\x01ownerann`), Other: md5(`${other}ownerann`) }
    assert.equal((await source.version('Usual', 1))!.guid, guids.Usual)
    const withOtherGuid: Transport = async (request) => {
      const body = await from(request)
      const isOther = request.path.startsWith('/subjects/Other/versions/1')
      return isOther ? { ...(body as object), guid: guids.Other } : body
    }
    await importRegistry(new RestClient(withOtherGuid), target)
    for (const [subject, guid] of Object.entries(guids)) {
      const copy = (await target.version(subject, 1))!
      assert.deepEqual([copy.guid, (await target.schema(guid))?.schema], [guid, copy.schema])
    }
    assert.equal((await target.schema(md5(`${other}\x01ownerann`)))?.schema, other)
    const invalid = target.call('POST', '/subjects/x/versions', {
      ...fixed('X'),
      id: 99,
      guid: 'x',
    })
    await assert.rejects(invalid, /"guid" must be a UUID/)
  })

  it('reports a GUID that it cannot keep, instead of replacing it', async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    const usual = (await target.version('Usual', 1))!
    const unknown = '00000000-0000-0000-0000-000000000001'
    await source.register('Twin', { schema: usual.schema, metadata: usual.metadata! })
    await source.register('Taker', fixed('Taker'))
    for (const [subject, guid] of [
      ['Twin', unknown],
      ['Taker', usual.guid],
    ] as const) {
      const path = `/subjects/${subject}/versions`
      const changed: Transport = async (request) => {
        const body = await from(request)
        return request.path.startsWith(`${path}/1`) ? { ...(body as object), guid } : body
      }
      await assert.rejects(planImport(new RestClient(changed), target), /nothing was imp.*GUID/s)
      await setImportMode(target, true)
      const body = { ...(await source.version(subject, 1))!, guid }
      await assert.rejects(target.call('POST', path, body), /GUID/)
      await setImportMode(target, false)
    }
    assert.match(await importRegistry(source, target), /^imported 2 versions;/)
    assert.match(await importRegistry(source, target), /^imported 0 versions;/)
  })

  // Each role carries over the differences of the one before it.
  const offered = ['added', 'addedPart']
  const restored = [...offered, 'restored', 'restoredPart']
  const all = [...restored, 'deleted', 'configured', 'frozen']
  for (const [role, expected, stops] of [
    ['skip', [], false],
    ['offer', offered, false],
    ['add', offered, true],
    ['restore', restored, true],
    ['follow', all, true],
  ] as const) {
    it(`carries over only the differences that the role ${role} allows`, async () => {
      const [source, target] = [new RestClient(from), new RestClient(to)]
      const register = (name: string) =>
        source.register(`${role}.${name}`, fixed(`${role}.${name}`))
      const registerWithPart = async (name: string) => {
        const subject = `${role}.${name}Part`
        await register(`${name}Part`)
        const references = [{ name: subject, subject, version: 1 }]
        await source.register(`${role}.${name}`, { schema: `["${subject}"]`, references })
      }
      const plan = (given: typeof role) =>
        planImport(source, target, {
          roleOf: (name = '') =>
            name.startsWith(`${role}.`) && !name.endsWith('Part') ? given : 'skip',
        })
      for (const name of ['deleted', 'configured', 'frozen']) await register(name)
      await registerWithPart('restored')
      await (await plan('follow')).apply(false)
      await registerWithPart('added')
      for (const name of ['restored', 'restoredPart'])
        await target.call('DELETE', `/subjects/${role}.${name}`)
      await source.call('DELETE', `/subjects/${role}.deleted`)
      await source.call('PUT', `/config/${role}.configured`, { compatibility: 'FORWARD' })
      await source.call('PUT', `/mode/${role}.frozen`, { mode: 'READONLY' })
      await (await plan(role)).apply(false)
      for (const name of all) {
        const subject = `${role}.${name}`
        const stateOf = async (client: RestClient) =>
          [
            await client.versions(subject),
            await client.level(subject),
            await modeOf(client, subject),
          ].join()
        const isSame = (await stateOf(source)) === (await stateOf(target))
        assert.equal(
          isSame,
          expected.some((one) => one === name),
          subject,
        )
      }
      await register('conflict')
      await target.register(`${role}.conflict`, fixed(`${role}.other`))
      if (stops) await assert.rejects(plan(role), /conflict: its ID/)
      else assert.deepEqual((await plan(role)).changes, [])
    })
  }

  it('restores the references of an added version, and names the omitted deletions', async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    const plan = (role: 'add' | 'follow') =>
      planImport(source, target, { roleOf: (name) => (name?.startsWith('x.') ? role : 'skip') })
    await source.call('PUT', '/mode?force=true', { mode: 'IMPORT' })
    for (const [at, name] of ['x.part', 'x.old', 'x.old'].entries()) {
      await source.call('POST', `/subjects/${name}/versions`, { id: 9000 + at, ...fixed(`X${at}`) })
    }
    await source.call('PUT', '/mode', { mode: 'READWRITE' })
    await (await plan('follow')).apply(false)
    await target.call('DELETE', '/subjects/x.part')
    const references = [{ name: 'X0', subject: 'x.part', version: 1 }]
    await source.register('x.whole', { schema: '["X0"]', references })
    const adding = await plan('add')
    assert.match(adding.changes.join(), /^restore version 1 of subject x.part .*,import .* x.whole/)
    await adding.apply(false)
    assert.deepEqual(await target.versions('x.part'), [1])
    await source.call('DELETE', '/subjects/x.old/versions/2')
    assert.match((await plan('add')).leftOut.join(), /deletion of version 2 of subject x.old/)
    await source.call('DELETE', '/subjects/x.old/versions/2?permanent=true')
    assert.match((await plan('follow')).leftOut.join(), /deletion of version 2 of subject x.old/)
  })

  it('lists a followed subject that the source lacks, until it is deleted', async () => {
    const [source, target] = [new RestClient(from), new RestClient(to)]
    const isListed = async (role: 'add' | 'follow') => {
      const roleOf = (name?: string) => (name === 'gone' ? role : 'skip')
      const { leftOut } = await planImport(source, target, { roleOf, isIncremental: true })
      return leftOut.includes('the deletion of subject gone, which the source lacks')
    }
    await target.register('gone', fixed('Part'))
    assert.deepEqual([await isListed('follow'), await isListed('add')], [true, false])
    await target.call('DELETE', '/subjects/gone')
    assert.equal(await isListed('follow'), false)
  })

  for (const [id, role, deletions] of [
    [10_000, 'add', ['']],
    [11_000, 'skip', ['']],
    [12_000, 'skip', ['', '?permanent=true']],
  ] as const) {
    it(`omits the references of a conflicting version (${role}${deletions.at(-1)})`, async () => {
      const [source, target] = [new RestClient(from), new RestClient(to)]
      const [part, whole] = [`Part${id}`, `Whole${id}`]
      for (const client of [source, target]) {
        await setImportMode(client, true)
        await client.call('POST', `/subjects/${part}/versions`, { id, ...fixed(part) })
        await setImportMode(client, false)
      }
      for (const query of deletions) await target.call('DELETE', `/subjects/${part}${query}`)
      const references = [{ name: part, subject: part, version: 1 }]
      await source.register(whole, { schema: `["${part}"]`, references })
      await target.register(`Other${id}`, fixed(`Other${id}`))
      const { changes, leftOut } = await planImport(source, target, {
        roleOf: (name) => (name === whole ? 'offer' : name === part ? role : 'skip'),
      })
      assert.deepEqual(changes, [])
      assert.match(leftOut.join(), /Whole.*another schema here/)
    })
  }

  it('finds out beforehand that a registry has no import mode', async () => {
    const modeless = new RestClient(() => Promise.reject(new RegistryError(405, 'Not Allowed')))
    await assert.rejects(expectModeChanges(modeless, 'the registry'), /import mode/)
  })
})
