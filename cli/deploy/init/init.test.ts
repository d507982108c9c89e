import assert from 'node:assert/strict'
import { randomBytes, X509Certificate } from 'node:crypto'
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import * as fc from 'fast-check'
import { UserError } from '../../../base/errors.ts'
import { skip } from '../../../base/testing/skip.ts'
import { loadSettings } from '../../../kafka/config/load.ts'
import { nodeSecurity } from '../../../kafka/config/node-security.ts'
import { readConfigFile } from '../../../libraries/client/options/config-file.ts'
import { nodeCertificates } from '../../../node/peers/ssl.ts'
import { initCluster } from './init.ts'

const THREE = ['1=10.0.0.1', '2=10.0.0.2', '3=10.0.0.3']
const SCRIPT_FILES = new URL('testdata/script-ca.json', import.meta.url)

describe('cli/deploy/init', () => {
  let dir: string
  beforeEach(() => {
    dir = join(mkdtempSync(join(tmpdir(), 'odradek-init-')), 'secrets')
  })
  afterEach(() => rmSync(dirname(dir), { recursive: true }))

  const init = (...nodes: string[]) => initCluster(nodes, { dir, days: '825' })
  const read = (path: string) => readFileSync(join(dir, path), 'utf8')
  const paths = () => readdirSync(dir, { recursive: true, encoding: 'utf8' })
  const snapshot = () =>
    new Map(
      paths()
        .filter((path) => statSync(join(dir, path)).isFile())
        .map((path) => [path.replaceAll('\\', '/'), read(path)]),
    )
  function changedBy(work: () => unknown): string[] {
    const before = snapshot()
    work()
    return [...snapshot()].flatMap(([path, text]) => (before.get(path) === text ? [] : path)).sort()
  }

  /** Loads a folder as a starting node does. */
  function load(nodeId: number) {
    const text = read(`node-${nodeId}/server.properties`)
    const settings = loadSettings({ file: { path: 'server.properties', text } })
    const inFolder = (path: string) => Buffer.from(read(`node-${nodeId}/${path}`))
    assert.ok(nodeCertificates({ settings, read: inFolder, nowMs: Date.now() }))
    return settings
  }

  it('writes folders that are secure for any hosts and ports', async () => {
    const host = fc.constantFrom(
      '10.0.0.1',
      '10.0.0.2',
      '127.0.0.2',
      'localhost',
      'kafka.example.com',
      '[::1]',
      '[fd00::1]',
    )
    const node = fc.tuple(host, fc.constantFrom(9092, 9192, 19_092))
    const nodes = fc.uniqueArray(node, { minLength: 1, maxLength: 5, selector: String })
    const property = fc.property(nodes, (all) => {
      rmSync(dir, { recursive: true, force: true })
      init(...all.map(([name, port], at) => `${at + 1}=${name}:${port},other.example.com`))
      for (const [at, [name, port]] of all.entries()) {
        const settings = load(at + 1)
        const { violations, peers, requiresLogin, httpTls, hasRemoteMetrics } =
          nodeSecurity(settings)
        assert.deepEqual(
          [violations, peers, requiresLogin, httpTls, hasRemoteMetrics],
          [[], 'certified', true, 'node', true],
        )
        assert.deepEqual(settings.origin.notes, [])
        assert.equal(settings.isController, at < 3)
        const advertised = settings.advertisedListeners[0]!
        assert.deepEqual([advertised.host, advertised.port], [name.replace(/[[\]]/g, ''), port])
        const certificate = new X509Certificate(read(`node-${at + 1}/node.pem`))
        assert.ok(certificate.checkHost(advertised.host) ?? certificate.checkIP(advertised.host))
      }
    })
    await fc.assert(property, { numRuns: 15 })
  })

  it('changes only the certificates when it runs again', () => {
    init(...THREE)
    const certificates = [1, 2, 3].map((id) => `node-${id}/node.pem`)
    assert.deepEqual(
      changedBy(() => init(...THREE)),
      certificates,
    )
    assert.deepEqual(changedBy(init), certificates)
    assert.deepEqual(
      changedBy(() => init('2=10.0.0.2')),
      ['node-2/node.pem'],
    )
  })

  it('adds a node as a broker of the same cluster', () => {
    init(...THREE)
    const added = [
      'node-4/ca.pem',
      'node-4/node.pem',
      'node-4/secrets.key',
      'node-4/server.properties',
    ]
    assert.deepEqual(
      changedBy(() => init('4=10.0.0.4')),
      ['client.properties', ...added, 'nodes.json'],
    )
    assert.equal(load(4).isController, false)
    assert.deepEqual(load(4).voters, load(1).voters)
    assert.equal(load(4).text('cluster.id'), load(1).text('cluster.id'))
  })

  const append = (id: number, lines: string) =>
    writeFileSync(
      join(dir, `node-${id}/server.properties`),
      read(`node-${id}/server.properties`) + lines,
    )

  it('gives a new node the settings that the others share, but not their identity', () => {
    init(...THREE)
    for (const id of [1, 2, 3]) {
      append(
        id,
        `log.retention.hours=2160\nsuper.users=User:ops\nbroker.rack=a\nnum.partitions=${id + 4}\n`,
      )
    }
    init('4=10.0.0.4')
    const names = ['log.retention.hours', 'super.users', 'broker.rack', 'num.partitions']
    const values = names.map((name) => load(4).statics.get(name))
    assert.deepEqual(values, ['2160', 'User:ops', undefined, undefined])
    assert.equal(load(4).nodeId, 4)
  })

  it('removes a voter from everything that it generates, and asks who replaces it', () => {
    const run = (options: object) => initCluster([], { dir, days: '825', ...options })
    init(...THREE)
    for (const id of [1, 2, 3]) append(id, 'log.retention.hours=2160\n')
    init('4=10.0.0.4', '5=10.0.0.5')
    const rejected = changedBy(() => {
      assert.throws(() => run({ remove: '2' }), /--voters/)
      assert.throws(() => run({ remove: '7' }), /none of the nodes/)
      assert.throws(() => run({ remove: '2', voters: '1,2,3' }), /none of the nodes/)
    })
    assert.deepEqual(rejected, [])
    run({ remove: '2', voters: '1,3,5' })
    run({ remove: '5' })
    for (const id of [1, 3, 4]) {
      assert.deepEqual(
        load(id).voters.map((voter) => voter.id),
        [1, 3, 4],
      )
      assert.deepEqual(
        [load(id).isController, load(id).number('log.retention.hours')],
        [true, 2160],
      )
    }
    for (const path of ['client.properties', 'prometheus/prometheus.yml', 'nodes.json']) {
      assert.doesNotMatch(read(path), /10\.0\.0\.[25]/, path)
    }
  })

  it('gives all nodes one key for their secrets, and never replaces that of a node', () => {
    init(...THREE)
    const keysOf = (id: number) => read(`node-${id}/${load(id).text('secrets.key.file')}`)
    const rotated = `${randomBytes(32).toString('base64')}\n${keysOf(1)}`
    writeFileSync(join(dir, 'node-1/secrets.key'), rotated)
    init(...THREE, '4=10.0.0.4')
    assert.deepEqual([1, 2, 3, 4].map(keysOf), [rotated, ...Array(3).fill(read('secrets.key'))])
  })

  it("keeps the owner's settings when a host changes", () => {
    init(...THREE)
    const file = 'node-1/server.properties'
    writeFileSync(join(dir, file), read(file).replace('log.dirs=data', 'log.dirs=/srv/data'))
    init('2=10.0.0.9')
    assert.deepEqual(load(1).logDirectories, ['/srv/data'])
    for (const id of [1, 2, 3]) assert.equal(load(id).voters[1]!.host, '10.0.0.9')
    assert.match(read('prometheus/prometheus.yml'), /10\.0\.0\.9:9644/)
  })

  it("puts the cluster's key for secrets among the files of the chart's Secret", () => {
    init('1=a-0.a-nodes.b.svc')
    const key = read('secrets.key')
    init('2=a-1.a-nodes.b.svc')
    assert.equal(read('kubernetes/secrets.key'), key)
  })

  it("gives other users nothing, and keeps the CA's key out of the folders", function () {
    if (process.platform === 'win32') skip(this, 'Windows has no file modes')
    mkdirSync(dir, { mode: 0o755 })
    init('1=a-0.a-nodes.b.svc')
    const isOpen = (path: string) => (statSync(join(dir, path)).mode & 0o077) !== 0
    assert.deepEqual(['.', ...paths()].filter(isOpen), ['ca.pem'])
    const holders = [...snapshot()].filter(([, text]) => text.includes(read('ca.key')))
    assert.deepEqual(
      holders.map(([path]) => path),
      ['ca.key'],
    )
    chmodSync(dir, 0o755)
    assert.throws(init, /other users can read/)
  })

  it('keeps the CA, the cluster ID and the passwords that a shell script generated', () => {
    const files: Record<string, string> = JSON.parse(readFileSync(SCRIPT_FILES, 'utf8'))
    mkdirSync(dir, { mode: 0o700 })
    for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text)
    init(...THREE)
    for (const [name, text] of Object.entries(files)) assert.equal(read(name), text, name)
    assert.equal(read('.gitignore'), '*\n')
    assert.equal(load(1).text('cluster.id'), files['cluster-id'])
    const { login } = readConfigFile(join(dir, 'client.properties'))
    assert.deepEqual(login, { ...login, password: files['admin-password'] })
  })

  it('keeps all secrets out of git in a directory that has a narrower .gitignore', () => {
    mkdirSync(dir, { mode: 0o700 })
    writeFileSync(join(dir, '.gitignore'), '/ca.key')
    init(...THREE)
    init()
    assert.equal(read('.gitignore'), '/ca.key\n*\n')
  })

  it('knows and renews the nodes whose certificates a shell script generated', () => {
    const files: Record<string, string> = JSON.parse(readFileSync(SCRIPT_FILES, 'utf8'))
    mkdirSync(dir, { mode: 0o700 })
    for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text)
    for (const id of [1, 2, 3]) writeFileSync(join(dir, `node-${id}.pem`), 'expired')
    assert.throws(() => init('4=10.0.0.4'), /other nodes \(1, 2, 3\)/)
    assert.deepEqual(init(...THREE).adopted, [1, 2, 3])
    assert.equal(read('node-2.pem'), read('node-2/node.pem'))
    assert.deepEqual(init('4=10.0.0.4').changed, [])
    assert.match(read('node-4/server.properties'), /voters=1@10.0.0.1/)
    assert.equal(init('2=10.0.0.9').changed.length, 4)
  })

  it('writes nothing if an argument or a kept file is invalid', () => {
    assert.throws(init, UserError)
    init(...THREE)
    const rejected = (...nodes: string[]) =>
      assert.deepEqual(
        changedBy(() => assert.throws(() => init(...nodes), UserError, nodes.join(' '))),
        [],
      )
    for (const node of [
      '4',
      '4=',
      'x=a',
      '4=a b',
      '4=*.a',
      '4=0.0.0.0',
      '4=a:0',
      '4=a:65535',
      '4=10.0.0.1',
      '4=10.0.0.1:9093',
      '1=b',
    ])
      rejected(THREE[0]!, node)
    for (const [name, text] of [
      ['admin-password', 'a,b'],
      ['cluster-id', 'abc'],
      ['nodes.json', '{}'],
      ['secrets.key', 'short'],
    ] as const) {
      const kept = read(name)
      writeFileSync(join(dir, name), text)
      rejected()
      writeFileSync(join(dir, name), kept)
    }
    for (const name of ['secrets.key', 'admin-password', 'ca.key', 'ca.pem']) {
      rmSync(join(dir, name))
      rejected()
    }
  })
})
