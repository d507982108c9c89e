/** A node that cannot start exits with a non-zero code and one line that says what to change. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '../../base/errors.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { failedStart, linesOf, propertiesOf, runMain } from '../../tools/rig/nodes.ts'
import { startServer } from '../../tools/rig/processes.ts'
import { canMount, mountTmpfs, unmount } from './mounts.ts'

const ONE_LINE = /^odradek: [^\n]+\n$/

function listen(port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}

describe('operations/starts', () => {
  let root = ''
  before(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-operations-'))
  })
  after(() => rmSync(root, { recursive: true, force: true }))

  /** Returns the error of a failed start, and checks that it is one line without a stack trace. */
  async function messageOf(properties: Record<string, string> | string): Promise<string> {
    const { code, stderr } = await failedStart(properties)
    assert.ok(code === 1 || code === 2, `code ${code}: ${stderr}`)
    assert.match(stderr, ONE_LINE)
    return stderr
  }

  it('settings: suggests the closest name, and explains an invalid value', async () => {
    const good = await propertiesOf(join(root, 'data'))
    const cases: readonly [Record<string, string>, RegExp][] = [
      [
        { 'log.retension.ms': '5' },
        /line 7 of \S+: unknown setting log\.retension\.ms; did you mean log\.retention\.ms\?/,
      ],
      [{ 'log.segment.bytes': 'many' }, /line 7 .*log\.segment\.bytes/],
      [{ 'log.segment.bytes': '-5' }, /log\.segment\.bytes/],
      [{ 'flush.policy': 'never' }, /flush\.policy.*group.*interval.*none/],
      [{ 'process.roles': 'king' }, /process\.roles/],
      [{ 'node.id': '-1' }, /node\.id/],
      [{ listeners: 'PLAINTEXT//127.0.0.1:9' }, /listeners/],
      [{ listeners: 'PLAINTEXT://127.0.0.1:99999' }, /listeners/],
      [{ 'advertised.listeners': 'PLAINTEXT://0.0.0.0:9092' }, /advertised\.listeners/],
      [{ 'http.address': 'nonsense' }, /http\.address/],
      [{ 'http.tls': 'perhaps' }, /http\.tls/],
      [{ 'metrics.partition.level': 'fine' }, /metrics\.partition\.level/],
      [{ 'controller.quorum.voters': '7@127.0.0.1:1' }, /controller\.quorum\.voters/],
    ]
    for (const [more, expected] of cases) {
      // Call the settings loader directly; a process for each case would be slow.
      const text = linesOf({ ...good, ...more })
      assert.throws(
        () => loadSettings({ file: { path: 'server.properties', text } }),
        (error: unknown) => error instanceof UserError && expected.test(error.message),
        JSON.stringify(more),
      )
    }
    const unknown = await messageOf({ ...good, 'log.retension.ms': '5' })
    assert.match(unknown, /line 7 of \S+: .* did you mean log\.retention\.ms\?/)
    assert.match(await messageOf({ ...good, 'http.address': '0.0.0.0:0' }), /http\.address=127/)
  })

  it('settings: a file that is missing, a directory, or not text', async () => {
    const missing = await runMain(['start', join(root, 'no-such.properties')])
    assert.equal(missing.code, 2)
    assert.match(missing.stderr, /cannot read \S*no-such\.properties/)
    const directory = await runMain(['start', root])
    assert.equal(directory.code, 2)
    assert.match(directory.stderr, ONE_LINE)
    assert.match(await messageOf('\0\x01\x02\xff\n=====\n'), /odradek: /)
    assert.match(await messageOf(''), /node\.id|process\.roles/)
  })

  it('ports: a port in use by another program', async () => {
    const [kafka, http] = await freePorts(2)
    const properties = await propertiesOf(join(root, 'ports'))
    const listeners = `PLAINTEXT://127.0.0.1:${kafka},CONTROLLER://127.0.0.1:0`
    const atKafka = await listen(kafka!)
    assert.match(await messageOf({ ...properties, listeners }), new RegExp(`${kafka}`))
    atKafka.close()
    const atHttp = await listen(http!)
    const address = `127.0.0.1:${http}`
    const message = await messageOf({ ...properties, 'http.address': address })
    assert.match(message, new RegExp(`http\\.address ${address} is already in use`))
    atHttp.close()
  })

  it('ports: names the settings file of the node that is using the port', async () => {
    const server = await startServer({ peer: 'odradek' })
    const { kafka, controller, http } = server.ports
    const free = await propertiesOf(join(root, 'owned'))
    const at = (client: number, internal: number) =>
      `PLAINTEXT://127.0.0.1:${client},CONTROLLER://127.0.0.1:${internal}`
    const owner = new RegExp(
      `process \\d+, the node configured by ${server.directory}/server.properties\\.`,
    )
    assert.match(await messageOf({ ...free, listeners: at(kafka, 0) }), owner)
    assert.match(await messageOf({ ...free, listeners: at(0, controller) }), owner)
    assert.match(await messageOf({ ...free, 'http.address': `127.0.0.1:${http}` }), owner)
    await server.remove()
  })

  it('directories: one in use by another node, and a file instead of a directory', async () => {
    const server = await startServer({ peer: 'odradek' })
    const taken = await messageOf(await propertiesOf(server.dataDirectory))
    assert.match(taken, /is in use by another node: .* process \d+, the node configured by \S+/)
    await server.remove()
    const file = join(root, 'a-file')
    writeFileSync(file, '')
    assert.match(await messageOf(await propertiesOf(file)), /a-file/)
    assert.match(await messageOf(await propertiesOf(join(file, 'below'))), /a-file/)
  })

  it('directories: one that belongs to another node or cluster', async () => {
    const server = await startServer({ peer: 'odradek' })
    await server.stop()
    const properties = await propertiesOf(server.dataDirectory)
    assert.match(await messageOf({ ...properties, 'node.id': '2' }), /node/)
    const otherCluster = { ...properties, 'cluster.id': 'AAAAAAAAAAAAAAAAAAAAAQ' }
    assert.match(await messageOf(otherCluster), /cluster/)
    await server.remove()
  })

  it('open files: fails on a very low limit, and warns about a low one', async function () {
    if (process.platform !== 'linux') skip(this, 'needs /proc')
    const properties = await propertiesOf(join(root, 'few-files'))
    // The number of descriptors that Node.js itself needs depends on its version, so raise the
    // limit until Odradek gets far enough to report its own error.
    let stderr = ''
    for (let openFiles = 12; !stderr.includes('ulimit -n'); openFiles++) {
      stderr = (await failedStart(properties, { openFiles })).stderr
    }
    assert.match(stderr, ONE_LINE)
    assert.match(stderr, /too many open files \(.*ulimit -n/)
    const nowhere = { ...properties, 'log.dirs': '/proc/odradek' }
    const warned = await failedStart(nowhere, { logLevel: 'warn', openFiles: 1000 })
    assert.match(warned.stderr, /open_file_limit_too_low.*"limit":"[^"]*\b1000\b/)
  })

  it('listeners: warns when remote clients would be advertised localhost', async function () {
    if (process.platform !== 'linux') skip(this, 'needs /proc')
    // The unusable directory makes the node exit after the warning.
    const properties = await propertiesOf('/proc/odradek')
    const listeners = properties['listeners']!.replace('PLAINTEXT://127.0.0.1', 'PLAINTEXT://')
    const { stderr } = await failedStart({ ...properties, listeners }, { logLevel: 'warn' })
    assert.match(stderr, /advertising_localhost.*advertised\.listeners=PLAINTEXT:\/\/HOST:\d+/)
    const told = await failedStart(properties, { logLevel: 'warn' })
    assert.doesNotMatch(told.stderr, /advertising_localhost/)
  })

  it('directories: one that cannot be created', async function () {
    if (process.platform !== 'linux') skip(this, 'needs /proc')
    const message = await messageOf(await propertiesOf('/proc/odradek'))
    assert.match(message, /\/proc\/odradek/)
  })

  it('directories: one that is read only', async function () {
    const mount = join(root, 'read-only')
    mkdirSync(mount)
    const reason = canMount()
    if (reason !== undefined) skip(this, reason)
    mountTmpfs(mount, '8m')
    try {
      execFileSync('mount', ['-o', 'remount,ro', mount])
      const message = await messageOf(await propertiesOf(join(mount, 'data')))
      assert.match(message, /read-only.*read.only/)
      const itself = await messageOf(await propertiesOf(mount))
      assert.match(itself, /read-only.*read.only/)
    } finally {
      unmount(mount)
    }
  })
})
