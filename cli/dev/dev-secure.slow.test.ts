import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs, {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { type Admin, Kafka, logLevel } from 'kafkajs'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { withChecksum } from '../../kafka/metadata/identity/meta-properties.ts'
import { freeDevPort } from './testing/free-port.ts'

/** The config resource type of a broker. */
const BROKER = 4

describe('cli/dev --secure', () => {
  let port: number
  let data: string
  let dev: ChildProcess | undefined
  /** The log output of all nodes. */
  let log = ''

  beforeEach(async () => {
    port = await freeDevPort(2)
    data = mkdtempSync(join(tmpdir(), 'odradek-secure-'))
  })
  afterEach(async () => {
    await stop()
    rmSync(data, { recursive: true, force: true })
  })

  /** Starts `odradek dev` and returns its output once it is ready. */
  async function start(...options: readonly string[]): Promise<string> {
    const args = [PROGRAM, 'dev', '--nodes', '2', '--data', data, '--port', `${port}`, ...options]
    const child = spawn(process.execPath, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ODRADEK_LOG_LEVEL: 'info' },
    })
    dev = child
    child.stderr.on('data', (chunk: Buffer) => {
      log += chunk
    })
    let output = ''
    child.stdout.on('data', (chunk: Buffer) => (output += chunk))
    const describe = () => `the cluster is ready: ${output}`
    await until(describe, () => output.includes('new Kafka('))
    return output
  }

  async function stop(): Promise<void> {
    if (dev === undefined || dev.exitCode !== null) return
    dev.kill('SIGTERM')
    await once(dev, 'exit')
  }

  /** Creates an admin client by evaluating the printed kafkajs snippet. */
  function adminBy(line: string): Admin {
    const made = new Function('Kafka', 'fs', `return ${line}`)
    const quiet = class extends Kafka {
      constructor(options: ConstructorParameters<typeof Kafka>[0]) {
        super({ ...options, logLevel: logLevel.NOTHING, retry: { retries: 0 } })
      }
    }
    return (made(quiet, fs) as Kafka).admin()
  }

  const lineIn = (output: string) => /new Kafka\(.*\)/.exec(output)![0]

  /** Lists topics with the printed snippet, after applying `change` to it. */
  async function topicsBy(output: string, change = (line: string) => line): Promise<string[]> {
    const admin = adminBy(change(lineIn(output)))
    try {
      await admin.connect()
      return await admin.listTopics()
    } finally {
      await admin.disconnect()
    }
  }

  /** Runs the printed odradek commands, also without credentials and with a wrong password. */
  function ownCommands(output: string): void {
    const [produce = '', consume = ''] = output.match(/(?<=npx odradek ).*/g) ?? []
    const run = (line: string, input = Buffer.alloc(0)) => {
      return spawnSync(process.execPath, [PROGRAM, ...line.split(' ')], { encoding: 'utf8', input })
    }
    assert.equal(run(produce).status, 0)
    assert.match(run(`${consume} --count 1`).stdout, /hello/)
    const file = / --command-config (\S+)/.exec(produce)![1]!
    const access = / -b .*/.exec(produce)![0].trimStart()
    const password = run(`user add carol ${access}`).stdout.trim()
    assert.match(run(`user list ${access}`).stdout, /^carol +SCRAM-SHA-256, SCRAM-SHA-512$/m)
    const [dave] = JSON.parse(run(`user add dave -o json ${access}`).stdout)
    assert.deepEqual([dave.name, dave.password.length], ['dave', password.length])
    const carol = join(data, 'carol.properties')
    const change = `user add carol --password-stdin ${access}`
    assert.match(run(change, Buffer.from('päss', 'latin1')).stderr, /standard input.*UTF-8/)
    assert.equal(run(change, Buffer.from('\uFEFFpäss\r\n', 'utf16le')).status, 0)
    assert.equal(run(change, Buffer.from('päss\r')).status, 0)
    const login = 'username="carol" password="päss"'
    const properties = readFileSync(file, 'utf8').replace(/username=.*"/, login)
    writeFileSync(carol, `\uFEFF${properties}`, 'utf16le')
    const carols = produce.replace(file, carol)
    assert.match(run(carols).stderr, /AUTHORIZATION_FAILED/)
    assert.equal(run(`acl allow write describe --user carol --topic greetings ${access}`).status, 0)
    assert.equal(run(carols).status, 0)
    assert.match(run(`acl list --user carol ${access}`).stdout, /^User:carol +allow +write +topic/m)
    assert.equal(run(`acl delete --user carol --yes ${access}`).status, 0)
    assert.equal(run(carols).status, 6)
    assert.equal(run(`acl delete --user carol --yes ${access}`).status, 4)
    assert.equal(run(`acl allow write --role writers --topic greet --prefix ${access}`).status, 0)
    assert.equal(run(`role add writers carol ${access}`).status, 0)
    assert.match(run(`role list ${access}`).stdout, /^writers +1 +carol$/m)
    assert.equal(run(carols).status, 0)
    assert.equal(run(`role remove writers carol misspelt ${access}`).status, 4)
    assert.equal(run(carols).status, 6)
    assert.equal(run(`role delete writers --yes ${access}`).status, 0)
    assert.equal(run(`acl allow read --user carol ${access}`).status, 2)
    assert.equal(run(`acl allow eat --user carol --topic greetings ${access}`).status, 2)
    assert.equal(run(`user delete carol --yes ${access}`).status, 0)
    assert.equal(run(produce.replace(file, carol)).status, 6)
    assert.equal(run(`user delete carol --yes ${access}`).status, 4)
    const wrong = join(data, 'wrong.properties')
    writeFileSync(wrong, readFileSync(file, 'utf8').replace(/ password="[^"]+"/, ' password="x"'))
    const denied = run(produce.replace(file, wrong))
    assert.match(denied.stderr, /invalid credentials/)
    assert.equal(denied.status, 6)
    const without = run(`topic list -b 127.0.0.1:${port} --timeout 2000`)
    assert.match(without.stderr, /requires TLS or SASL, pass --command-config FILE/)
    assert.equal(without.status, 3)
    writeFileSync(wrong, readFileSync(file, 'utf8').replace('=SASL_SSL', '=SSL'))
    const tlsAlone = run(`${produce.replace(file, wrong)} --timeout 2000`)
    assert.match(tlsAlone.stderr, /requires .*SASL/)
  }

  /** Checks that no secret appears in logs, data files, responses or the support bundle. */
  async function keepsSecrets(output: string): Promise<void> {
    const secret = 'xyzzy, the password of a store'
    const admin = adminBy(lineIn(output))
    const broker = { type: BROKER, name: '1' }
    await admin.connect()
    const configEntries = [{ name: 'ssl.truststore.password', value: secret }]
    const resources = [{ ...broker, configEntries }]
    await assert.rejects(admin.alterConfigs({ validateOnly: false, resources }), {
      type: 'INVALID_REQUEST',
    })
    const response = await admin.describeConfigs({ includeSynonyms: true, resources: [broker] })
    await admin.disconnect()
    assert.match(JSON.stringify(response), /"ssl\.truststore\.password"/)
    const file = join(data, 'bundle.tar.gz')
    const settings = join(data, 'node-1.properties')
    const http = `127.0.0.1:${port + 552}`
    const flags = ['--http', http, '--settings', settings, '--file', file]
    const args = [PROGRAM, 'debug', 'bundle', ...flags]
    const login = ['--command-config', join(data, 'security/client.properties')]
    assert.equal(spawnSync(process.execPath, [...args, ...login]).status, 0)
    const kept = readdirSync(data, { recursive: true, encoding: 'utf8' })
      .filter((path) => /^\d/.test(path) && statSync(join(data, path)).isFile())
      .map((path) => [path, readFileSync(join(data, path))] as const)
    assert.ok(kept.some(([path]) => path.includes('__cluster_metadata')))
    const password = /password: '([^']+)'/.exec(output)![1]!
    const authorization = `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`
    const headers = { authorization, connection: 'close' }
    const page = await (await fetch(`http://${http}/api/v1/config`, { headers })).text()
    assert.match(page, /"sasl\.first\.users"/)
    for (const [where, text] of [
      ['the page of settings', Buffer.from(page)],
      ['the log', Buffer.from(log)],
      ['an response', Buffer.from(JSON.stringify(response))],
      ['the bundle', gunzipSync(readFileSync(file))],
      ...kept,
    ] as const) {
      assert.ok(!text.includes(secret) && !text.includes(password), `${where} has a secret`)
    }
    assert.match(log, /"audit":"change".*"names":\["4 1 ssl\.truststore\.password"\]/)
    assert.match(log, /"audit":"refusal","principal":"User:carol"/)
  }

  it('accepts only the printed credentials, and keeps them across a restart', async () => {
    const output = await start('--secure')
    assert.deepEqual(await topicsBy(output), [])
    ownCommands(output)
    await keepsSecrets(output)
    const refused: string[] = []
    for (const change of [
      (line: string) => line.replace(/password: '[^']+'/, "password: 'wrong'"),
      (line: string) => line.replace(/username: '[^']+'/, "username: 'nobody'"),
    ]) {
      await assert.rejects(topicsBy(output, change), (error: Error) => {
        refused.push(error.message)
        return /invalid credentials/.test(error.message)
      })
    }
    assert.equal(refused[0], refused[1])
    await assert.rejects(
      topicsBy(output, (line) => line.replace(/ssl: \{[^}]*\}/, 'ssl: true')),
      'the certificate is signed by an unknown CA',
    )
    await assert.rejects(topicsBy(output, (line) => line.replace(/ssl: \{[^}]*\},/, '')))
    for (const file of [
      'node-1.properties',
      'security/ca.key',
      'security/secrets.key',
      'security/client.properties',
    ]) {
      assert.equal(
        statSync(join(data, file)).mode & 0o077,
        0,
        `${file} must be readable only by its owner`,
      )
    }
    await stop()
    // The previous release wrote no `security` line, and its data needs no further setting.
    const mark = join(data, '1', 'last-run')
    const lines = readFileSync(mark, 'utf8').trim().split('\n')
    writeFileSync(mark, withChecksum(lines.filter((line) => !/^(#|security=)/.test(line))))
    const again = await start('--secure')
    assert.equal(/new Kafka\(.*\)/.exec(again)![0], /new Kafka\(.*\)/.exec(output)![0])
    assert.deepEqual(await topicsBy(again), ['greetings'])
  })
})
