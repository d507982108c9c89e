/**
 * Follows docs/build/metering.md with two replicas of each program, kills them and a node, and
 * compares the totals, the feed and the webhooks with a direct computation.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json as jsonOf } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { SimRandom } from '../../base/sim/random.ts'
import { ensureBuilt } from '../../base/testing/build.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'
import { ROOT } from '../test/files.ts'
import { blockOf } from './examples.ts'
import { Program, runCommands, scriptOf } from './program.ts'

ensureBuilt()

const WAIT = { timeoutMs: 300_000, intervalMs: 500 }
const FILES = ['metering.mts', 'statements.mts', 'usage-web.mts']
const EVENTS = topic('events', { key: string, value: json<{ id: string; units: number }>() })
const STATEMENTS = topic('statements', { key: string, value: json<{ month: string }>() })
const TENANTS = [
  'acme',
  'down',
  'a/b',
  'é & co',
  ...Array.from({ length: 16 }, (_, at) => `t${at}`),
]
const ROUNDS = 6
const MONTH = new Date().toISOString().slice(0, 7)

type Statement = { month: string; units: number }

/** Follows a tenant's feed as a browser does, on each port in turn. */
async function follow(ports: readonly number[], events: number[], signal: AbortSignal) {
  for (let turn = 0; !signal.aborted; turn++) {
    const url = `http://127.0.0.1:${ports[turn % ports.length]}/feed?tenant=acme&month=${MONTH}`
    try {
      let text = ''
      for await (const chunk of (await fetch(url, { signal })).body!) {
        const parts = (text + Buffer.from(chunk)).split('\n\n')
        text = parts.pop()!
        events.push(...parts.map((part) => JSON.parse(part.slice('data: '.length))))
      }
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 200)) // A browser waits too.
    }
  }
}

describe('docs/build/metering.md', function () {
  this.timeout('15m')

  /** Runs the page's commands, and saves its programs. */
  async function prepare(stack: AsyncDisposableStack) {
    const cluster = stack.use(await startCluster({ nodes: 3 }))
    // Inside the package, the programs can import it by name.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    const cwd = mkdtempSync(join(ROOT, 'dist/examples/metering-'))
    stack.defer(() => rmSync(cwd, { recursive: true, force: true }))
    await runCommands(blockOf('docs/build/metering.md', 'sh'), cluster.bootstrap, cwd)
    for (const file of FILES)
      writeFileSync(join(cwd, `${file}.mjs`), scriptOf(file, cluster.bootstrap))
    return { cluster, cwd }
  }

  it("prints the first statement with only the page's events", async () => {
    await using stack = new AsyncDisposableStack()
    const { cwd } = await prepare(stack)
    const [, worker] = FILES.slice(0, 2).map((file) => {
      return stack.use(new Program({ cwd, env: {} }, [process.execPath, `${file}.mjs`]))
    })
    await worker!.until(/acme \{ month: '2026-01', units: 12 \}/)
  })

  it('counts each event once, and reports each month of each tenant, through kills', async () => {
    await using stack = new AsyncDisposableStack()
    const { cluster, cwd } = await prepare(stack)
    const client = stack.use(await connect({ brokers: cluster.bootstrap, handleSignals: false }))

    const posted = new Map<string, number>()
    const receiver = createServer(async (request, response) => {
      const tenant = new URL(request.url!, 'http://localhost').searchParams.get('tenant')
      const { month, units } = (await jsonOf(request)) as Statement
      if (tenant !== 'down') posted.set(`${tenant}/${month}`, units)
      response.writeHead(tenant === 'down' ? 503 : 200).end()
    })
    stack.use(receiver)
    await once(receiver.listen(0, '127.0.0.1'), 'listening')
    const WEBHOOKS = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`

    const random = new SimRandom(SEED)
    const expected = new Map([['acme/2026-01', 12]])
    /** Writes the events of a month of 2026, or of the present one, and some of them twice. */
    const write = (timeMs: number, round: number) => {
      const records = Array.from({ length: 1000 }, (_, at) => {
        const [key, units] = [random.pick(TENANTS), random.below(100)]
        const row = `${key}/${new Date(timeMs).toISOString().slice(0, 7)}`
        expected.set(row, (expected.get(row) ?? 0) + units)
        return { key, value: { id: `${round}-${at}`, units }, timestampMs: timeMs }
      })
      return client.send(EVENTS, [...records, ...records.filter(() => random.below(5) === 0)])
    }
    // Past months are written before the start, because their events would be late afterwards.
    for (let month = 1; month < 12; month++) await write(Date.UTC(2026, month, 10), -month)
    const closed = new Map(expected)

    const ports = await freePorts(2)
    const start = (at: number) => {
      const env = { WEBHOOKS, PORT: `${ports[at % 2]}` }
      return stack.use(new Program({ cwd, env }, [process.execPath, `${FILES[at >> 1]}.mjs`]))
    }
    const programs = Array.from({ length: 2 * FILES.length }, (_, at) => start(at))
    const [feed, left] = [[] as number[], new AbortController()]
    stack.defer(() => left.abort())
    void follow(ports, feed, left.signal)

    for (let round = 0; round < ROUNDS; round++) {
      const before = feed.at(-1) ?? 0
      await write(Date.now(), round)
      await until('the feed continues', () => feed.at(-1)! > before, WAIT)
      for (const at of [0, 2, 4].map((first) => first + (round % 2))) {
        assert.ok(programs[at]!.isRunning, programs[at]!.stderr)
        programs[at]!.signal('SIGKILL')
        programs[at] = start(at)
      }
      if (round !== 2) continue
      await cluster.nodes[0]!.kill()
      await cluster.nodes[0]!.start()
    }

    const totalOf = async (port: number, row: string) => {
      const query = new URLSearchParams({ tenant: row.slice(0, -8), month: row.slice(-7) })
      return Number(await (await fetch(`http://127.0.0.1:${port}/total?${query}`)).text())
    }
    for (const port of ports) {
      for (const [row, units] of expected) {
        const isRight = async () => (await totalOf(port, row).catch(() => -1)) === units
        await until(`${row} is ${units}`, isRight, WAIT)
      }
    }
    const due = new Map([...closed].filter(([row]) => !row.startsWith('down/')))
    await until('the webhooks are called', () => isDeepStrictEqual(posted, due), WAIT)
    const jobs = await Array.fromAsync(client.read(STATEMENTS, { until: 'latest' }))
    assert.deepEqual(
      jobs.map(({ key, value }) => `${key}/${value!.month}`).sort(),
      [...closed.keys()].sort(),
    )
    const isShown = () => feed.at(-1) === expected.get(`acme/${MONTH}`)
    await until('the feed shows the total', isShown, WAIT)
    assert.equal((await fetch(`http://127.0.0.1:${ports[0]}//`)).status, 404)
  })
})
