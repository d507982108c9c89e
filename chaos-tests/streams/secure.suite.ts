/** Runs an application against `odradek dev --secure`, with TLS and SASL. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { accessOf, clusterOf } from '../../libraries/client/options/access.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { app, type Login, type StartOptions, string, topic } from '../../libraries/streams/app.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'

const clicks = topic('clicks', { key: string, value: string })
const counter = app('counter', (t) => ({ counts: t.stream(clicks).count('counts') }))

describe('chaos-tests/streams: a secured cluster', () => {
  let directory: string
  let dev: ChildProcess
  let ended: Promise<unknown>
  let brokers: string
  let tls: { ca: Buffer }
  let login: Login

  before(async () => {
    directory = temporaryDirectory('secure')
    const [port] = await freePorts(1)
    const args = ['dev', '--secure', '--nodes', '1', '--data', directory, '--port', `${port}`]
    dev = spawn(process.execPath, [PROGRAM, ...args], { stdio: ['ignore', 'pipe', 'ignore'] })
    ended = once(dev, 'exit')
    for await (const line of createInterface(dev.stdout!)) {
      const [, user, password] = /username: '(.+)', password: '(.+)'/.exec(line) ?? []
      if (user === undefined || password === undefined) continue
      login = { user, password }
      break
    }
    brokers = `localhost:${port}`
    tls = { ca: readFileSync(join(directory, 'security/ca.pem')) }
  })
  after(async () => {
    dev.kill('SIGTERM')
    await ended
    rmSync(directory, { recursive: true, force: true })
  })

  const refuses = (options: Partial<StartOptions>, message: RegExp) => {
    return assert.rejects(counter.start({ brokers, ...options }), { name: 'UserError', message })
  }

  it('produces and consumes with TLS and SASL', async () => {
    const options = { brokers, tls, sasl: login, log: () => {} }
    const cluster = clusterOf(accessOf('test', options))
    const click = { key: Buffer.from('ann'), value: Buffer.from('/home') }
    await new Producer(cluster).send('clicks', [click, click]).finally(() => cluster.close())
    await using running = await counter.start(options)
    for await (const { value } of running.stores.counts.watch()) if (value === 2) break
    assert.equal(await running.stores.counts.get('ann'), 2)
  })

  it('reports missing TLS, CA or credentials, and a wrong password', async () => {
    await refuses({ sasl: login }, /closed the connection.*tls: .*sasl: /)
    await refuses({ sasl: login, tls: true }, /certificate.*tls: \{ ca/)
    await refuses({ tls, sasl: { ...login, password: 'wrong' } }, /authentication as \S+ failed/)
    await refuses(
      { tls, sasl: { ...login, mechanism: 'SCRAM-SHA-256' } },
      /SCRAM-SHA-256.*SCRAM-SHA-512/,
    )
    await refuses({ tls }, /closed the connection.*sasl: /)
  })

  it('rejects invalid options', async () => {
    await refuses({ tls: { ca: 'ca.pem' } }, /tls.ca must contain PEM/)
    await refuses({ sasl: { user: 'ann', password: '' } }, /both a user and a password/)
    await refuses({ sasl: { ...login, mechanism: 'GSSAPI' as never } }, /must be one of SCRAM/)
  })
})
