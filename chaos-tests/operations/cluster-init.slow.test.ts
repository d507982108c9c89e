/** Runs the output of `cluster init` as three processes, and uses it with each library. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { skipWithout } from '../../base/testing/skip-without.ts'
import { until } from '../../base/testing/until.ts'
import { propertiesText } from '../../cli/deploy/init/secure-settings.ts'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { avro, type RegistryError, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { app } from '../../libraries/streams/app.ts'

describe('operations/cluster-init', function () {
  this.timeout('3m')
  const children: ChildProcess[] = []
  const quiet = { log() {}, handleSignals: false }
  let cwd: string
  let port: number
  let configFile: string

  // Only Linux has more than one loopback address.
  const hostOf = (id: number) => `127.0.0.${process.platform === 'linux' ? id : 1}`
  const addressOf = (id: number) => `${hostOf(id)}:${port + (id - 1) * 100}`
  const odradek = (line: string) =>
    promisify(execFile)(process.execPath, [PROGRAM, ...line.split(' ')], { cwd })
  const admin = (line: string) =>
    odradek(`${line} -b ${addressOf(1)} --command-config secrets/client.properties`)
  function start(id: number): void {
    const words = [PROGRAM, 'start', `secrets/node-${id}`, '--profile', 'test']
    children.push(spawn(process.execPath, words, { cwd, stdio: 'ignore' }))
  }

  before(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'odradek-init-'))
    configFile = join(cwd, 'secrets/client.properties')
    port = await freeDevPort(4)
    await odradek(`cluster init ${[1, 2, 3].map((id) => `${id}=${addressOf(id)}`).join(' ')}`)
    const registry = `schema.registry.address=127.0.0.1:${port + 2}\n`
    appendFileSync(join(cwd, 'secrets/node-1/server.properties'), registry)
    mkdirSync(join(cwd, 'store'))
    const store = propertiesText('Backups', localStoreSettings(join(cwd, 'store')))
    for (const id of [1, 2, 3]) {
      appendFileSync(join(cwd, `secrets/node-${id}/server.properties`), store)
      start(id)
    }
    await admin('cluster health --exit-when-healthy')
  })
  after(async () => {
    await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'close')))
    rmSync(cwd, { recursive: true, force: true })
  })

  it('serves the client, streams and queues with one option', async () => {
    const [words, copies] = ['words', 'copies'].map((name) =>
      topic(name, { key: string, value: string }),
    )
    await using client = await connect({ configFile, ...quiet })
    await client.admin.createTopics([words!, copies!])
    await client.send(words!, { key: 'a', value: 'hello' })
    const copier = app('copier', (t) => t.stream(words!).to(copies!))
    await using _ = await copier.start({ configFile, ...quiet, state: join(cwd, 'state') })
    for await (const { value } of client.read(copies!)) {
      assert.equal(value, 'hello')
      break
    }
    await using jobs = queue('jobs', json<number>(), { configFile, ...quiet })
    await jobs.add(7)
    const done: number[] = []
    await jobs.work({}, async (job) => void done.push(job))
    await until('the job is done', () => done.includes(7))
  })

  it('serves the schema registry with the same file', async () => {
    const url = `https://127.0.0.1:${port + 2}`
    const options = { subject: 'words-value', schema: '"string"', register: true }
    await avro(schemaRegistry({ url, configFile }), options)
    const ca = readFileSync(join(cwd, 'secrets/ca.pem'), 'utf8')
    await assert.rejects(
      avro(schemaRegistry({ url, ca }), options),
      (error: RegistryError) => error.status === 401,
    )
    const rotated = join(cwd, 'rotated.properties')
    const text = readFileSync(configFile, 'utf8')
    writeFileSync(rotated, text.replace('password="', 'password="old'))
    const registry = schemaRegistry({ url, configFile: rotated })
    writeFileSync(rotated, text)
    await avro(registry, options)
    assert.throws(() => schemaRegistry({ url: 'http://registry.invalid', configFile }), /https:/)
  })

  it('prefers explicit options to the file, and lets the scraper write nothing', async () => {
    const password = readFileSync(join(cwd, 'secrets/metrics-password'), 'utf8')
    await using client = await connect({
      configFile,
      sasl: { user: 'metrics', password },
      ...quiet,
    })
    const words = topic('words', { value: string })
    await assert.rejects(client.send(words, { value: 'x' }), /AUTHORIZATION_FAILED/)
    writeFileSync(join(cwd, 'empty.properties'), '')
    await assert.rejects(
      connect({ configFile: join(cwd, 'empty.properties') }),
      /bootstrap\.servers/,
    )
  })

  it('takes backups that have the users', async () => {
    await until(
      'a backup leaves nothing out',
      async () => JSON.parse((await admin('backup create -o json')).stdout).warnings.length === 0,
      { timeoutMs: 30_000, intervalMs: 1000 },
    )
  })

  it('admits a node that a second run has added', async () => {
    await odradek(`cluster init 4=${addressOf(4)}`)
    start(4)
    await until(
      'node 4 has joined',
      async () => (await admin('cluster info')).stdout.includes(addressOf(4)),
      { timeoutMs: 60_000, intervalMs: 1000 },
    )
  })

  it('is scraped by Prometheus with the generated configuration', async function () {
    skipWithout(this, 'prometheus')
    const address = `127.0.0.1:${await freePort()}`
    const flags = [
      '--config.file=secrets/prometheus/prometheus.yml',
      `--web.listen-address=${address}`,
    ]
    children.push(spawn('prometheus', flags, { cwd, stdio: 'ignore' }))
    const query = new URLSearchParams({
      query: 'sum(up{cluster!=""}) == 4 and on () odradek:manual{url=~"https:.*"}',
    })
    const isScraped = async () => {
      const response = await fetch(`http://${address}/api/v1/query?${query}`).catch(() => undefined)
      return (await response?.text())?.includes('"value"') === true
    }
    await until('four nodes are up, and the rules are evaluated', isScraped, {
      timeoutMs: 90_000,
      intervalMs: 1000,
    })
  })
})
